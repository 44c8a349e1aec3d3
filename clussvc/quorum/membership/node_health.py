"""Node health: a node checks whether it can do a member's work, and withdraws if it cannot (gray failure).

Heartbeats only prove that the service is alive. They are small UDP datagrams from a separate thread, and they continue
even if the node cannot read its assignments from the replicated log (TCP, certificates), store them (its disk) or
report results. Such a node looks healthy to the others, is assigned groups and leaves them offline. No other node can
take those groups: they might be running, and only the node's own statement or its silence proves otherwise (rules R1
and R3). So the node itself must notice the fault, stop its resources and stay out until it has recovered.

**Faults** (:class:`~clussvc.model.states.HealthFault`), in the order in which they are checked:

* UNWRITABLE, EXHAUSTED, WRITE_ERROR, STUCK: writing a small file in the data directory fails or hangs.
* MUTE: the node cannot connect to the log leader, or to any node.
* DEAF: its log has no leader while the other nodes have one.
* BEHIND: the leader has been ahead for a minute, and the node has applied nothing in that time.

**The others must be able to continue.** Withdrawing helps only if healthy nodes can take over. Each heartbeat carries a
*healthy* flag: the sender's log has a leader and its disk is writable. A node withdraws only if a majority of the
voters, not counting itself, is healthy and mutually reachable. With a quorum disk its owner suffices, and with a
witness half of the voters. So if several nodes share a fault, as many stay as are needed. A cluster without a leader
loses nothing. A node that reports no fault also counts as healthy if its log index is ahead of this node's.

**Timing.** After one second (``report_after_ms``) a fault is reported in heartbeats, and the coordinator assigns the
node nothing new. After five seconds (``withdraw_after_ms``), longer than a reconnect or an election, the node
withdraws. Both times are longer with slow timing profiles. Slowness, such as a long replay, a snapshot transfer or a
busy disk, is not a fault.

**Withdrawing** ends the incarnation in the usual way (rule R2): all resources are terminated within the release budget.
The node must then be declared down although it is still reachable. Its heartbeats state that it runs nothing, which a
coordinator that receives them accepts. One that does not receive them excludes the node. A tie-breaker acts only
on silence, so where one has to decide, the node suppresses its heartbeats shortly afterwards.

Suppression alternates with normal sending, because there may have been no coordinator in the meantime, and because the
log only adds reachable nodes. The log leader keeps sending, since the log needs it, and proposes its own NodeDown. So
does any other withdrawn node that can still reach the leader.

**Returning.** A node requests admission only if it has no fault and has applied everything that the leader had when
they first made contact. After withdrawing, it must also stay healthy for ``withdraw_after_ms``. This prevents flapping
on a bad link, and ensures that the node can start the groups it is assigned.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault
from clussvc.quorum.membership.heartbeat import OTHER_NODES, Heartbeat, HeartbeatTable

REPORT_AFTER_MS = 1_000
WITHDRAW_AFTER_MS = 5_000
"""Minimum duration of a fault before the node withdraws. This allows for a reconnect: a connection that loses its
packets is dropped after 3 s, and a new one is made within 1 s.
"""

BEHIND_MS = 60_000
"""How long a node may apply nothing while the leader is ahead. This is long enough to transfer a snapshot of the
largest configuration over a slow link.
"""

SILENCE_MARGIN_MS = 2_000
"""Extra time for which heartbeats are suppressed, so that the coordinator can notice the silence and decide."""


def report_after_ms(timing: Timing) -> int:
    """Return how long a fault must last before it is reported. This is longer than a change of leader."""
    return max(REPORT_AFTER_MS, 5 * timing.raft_election_ms // 2)


def withdraw_after_ms(timing: Timing) -> int:
    """Return how long a fault must last before the node withdraws. This is longer than any election."""
    return max(WITHDRAW_AFTER_MS, 4 * timing.raft_election_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeProbeResult:
    """Result of probing this node's data directory and its connections to peers."""

    unwritable: str = ""
    """Why the data directory is not writable; empty if it is."""
    stuck: bool = False
    """Whether the write hangs instead of failing."""
    write_fault: HealthFault = HealthFault.UNWRITABLE
    """The diagnosis of a write that fails."""
    unreachable: Mapping[NodeId, str] = field(default_factory=dict)
    """The peers that have had no connection for some time, each with the error of the last attempt."""
    clones: Mapping[NodeId, str] = field(default_factory=dict)
    """The nodes that a second machine claims to be, each with that machine's MAC address if it is known."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogContact:
    """The current state of this node's replicated log."""

    leader: NodeId | None
    is_leader: bool
    index: int
    """The newest entry that this node has applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SurvivorQuorum:
    """The nodes that must be healthy for the cluster to continue without this node."""

    voter_sets: tuple[frozenset[NodeId], ...]
    """A majority of any of these sets suffices."""
    half_suffices: bool = False
    """Whether a witness breaks ties."""
    owner_suffices: bool = False
    """Whether the quorum is a disk, whose owner needs no other node."""


class NodeHealth:
    """Health state of one node. Times are on the node's own clock."""

    def __init__(self, node: NodeId, probe: NodeProbeResult | None = None) -> None:
        self._node = node
        self.probe = probe or NodeProbeResult()
        self._fault = HealthFault.NONE
        self._faulty_from_ms: int | None = None
        self._withdrawn_from_ms: int | None = None
        """When the node withdrew. Cleared when it is admitted again."""
        self.withdrawal_fault = HealthFault.NONE
        """The fault because of which it last withdrew."""
        self._healthy_from_ms: int | None = None
        """Since when the node has had no fault."""
        self._replaceable_from_ms: int | None = None
        """Since when the other nodes could continue without this one."""
        self._peers_checked_ms = -1_000_000
        self._leader: NodeId | None = None
        self._leaderless_from_ms: int | None = None
        self._wanted_index = 0
        """The leader's log index at first contact."""
        self._index = 0
        self._index_from_ms = 0
        """Since when nothing has been applied although the leader is ahead."""

    # --- inputs -------------------------------------------------------------------------------------------------------

    def evaluate(
        self,
        contact: LogContact,
        table: HeartbeatTable,
        survivors: Callable[[], SurvivorQuorum],
        timing: Timing,
        now_ms: int,
    ) -> None:
        """Update the health state from the current information. Call this before any query."""
        self._track_leader(contact, table, now_ms)
        fault = self._diagnose(contact, now_ms)
        if fault is HealthFault.NONE and contact.leader is not None:
            self._replaceable_from_ms = None
        elif now_ms - self._peers_checked_ms >= timing.heartbeat_interval_ms // 2:
            # Checking every peer is expensive in a large cluster, and the result only changes with heartbeats.
            self._peers_checked_ms = now_ms
            since_ms = self._replaceable_from_ms if self._replaceable_from_ms is not None else now_ms
            can_continue = others_can_continue(self._node, contact.index, table, survivors(), timing, now_ms)
            self._replaceable_from_ms = since_ms if can_continue else None
        if fault is HealthFault.NONE and contact.leader is None and self._replaceable_from_ms is not None:
            # A reachable node may just be waiting to be added to the log. One that reaches no peer is never added.
            fault = HealthFault.DEAF if table.peers - self.probe.unreachable.keys() else HealthFault.MUTE
        self._set_fault(fault, now_ms)

    def entry_read(self, now_ms: int) -> None:
        """Restart the timers of the log's faults. A log that is busy with a replay reports its leader only later."""
        self._index_from_ms = now_ms
        if self._fault is HealthFault.DEAF:
            self._faulty_from_ms = now_ms

    def _track_leader(self, contact: LogContact, table: HeartbeatTable, now_ms: int) -> None:
        leader = self._node if contact.is_leader else contact.leader
        heartbeat = table.last(leader) if leader is not None else None
        known = heartbeat.index if heartbeat is not None else 0
        if leader is not None:
            self._leaderless_from_ms = None
        elif self._leaderless_from_ms is None:
            self._leaderless_from_ms = now_ms
        if leader != self._leader:
            self._leader, self._wanted_index = leader, known
        if contact.index != self._index or known <= contact.index:
            self._index, self._index_from_ms = contact.index, now_ms

    def _diagnose(self, contact: LogContact, now_ms: int) -> HealthFault:
        if self.probe.unwritable:
            return HealthFault.STUCK if self.probe.stuck else self.probe.write_fault
        if contact.is_leader or contact.leader is None:
            return HealthFault.NONE
        if contact.leader in self.probe.unreachable:
            return HealthFault.MUTE
        return HealthFault.BEHIND if now_ms - self._index_from_ms >= BEHIND_MS else HealthFault.NONE

    def _set_fault(self, fault: HealthFault, now_ms: int) -> None:
        self._fault = fault
        if fault is HealthFault.NONE:
            self._faulty_from_ms = None
            self._healthy_from_ms = now_ms if self._healthy_from_ms is None else self._healthy_from_ms
        else:
            self._healthy_from_ms = None
            self._faulty_from_ms = now_ms if self._faulty_from_ms is None else self._faulty_from_ms

    def mark_withdrawn(self, now_ms: int) -> None:
        """Record that the node withdraws because of a fault.

        It is stopping its resources, has stopped them, or has cancelled its admission request.
        """
        self._withdrawn_from_ms, self.withdrawal_fault = now_ms, self._fault

    def admitted(self) -> None:
        """Clear the withdrawal, because the node is a member again."""
        self._withdrawn_from_ms = None

    # --- queries ------------------------------------------------------------------------------------------------------

    def fault(self, timing: Timing, now_ms: int) -> HealthFault:
        """Return the fault to report to other nodes."""
        if self._faulty_from_ms is not None and now_ms - self._faulty_from_ms < report_after_ms(timing):
            return HealthFault.NONE
        return self._fault

    def is_leaderless(self, timing: Timing, now_ms: int) -> bool:
        """Return whether this node's log has had no leader for longer than a change of leader takes."""
        return self._leaderless_from_ms is not None and now_ms - self._leaderless_from_ms >= report_after_ms(timing)

    def is_healthy(self, contact: LogContact) -> bool:
        """Return whether other nodes may rely on this one to continue without them."""
        return self._fault is HealthFault.NONE and contact.leader is not None

    def may_request_admission(self, contact: LogContact, timing: Timing, now_ms: int) -> bool:
        """Return whether a node that runs no resources may request admission."""
        if self._fault is not HealthFault.NONE or contact.index < self._wanted_index:
            return False
        if self._withdrawn_from_ms is None:
            return True
        return self._healthy_from_ms is not None and now_ms - self._healthy_from_ms >= withdraw_after_ms(timing)

    def must_withdraw(self, timing: Timing, now_ms: int, *, urgent: bool = False) -> bool:
        """Return whether the node must stop all resources, because it is faulty and others can run them.

        That is ``urgent`` if they serve nobody anyway.
        """
        if self._faulty_from_ms is None or self._replaceable_from_ms is None:
            return False
        patience_ms = report_after_ms(timing) if urgent else withdraw_after_ms(timing)
        return now_ms - max(self._faulty_from_ms, self._replaceable_from_ms) >= patience_ms

    @property
    def withdrawn(self) -> bool:
        """Whether the node has withdrawn and has not been admitted since."""
        return self._withdrawn_from_ms is not None

    def suppresses_heartbeats(self, quorum: Quorum, timing: Timing, now_ms: int, longest_lease_ms: int = 0) -> bool:
        """Return whether a withdrawn node should currently send no heartbeats."""
        if self._withdrawn_from_ms is None or self._fault is HealthFault.NONE:
            return False
        # The other nodes may not know which timing profile this node has used.
        turn_ms = max(slowest_silence_ms(quorum), slowest_silence_ms(quorum, longest_lease_ms)) + SILENCE_MARGIN_MS
        passed_ms = now_ms - self._withdrawn_from_ms - report_after_ms(timing)
        return passed_ms >= 0 and passed_ms // turn_ms % 2 == 0


def others_can_continue(
    node: NodeId, index: int, table: HeartbeatTable, survivors: SurvivorQuorum, timing: Timing, now_ms: int
) -> bool:
    """Return whether enough other nodes are healthy and mutually reachable to form a cluster without ``node``.

    ``index`` is this node's applied index. A peer that is ahead of it must have another leader, and counts as healthy.
    """
    # A lease may be longer than the wait before a withdrawal. Heartbeats from before a stall must not outlast that.
    recent_ms = min(timing.lease_ms, withdraw_after_ms(timing) // 2)
    healthy: dict[NodeId, Heartbeat] = {}
    for peer in table.peers:
        heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > recent_ms:
            continue
        if heartbeat.healthy or (heartbeat.fault is HealthFault.NONE and heartbeat.index > index):
            if survivors.owner_suffices and heartbeat.grants:
                return True
            healthy[peer] = heartbeat
    if survivors.owner_suffices:
        return False
    together = set()
    verdicts: dict[frozenset[NodeId], bool] = {}
    """By the nodes that a peer misses, which are the same for most peers of a large cluster."""
    for peer, heartbeat in healthy.items():
        listed = {each.node for each in heartbeat.reports}
        doubtful = listed & healthy.keys() if heartbeat.receives(OTHER_NODES, timing.lease_ms) else healthy.keys()
        received = {each.node for each in heartbeat.reports if each.seq and each.silent_ms <= timing.lease_ms}
        missed = frozenset(doubtful - received - {peer})
        if missed not in verdicts:
            verdicts[missed] = _is_quorum(healthy.keys() - missed, survivors)
        if verdicts[missed]:
            together.add(peer)
    return _is_quorum(together, survivors)


def _is_quorum(nodes: set[NodeId], survivors: SurvivorQuorum) -> bool:
    for voter_set in survivors.voter_sets:
        held = 2 * len(nodes & voter_set)
        if held > len(voter_set) or (survivors.half_suffices and held == len(voter_set) > 0):
            return True
    return False

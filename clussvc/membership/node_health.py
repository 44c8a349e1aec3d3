"""Fitness: a node is fit only if it can act. Here a node judges itself.

Heartbeats prove that a service lives, and nothing more. They are small datagrams (UDP) of a thread of their own, and
they go on while the node can do nothing of what a member is for: read in the log what it was given (TCP, certificates),
write that down (its disk), and say what became of it. Such a node looks healthy to all others, is given groups, and
leaves them offline.

Nobody else can take its groups from it: they may run, and only its own word or its silence proves that they do not
(rules R1 and R3). So the node itself has to notice, let go, and not come back before it can act.

**What ails a node** (:class:`~clussvc.model.states.HealthFault`), in the order in which it is looked at:

| ailment | it knows by |
|---|---|
| UNWRITABLE, STUCK | writing a small file in the data folder fails, or does not end |
| MUTE | no connection leads to the leader of its log, or to anybody |
| DEAF | its log hears no leader, while others do |
| BEHIND | the leader is ahead for a minute, and nothing new was taken up in that time |

**Others go on without it.** Nothing is better than something only where there is something better. Each heartbeat says
whether its sender is *fit*: its log is led and it can write. A node gives up only when a majority of the voters without
itself is fit, and these hear each other; where the quorum is a disk its owner is enough, and where a witness breaks
ties a half. So of several nodes with the same trouble as many go on as are needed, a cluster without a leader loses
nothing, and neither does one whose other nodes run a release that says nothing of all this and stands still. One that
moves on shows it by an index of the log that is ahead of this node's.

**Time.** An ailment is told in heartbeats when it has lasted for a second (``sure_ms``): whoever coordinates gives such
a node nothing new. When it has lasted for five (``patience_ms``) the node gives up: more than a broken connection takes
to be made anew, or an election. Both are longer with slow profiles. What is slow is not ill: a long replay, a snapshot
on its way, a busy disk.

**Giving up** ends the incarnation in the ordinary way (rule R2): everything is terminated within the release budget.
Then the node has to be declared down, though it may be heard by many. It says in its heartbeats that it holds nothing,
and a coordinator that hears this takes it at its word. One that does not, or of an older release, needs what it always
looks for (rule R3): a moment later the node falls *silent*.
Silence and speech take turns, since nobody may have coordinated in the meantime, and since the log takes in only nodes
that are heard. A node that leads the log goes on speaking, for the log needs its leader, and says in the log itself
that it has let go; so does every other one whose word still gets there.

**Coming back.** A node asks to be admitted only when nothing ails it and it has taken up what the leader had when their
contact began; after an ailment it has to be well for as long as giving up took. So it does not come and go with a bad
contact, and what it is given then it begins.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault

REPORT_AFTER_MS = 1_000
WITHDRAW_AFTER_MS = 5_000
"""A connection whose packets were lost is given up after 3 s, and another one is made within 1 s."""

BEHIND_MS = 60_000
"""A snapshot of the largest configuration takes no longer on a slow line."""

SILENCE_MARGIN_MS = 2_000
"""How much longer than necessary a node is silent, so that whoever coordinates can tell and decide."""


def report_after_ms(timing: Timing) -> int:
    """How long an ailment lasts before others are told of it: longer than it takes to follow a new leader."""
    return max(REPORT_AFTER_MS, 5 * timing.raft_election_ms // 2)


def withdraw_after_ms(timing: Timing) -> int:
    """How long it lasts before the node gives up: longer than any election."""
    return max(WITHDRAW_AFTER_MS, 4 * timing.raft_election_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthProbe:
    """What there is to see of a node's own ability to act, besides its log."""

    unwritable: str = ""
    """Why its data folder cannot be written, in a sentence; empty: it can."""
    stuck: bool = False
    """Not for an error, but since writing does not end."""
    unreachable: Mapping[NodeId, str] = field(default_factory=dict)
    """The other nodes to which no connection leads, and has not led for a while, each with what became of the last
    attempt."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogContact:
    """What this node's part of the log knows at this moment."""

    leader: NodeId | None
    leads: bool
    index: int
    """The newest entry that this node has applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SurvivorQuorum:
    """Who has to be fit if the cluster is to go on without this node."""

    voter_sets: tuple[frozenset[NodeId], ...]
    """A majority of any of these."""
    half_suffices: bool = False
    """A witness breaks ties."""
    owner_suffices: bool = False
    """The quorum is a disk: whoever owns it needs nobody else."""


class NodeHealth:
    """Of one node; times are its own clock."""

    def __init__(self, node: NodeId, probe: HealthProbe | None = None) -> None:
        self._node = node
        self.probe = probe or HealthProbe()
        self._fault = HealthFault.NONE
        self._faulty_from_ms: int | None = None
        self._withdrawn_from_ms: int | None = None
        """Since when the node has given up; until it is admitted again."""
        self._healthy_from_ms: int | None = None
        """Since when it is well again after that."""
        self._replaceable_from_ms: int | None = None
        """Since when the others go on without this node."""
        self._peers_checked_ms = -1_000_000
        self._leader: NodeId | None = None
        self._wanted_index = 0
        """What the leader had when their contact began."""
        self._index = 0
        self._index_from_ms = 0
        """Since when nothing new was taken up although the leader has more."""

    # --- what happens -----------------------------------------------------------------------------------------------

    def evaluate(
        self,
        contact: LogContact,
        table: HeartbeatTable,
        survivors: Callable[[], SurvivorQuorum],
        timing: Timing,
        now_ms: int,
    ) -> None:
        """Judge by what is known at this moment; before every decision."""
        self._track_leader(contact, table, now_ms)
        fault = self._diagnose(contact, now_ms)
        if fault is HealthFault.NONE and contact.leader is not None:
            self._replaceable_from_ms = None
        elif now_ms - self._peers_checked_ms >= timing.heartbeat_interval_ms // 2:
            # To look at everybody takes time where there are many, and only heartbeats bring news of it.
            self._peers_checked_ms = now_ms
            since_ms = self._replaceable_from_ms if self._replaceable_from_ms is not None else now_ms
            can_continue = others_can_continue(self._node, contact.index, table, survivors(), timing, now_ms)
            self._replaceable_from_ms = since_ms if can_continue else None
        if fault is HealthFault.NONE and contact.leader is None and self._replaceable_from_ms is not None:
            # A log may wait until it can take the node in, but never takes in one that could not answer.
            fault = HealthFault.DEAF if table.peers - self.probe.unreachable.keys() else HealthFault.MUTE
        self._set_fault(fault, now_ms)

    def _track_leader(self, contact: LogContact, table: HeartbeatTable, now_ms: int) -> None:
        leader = self._node if contact.leads else contact.leader
        heartbeat = table.last(leader) if leader is not None else None
        known = heartbeat.index if heartbeat is not None else 0
        if leader != self._leader:
            self._leader, self._wanted_index = leader, known
        if contact.index != self._index or known <= contact.index:
            self._index, self._index_from_ms = contact.index, now_ms

    def _diagnose(self, contact: LogContact, now_ms: int) -> HealthFault:
        if self.probe.unwritable:
            return HealthFault.STUCK if self.probe.stuck else HealthFault.UNWRITABLE
        if contact.leads or contact.leader is None:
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
        """The node lets go of everything, has done so, or asks no more to be admitted, since it cannot act."""
        self._withdrawn_from_ms = now_ms

    def admitted(self) -> None:
        """The node is a member again; what was before does not count any more."""
        self._withdrawn_from_ms = None

    # --- what follows -----------------------------------------------------------------------------------------------

    def _faulty_ms(self, now_ms: int) -> int:
        return now_ms - self._faulty_from_ms if self._faulty_from_ms is not None else -1

    def fault(self, timing: Timing, now_ms: int) -> HealthFault:
        """What others are to know of."""
        return self._fault if self._faulty_ms(now_ms) >= report_after_ms(timing) else HealthFault.NONE

    def is_healthy(self, contact: LogContact) -> bool:
        """Whether others may count on this node to go on without them."""
        return self._fault is HealthFault.NONE and contact.leader is not None

    def may_request_admission(self, contact: LogContact, timing: Timing, now_ms: int) -> bool:
        """Whether a node that holds nothing may ask to be admitted."""
        if self._fault is not HealthFault.NONE or contact.index < self._wanted_index:
            return False
        if self._withdrawn_from_ms is None:
            return True
        return self._healthy_from_ms is not None and now_ms - self._healthy_from_ms >= withdraw_after_ms(timing)

    def must_withdraw(self, timing: Timing, now_ms: int) -> bool:
        """Whether the node has to let go of everything, since others can run it and this one cannot."""
        enough_ms = withdraw_after_ms(timing)
        replaceable_ms = now_ms - self._replaceable_from_ms if self._replaceable_from_ms is not None else -1
        return self._faulty_ms(now_ms) >= enough_ms and replaceable_ms >= enough_ms

    @property
    def withdrawn(self) -> bool:
        """Whether the node has given up and was not admitted since."""
        return self._withdrawn_from_ms is not None

    def suppresses_heartbeats(self, quorum: Quorum, timing: Timing, now_ms: int) -> bool:
        """Whether a node that gave up is not to be heard now."""
        if self._withdrawn_from_ms is None or self._fault is HealthFault.NONE:
            return False
        # Those who judge may not know by which timing it has acted.
        turn_ms = slowest_silence_ms(quorum) + SILENCE_MARGIN_MS
        passed_ms = now_ms - self._withdrawn_from_ms - report_after_ms(timing)
        return passed_ms >= 0 and passed_ms // turn_ms % 2 == 0


def others_can_continue(
    node: NodeId, index: int, table: HeartbeatTable, survivors: SurvivorQuorum, timing: Timing, now_ms: int
) -> bool:
    """Whether enough other nodes are fit, and hear each other, to be a cluster without this one. ``index``: what this
    node has applied; who has more without being led by it is led by somebody else."""
    healthy: dict[NodeId, Collection[NodeId]] = {}
    for peer in table.peers:
        heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > timing.lease_ms:
            continue
        if heartbeat.healthy or (heartbeat.fault is HealthFault.NONE and heartbeat.index > index):
            if survivors.owner_suffices and heartbeat.grants:
                return True
            healthy[peer] = {each.node for each in heartbeat.reports if each.seq and each.silent_ms <= timing.lease_ms}
    if survivors.owner_suffices:
        return False
    together = {peer for peer, hears in healthy.items() if _is_quorum({peer} | (healthy.keys() & hears), survivors)}
    return _is_quorum(together, survivors)


def _is_quorum(nodes: set[NodeId], survivors: SurvivorQuorum) -> bool:
    for voter_set in survivors.voter_sets:
        held = 2 * len(nodes & voter_set)
        if held > len(voter_set) or (survivors.half_suffices and held == len(voter_set) > 0):
            return True
    return False

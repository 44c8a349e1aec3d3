"""Working set: the nodes that may be members while some links fail (docs/decisions/partial-faults.md).

**A member needs round trips with the coordinator on both channels, and a lease.** When a running node lacks either:

1. The coordinator hands its role to a voter that reaches more nodes, if there is one. No group moves.
2. Otherwise it *excludes* the node. All nodes withhold their acknowledgements, so that the node's lease expires and
   rule R3 declares it down. The node's own report that it runs nothing shortens that wait.
3. The node is admitted again after its links have worked for a time that doubles with each exclusion.

None of this is needed for safety. A resignation is an ordinary Raft election, and a withheld heartbeat is a lost one.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Set
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import NOTES_MAX
from clussvc.quorum.membership.links.matrix import LinkMatrix, lost_after_ms
from clussvc.quorum.membership.node_health import withdraw_after_ms

SETTLE_HEARTBEATS: Final = 3
"""Nodes notice a crash or a return up to two intervals apart. Until then it looks like a fault of some links."""

CONNECTION_SETTLE_MS: Final = 600
"""The same time for TCP connections, which are polled."""

RETRY_HANDOVER_MS: Final = 300_000
"""The pause before another handover that would only let a node with failing connections rejoin."""

RELAPSE_MS: Final = 3_000
"""A connection that fails for this long, or again within this time, must work for this long to have recovered."""

PROBATION_MS: Final = 1_000
PROBATION_MS_MAX: Final = 32_000
FORGIVE_MS: Final = 60_000
"""An exclusion counts as the first if the node had no fault for this long before it."""

IsQuorum = Callable[[Set[NodeId]], bool]


def settle_ms(timing: Timing) -> int:
    """Return how long a link fault must last before it has any effect."""
    return SETTLE_HEARTBEATS * timing.heartbeat_interval_ms


class Durations[Key: Hashable]:
    """Since when each of some conditions has held without interruption."""

    def __init__(self) -> None:
        self.since_ms: dict[Key, int] = {}

    def update(self, holding: Iterable[Key], now_ms: int) -> None:
        """Record the conditions that hold now."""
        self.since_ms = {key: self.since_ms.get(key, now_ms) for key in holding}

    def lasting(self, least_ms: int, now_ms: int) -> set[Key]:
        """Return the conditions that have held for at least this long."""
        return {key for key, since_ms in self.since_ms.items() if now_ms - since_ms >= least_ms}


class FailingConnections:
    """This node's connections that fail. Where large packets are lost, each new one works only briefly."""

    def __init__(self) -> None:
        self._failing: Durations[NodeId] = Durations()
        self._failed_ms: dict[NodeId, int] = {}
        self.relapsed: dict[NodeId, str] = {}

    def update(
        self, errors: Mapping[NodeId, str], heard: Set[NodeId], exchanging: Set[NodeId], now_ms: int
    ) -> dict[NodeId, str]:
        """Return the failing connections and their errors. Only peers that exchange heartbeats can relapse."""
        recent = {
            peer: at_ms for peer, at_ms in self._failed_ms.items() if peer in heard and now_ms - at_ms < RELAPSE_MS
        }
        young = self._failing.since_ms.keys() - self._failing.lasting(RELAPSE_MS, now_ms)
        again = {peer: error for peer, error in errors.items() if peer not in young}
        self.relapsed = {peer: error for peer, error in (self.relapsed | again).items() if peer in recent}
        self._failing.update(errors.keys() & exchanging, now_ms)
        self._failed_ms = recent | dict.fromkeys(self._failing.since_ms, now_ms)
        return {**self.relapsed, **errors}


class CutOffNodes:
    """The running nodes that could not be members if this node coordinated. Every node keeps these timers."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._no_lease: Durations[NodeId] = Durations()
        self._any: Durations[NodeId] = Durations()

    def observe(self, links: LinkMatrix, is_quorum: IsQuorum, now_ms: int) -> None:
        """Update the timers."""
        exchanging = links.exchanging(self._node)
        affected = exchanging.intersection(end for direction in links.no_heartbeats for end in direction)
        # Only the peer knows whether it has a lease, because it may have read a decision of the witness.
        inactive = (peer for peer in affected - {self._node} if links.heard[peer].phase is not NodePhase.MEMBER)
        outvoted = {peer for peer in inactive if not is_quorum(links.exchanging(peer))}
        self._no_lease.update(links.alive - exchanging | outvoted, now_ms)
        self._any.update(links.alive - links.linked(self._node) | outvoted, now_ms)

    def current(self, timing: Timing, now_ms: int) -> set[NodeId]:
        """Return the nodes that must be neither admitted nor given groups."""
        return self._any.lasting(settle_ms(timing), now_ms)

    def overdue(self, timing: Timing, now_ms: int) -> set[NodeId]:
        """Return the nodes to exclude. Lost heartbeats get as much time as a silence, and TCP can reconnect."""
        patience_ms = max(settle_ms(timing), timing.down_after_ms() - lost_after_ms(timing))
        unconnected = self._any.lasting(max(patience_ms, withdraw_after_ms(timing)), now_ms)
        return self._no_lease.lasting(patience_ms, now_ms) | unconnected


@dataclass(frozen=True, slots=True, kw_only=True)
class Handover:
    """A change of the coordinator that would let more nodes be members."""

    successor: NodeId | None
    """None if the coordinator has no quorum and knows no node that has."""
    urgent: bool
    """Whether a member depends on it, and not only a node that is down."""
    wait_ms: int
    """How long the reason must last."""
    pause_ms: int
    """The time that must have passed since this node last resigned."""


def find_handover(
    config: Config, links: LinkMatrix, node: NodeId, is_quorum: IsQuorum, doubtful: Set[NodeId]
) -> Handover | None:
    """Return the handover that the coordinator ``node`` should make. It keeps its role among equals.

    The ``doubtful`` nodes are unlikely to win or keep the role. Only a coordinator without a quorum tries them.
    """
    timing, own = config.timing, links.linked(node)
    members = {member.id for member in config.nodes.values() if member.up}
    slow_ms = withdraw_after_ms(timing)

    def rank(candidate: NodeId) -> tuple[bool, int, int]:
        linked = links.linked(candidate)
        return is_quorum(linked), len(linked & members), len(linked)

    candidates = sorted(
        peer
        for peer, heartbeat in links.heard.items()
        if peer in config.voters and not config.nodes[peer].stopping
        if not heartbeat.fault.is_disk_fault
        if peer not in doubtful or not is_quorum(own)
        if len(heartbeat.notes) < NOTES_MAX
    )
    best = max([node, *candidates], key=rank)
    if not is_quorum(links.linked(best)):
        others_may = not is_quorum(links.exchanging(node)) and is_quorum(config.voters - {node})
        return (
            Handover(successor=None, urgent=True, wait_ms=settle_ms(timing), pause_ms=slow_ms) if others_may else None
        )
    if best == node:
        return None
    urgent = rank(best)[:2] > rank(node)[:2]
    wait_ms, pause_ms = settle_ms(timing), timing.down_after_ms()
    if links.linked(best) - own <= links.exchanging(node):
        # An idle connection may only look better, as when large packets are lost. The role must not circle.
        wait_ms, pause_ms = max(wait_ms, CONNECTION_SETTLE_MS), 3 * slow_ms if urgent else RETRY_HANDOVER_MS
    return Handover(successor=best, urgent=urgent, wait_ms=wait_ms if urgent else slow_ms, pause_ms=pause_ms)


@dataclass(slots=True)
class _Record:
    incarnation: int
    duration_ms: int
    faulty_ms: int


class Probation:
    """The back-off before an excluded node is admitted again."""

    def __init__(self) -> None:
        self._records: dict[NodeId, _Record] = {}

    def excluded(self, node: NodeId, incarnation: int, now_ms: int) -> None:
        """Record that this incarnation is being excluded."""
        record = self._records.setdefault(node, _Record(incarnation, PROBATION_MS, now_ms))
        if record.incarnation != incarnation:
            record.incarnation, record.duration_ms = incarnation, min(2 * record.duration_ms, PROBATION_MS_MAX)

    def waiting(self, cut_off: Set[NodeId], now_ms: int) -> set[NodeId]:
        """Restart the wait of the nodes that are still cut off, and return all that must wait."""
        for node in cut_off & self._records.keys():
            self._records[node].faulty_ms = now_ms
        self._records = {node: each for node, each in self._records.items() if now_ms - each.faulty_ms < FORGIVE_MS}
        return {node for node, record in self._records.items() if now_ms - record.faulty_ms < record.duration_ms}

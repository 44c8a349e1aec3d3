"""Link matrix: the directions and channels that fail between running nodes, as one node knows them.

Each node knows whose heartbeats it receives and to whom it can connect. Its heartbeats publish that, and pass on what
its peers say about it. A node therefore knows every link that has an end which it hears. A node that nobody hears is
not *alive*, and has no links: it may simply be powered off.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import OTHER_NODES, Heartbeat, HeartbeatTable, NoteFlag

LOST_HEARTBEATS: Final = 5
"""A direction has failed after this many heartbeat intervals of silence, or after a lease if that is shorter."""

Direction = tuple[NodeId, NodeId]
"""A sender and a receiver."""


def lost_after_ms(timing: Timing) -> int:
    """Return the silence after which one direction of a link has failed."""
    return min(timing.lease_ms, LOST_HEARTBEATS * timing.heartbeat_interval_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkMatrix:
    """The state of the links at one moment."""

    heard: Mapping[NodeId, Heartbeat] = field(default_factory=dict)
    """The newest heartbeats of the peers that this node hears."""
    alive: frozenset[NodeId] = frozenset()
    """This node, the peers that it hears, and the nodes that they hear."""
    no_heartbeats: frozenset[Direction] = frozenset()
    no_connection: frozenset[Direction] = frozenset()

    @property
    def intact(self) -> bool:
        """Whether all links between the nodes that are alive work."""
        return not (self.no_heartbeats or self.no_connection)

    def exchanging(self, node: NodeId) -> frozenset[NodeId]:
        """Return the node and those with which it exchanges heartbeats in both directions."""
        return self.alive - _other_ends(node, self.no_heartbeats)

    def linked(self, node: NodeId) -> frozenset[NodeId]:
        """Return the node and those with which it has round trips on both channels."""
        return self.exchanging(node) - _other_ends(node, self.no_connection)

    def flags(self, node: NodeId, peer: NodeId) -> NoteFlag:
        """Return the failures of a link, as a note of ``node`` states them."""
        return NoteFlag(
            NoteFlag.HEARTBEATS_IN * ((peer, node) in self.no_heartbeats)
            + NoteFlag.HEARTBEATS_OUT * ((node, peer) in self.no_heartbeats)
            + NoteFlag.CONNECTION_IN * ((peer, node) in self.no_connection)
            + NoteFlag.CONNECTION_OUT * ((node, peer) in self.no_connection)
        )

    def is_reported_released(self, node: NodeId) -> bool:
        """Return whether a peer passes on that a node, which is not heard here, runs nothing."""
        if node in self.heard or node not in self.alive:
            return False
        notes = (note for heartbeat in self.heard.values() for note in heartbeat.notes)
        return any(note.node == node and note.flags & NoteFlag.RELEASED for note in notes)

    def is_one_way(self, node: NodeId) -> bool:
        """Return whether the node only sends or only receives, while two other nodes have round trips.

        That locates the fault at the node. Between only two nodes, it could be at either.
        """
        others = self.alive - {node}
        deaf = all((other, node) in self.no_heartbeats for other in others)
        mute = all((node, other) in self.no_heartbeats for other in others)
        return (deaf or mute) and any(len(self.exchanging(other)) > 1 for other in others & self.heard.keys())


def _other_ends(node: NodeId, directions: frozenset[Direction]) -> set[NodeId]:
    return {receiver if sender == node else sender for sender, receiver in directions if node in (sender, receiver)}


def observe_links(
    node: NodeId, table: HeartbeatTable, unconnected: Collection[NodeId], timing: Timing, now_ms: int
) -> LinkMatrix:
    """Build the matrix of ``node``, whose own connections to the ``unconnected`` peers fail."""
    limit_ms = lost_after_ms(timing)
    heard = table.recent(limit_ms, now_ms)
    alive, unheard = {node, *heard}, set(table.peers - heard.keys())
    missed = {node: unheard}
    no_heartbeats: set[Direction] = set()
    no_connection = {(node, peer) for peer in unconnected}
    for peer, heartbeat in heard.items():
        missed[peer] = {report.node for report in heartbeat.reports if report.silent_ms > limit_ms}
        for other, flags, _ in heartbeat.notes:
            if flags & NoteFlag.WITHHELD and not flags & NoteFlag.HEARTBEATS_IN:
                missed[peer].discard(other)
            if flags & NoteFlag.CONNECTION_OUT:
                no_connection.add((peer, other))
            # What a peer passes on is older than the other node's own statement, so it only fills in for that.
            if other in unheard and flags & NoteFlag.HEARTBEATS_OUT:
                no_heartbeats.add((peer, other))
            if other in unheard and flags & NoteFlag.CONNECTION_IN:
                no_connection.add((other, peer))
        if doubtful := unheard - missed[peer] - alive:
            received = {report.node for report in heartbeat.reports if report.seq}
            listed = {report.node for report in heartbeat.reports}
            alive |= doubtful - (listed - received) if OTHER_NODES in listed else doubtful & received
    # For a while, peers report a node's last heartbeat as received, although it said that the service has stopped.
    for other in alive & unheard:
        last = table.last(other)
        if last is not None and last.phase is NodePhase.STOPPED and table.unheard_ms(other, now_ms) <= 2 * limit_ms:
            alive.remove(other)
    no_heartbeats.update((sender, receiver) for receiver, senders in missed.items() for sender in senders & alive)
    return LinkMatrix(
        heard=heard,
        alive=frozenset(alive),
        no_heartbeats=frozenset(filter(alive.issuperset, no_heartbeats)),
        no_connection=frozenset(filter(alive.issuperset, no_connection)),
    )

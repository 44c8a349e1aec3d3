"""Replication from the quorum disk's owner to the other nodes: entries in order, or a snapshot if a node lags
too far.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.messages import (
    Ack,
    Entries,
    LogMark,
    LogMessage,
    OwnerAnnouncement,
    Send,
    SlotWritten,
    SnapshotChunk,
)
from clussvc.quorum.disk.owner_lease import OwnerLease
from clussvc.quorum.disk.tasks import DiskContext, DiskOutbox

WINDOW_ENTRIES = 2_000
"""Maximum number of unacknowledged entries per node."""
MESSAGE_BYTES_MAX = 1024 * 1024
"""Size limit for the entries or snapshot data in one message. A single command may exceed it."""
ANNOUNCE_MS = 500
"""Interval between the owner's announcements."""
AHEAD_MS = 4 * ANNOUNCE_MS
"""Time limit for resolving a conflict with a node that has entries which this log lacks.

If the owner finds such a node within this time after taking over, the owner stops, so that an administrator can choose
between the two histories. If it finds the node later, the node gets this much time to stop instead.
"""


@dataclass(slots=True)
class _Follower:
    """The owner's state for one connected node."""

    confirmed: int = -1
    """The last index that the node has acknowledged; -1 before its first acknowledgement."""
    sent: int = 0
    sent_ms: int = 0
    ahead_ms: int | None = None
    """When the node first reported entries that this log does not have."""


class DiskFollowers:
    """The connected nodes, to which this node replicates while it is the owner."""

    def __init__(self, context: DiskContext, lease: OwnerLease, applied_log: AppliedLog, out: DiskOutbox) -> None:
        self._context = context
        self._lease = lease
        self._applied = applied_log
        self._out = out
        self._connected: dict[NodeId, _Follower] = {}
        self._began_ms = 0
        self.next_announce_ms = 0
        """When the next announcement is due."""

    def __contains__(self, node: NodeId) -> bool:
        return node in self._connected

    def connect(self, node: NodeId) -> None:
        """Add a newly connected node."""
        self._connected[node] = _Follower()

    def disconnect(self, node: NodeId) -> None:
        """Remove a disconnected node."""
        self._connected.pop(node, None)

    def begin(self) -> None:
        """Reset the progress of all nodes, because this node has just become the owner."""
        for follower in self._connected.values():
            follower.confirmed, follower.sent, follower.ahead_ms = -1, 0, None
        self.next_announce_ms = self._began_ms = self._context.now_ms

    def send(self, node: NodeId, message: LogMessage) -> None:
        """Queue a message. Delivery is not guaranteed."""
        self._out.put(Send(node=node, message=message))

    def announce(self, node: NodeId) -> None:
        """Send a node the owner's epoch and log index, and the write counter of the owner's slot on the disk."""
        self.send(node, OwnerAnnouncement(epoch=self._lease.epoch, index=self._applied.index))
        self.send(node, SlotWritten(epoch=self._lease.epoch, counter=self._lease.written))

    def serve(self) -> None:
        """Send missing entries to each node, and the announcement if it is due."""
        announce_due = self._context.now_ms >= self.next_announce_ms
        if announce_due:
            self.next_announce_ms = self._context.now_ms + ANNOUNCE_MS
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)
            if announce_due:
                self.announce(node)

    def send_last_entries(self) -> None:
        """Send the last entries to every node whose position is known, after a quorum change has ended this log."""
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)

    def confirm(self, sender: NodeId, ack: Ack) -> None:
        """Record an acknowledgement. Raises ClusterError(``quorum-damaged``) if the node has entries missing from this
        log.
        """
        follower = self._connected.get(sender)
        if follower is None or ack.epoch != self._lease.epoch:
            return
        if ack.index > self._applied.index or follower.ahead_ms is not None:
            self._refuse(sender, follower, ack.index)
            return
        now_ms = self._context.now_ms
        if follower.confirmed < 0 or (ack.index < follower.sent and now_ms - follower.sent_ms >= ANNOUNCE_MS):
            # Nothing is known to be in flight, so resume from the node's position.
            follower.sent = ack.index
        if follower.confirmed < 0 and ack.index == self._applied.index:
            # The node is up to date, so no entries will be sent. Send the history mark alone, so that the node can
            # check that it has the same history.
            self._send_mark(sender, ack.index)
        follower.confirmed = ack.index

    def _refuse(self, node: NodeId, follower: _Follower, index: int) -> None:
        """Notify a node that it has entries which this log lacks, by sending it an empty history mark.

        The node then stops. If it does not, this node stops instead, because two different histories must not both
        continue. See AHEAD_MS.
        """
        now_ms = self._context.now_ms
        follower.confirmed = -1
        follower.ahead_ms = now_ms if follower.ahead_ms is None else follower.ahead_ms
        if now_ms - self._began_ms < AHEAD_MS or now_ms - follower.ahead_ms >= AHEAD_MS:
            raise ClusterError(
                "quorum-damaged",
                f"node {node} has applied entry {index}, but the log on the quorum disk ends at "
                f"{self._applied.index}: acknowledged entries are lost. Stop all nodes, and start the most up-to-date "
                "one with 'cluster node start NODE --resetquorumlog'",
            )
        self.send(node, LogMark(epoch=self._lease.epoch, index=index, mark=""))

    def _send_mark(self, node: NodeId, index: int) -> None:
        self.send(node, LogMark(epoch=self._lease.epoch, index=index, mark=self._applied.mark_at(index)))

    def _send_entries(self, node: NodeId, follower: _Follower) -> None:
        applied_log, epoch = self._applied, self._lease.epoch
        while follower.sent < applied_log.index and follower.sent - follower.confirmed < WINDOW_ENTRIES:
            first = follower.sent + 1
            if first < applied_log.first_retained:
                self._send_snapshot(node, follower)
                continue
            commands = applied_log.retained_from(first, bytes_max=MESSAGE_BYTES_MAX)
            self._send_mark(node, first - 1)
            self.send(node, Entries(epoch=epoch, first_index=first, commands=commands))
            follower.sent, follower.sent_ms = follower.sent + len(commands), self._context.now_ms

    def _send_snapshot(self, node: NodeId, follower: _Follower) -> None:
        snapshot, index = self._applied.state.snapshot(), self._applied.index
        total = max(1, -(-len(snapshot) // MESSAGE_BYTES_MAX))
        for number in range(total):
            piece = snapshot[number * MESSAGE_BYTES_MAX : (number + 1) * MESSAGE_BYTES_MAX]
            self.send(node, SnapshotChunk(epoch=self._lease.epoch, index=index, number=number, total=total, data=piece))
        follower.sent, follower.sent_ms = index, self._context.now_ms

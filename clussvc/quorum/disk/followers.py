"""What the owner of the quorum disk sends to the other nodes: each entry in order, or an image to who lags too much."""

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
"""Entries sent to a node that has not confirmed them."""
MESSAGE_BYTES_MAX = 1024 * 1024
"""Of entries or image in one message, but for a single command that is longer."""
ANNOUNCE_MS = 500
"""How often the owner tells everybody that it is, if there is nothing else to say."""
AHEAD_MS = 4 * ANNOUNCE_MS
"""An owner that meets a longer history within this time after its takeover stops, so that an administrator can choose.
Later the cluster has gone on, and the other node is given this time to stop instead."""


@dataclass(slots=True)
class _Follower:
    """What the owner knows of another node that is connected."""

    confirmed: int = -1
    """The last index it has said to have applied; -1: it has said nothing yet."""
    sent: int = 0
    sent_ms: int = 0
    ahead_ms: int | None = None
    """When it first reported entries that this log lacks."""


class DiskFollowers:
    """The nodes that this one is connected with, which follow it while it is the owner."""

    def __init__(self, context: DiskContext, lease: OwnerLease, applied_log: AppliedLog, out: DiskOutbox) -> None:
        self._context = context
        self._lease = lease
        self._applied = applied_log
        self._out = out
        self._connected: dict[NodeId, _Follower] = {}
        self._began_ms = 0
        self.next_announce_ms = 0
        """When the owner tells everybody that it is."""

    def __contains__(self, node: NodeId) -> bool:
        return node in self._connected

    def connect(self, node: NodeId) -> None:
        """It can be reached, and has said nothing yet."""
        self._connected[node] = _Follower()

    def disconnect(self, node: NodeId) -> None:
        """It cannot be reached any more."""
        self._connected.pop(node, None)

    def begin(self) -> None:
        """This node has become the owner, and knows nothing of the others."""
        for follower in self._connected.values():
            follower.confirmed, follower.sent, follower.ahead_ms = -1, 0, None
        self.next_announce_ms = self._began_ms = self._context.now_ms

    def send(self, node: NodeId, message: LogMessage) -> None:
        """To be sent; it may be lost."""
        self._out.put(Send(node=node, message=message))

    def announce(self, node: NodeId) -> None:
        """That this node is the owner, and how long its log is."""
        self.send(node, OwnerAnnouncement(epoch=self._lease.epoch, index=self._applied.index))
        self.send(node, SlotWritten(epoch=self._lease.epoch, counter=self._lease.written))

    def serve(self) -> None:
        """Send what the others lack, and speak when it is time."""
        announce_due = self._context.now_ms >= self.next_announce_ms
        if announce_due:
            self.next_announce_ms = self._context.now_ms + ANNOUNCE_MS
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)
            if announce_due:
                self.announce(node)

    def send_last_entries(self) -> None:
        """The log has ended: everybody who has said where it is has the rest from here."""
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)

    def confirm(self, sender: NodeId, ack: Ack) -> None:
        """Raises ClusterError(``quorum-damaged``) if another node has applied what this one's log lacks."""
        follower = self._connected.get(sender)
        if follower is None or ack.epoch != self._lease.epoch:
            return
        if ack.index > self._applied.index or follower.ahead_ms is not None:
            self._refuse(sender, follower, ack.index)
            return
        now_ms = self._context.now_ms
        if follower.confirmed < 0 or (ack.index < follower.sent and now_ms - follower.sent_ms >= ANNOUNCE_MS):
            # Nothing is known to be on its way: go on from where the node is.
            follower.sent = ack.index
        if follower.confirmed < 0 and ack.index == self._applied.index:
            # No entry follows that would bring the mark.
            self._send_mark(sender, ack.index)
        follower.confirmed = ack.index

    def _refuse(self, node: NodeId, follower: _Follower, index: int) -> None:
        """Tell a node that its history is not this log's. Nodes of earlier releases ignore that, so then this one
        stops: the two must not both go on."""
        now_ms = self._context.now_ms
        follower.confirmed = -1
        follower.ahead_ms = now_ms if follower.ahead_ms is None else follower.ahead_ms
        if now_ms - self._began_ms < AHEAD_MS or now_ms - follower.ahead_ms >= AHEAD_MS:
            raise ClusterError(
                "quorum-damaged",
                f"node {node} has applied entry {index}, and the log on the quorum disk ends at"
                f" {self._applied.index}: acknowledged entries are lost. Stop all nodes, and start the one that knows"
                " most with 'clussvc run /resetquorumlog'",
            )
        self.send(node, LogMark(epoch=self._lease.epoch, index=index, mark=""))

    def _send_mark(self, node: NodeId, index: int) -> None:
        self.send(node, LogMark(epoch=self._lease.epoch, index=index, mark=self._applied.mark_at(index)))

    def _send_entries(self, node: NodeId, follower: _Follower) -> None:
        applied_log, epoch = self._applied, self._lease.epoch
        while follower.sent < applied_log.index and follower.sent - follower.confirmed < WINDOW_ENTRIES:
            first = follower.sent + 1
            if first < applied_log.first_kept:
                self._send_snapshot(node, follower)
                continue
            commands = applied_log.kept_from(first, bytes_max=MESSAGE_BYTES_MAX)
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

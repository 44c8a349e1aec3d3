"""Tracks the quorum disk's owner on a follower (a node that does not own it), and receives snapshots from the owner."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.followers import ANNOUNCE_MS
from clussvc.quorum.disk.messages import OwnerKnown, SnapshotChunk
from clussvc.quorum.disk.proposals import ForwardedCommands
from clussvc.quorum.disk.tasks import DiskContext, DiskOutbox

OWNER_TIMEOUT_MS = 4 * ANNOUNCE_MS
"""Time without a message after which the owner is forgotten, even if the connection is still open."""


@dataclass(slots=True)
class _IncomingSnapshot:
    """A partly received snapshot."""

    epoch: int
    index: int
    total: int
    pieces: list[bytes] = field(default_factory=list)


class OwnerTracker:
    """The owner and epoch known to one node. The caller ignores messages from earlier epochs."""

    def __init__(
        self, context: DiskContext, applied_log: AppliedLog, forwarded: ForwardedCommands, out: DiskOutbox
    ) -> None:
        self._context = context
        self._applied = applied_log
        self._forwarded = forwarded
        self._out = out
        self.leader: NodeId | None = None
        """The disk's owner, as far as this node knows."""
        self.epoch = 0
        self._contact_ms = context.now_ms
        self._receiving: _IncomingSnapshot | None = None

    def follow(self, leader: NodeId | None, epoch: int) -> None:
        """Record that another node is the owner. None means that no owner is known."""
        if (leader, epoch) == (self.leader, self.epoch):
            return
        self._forwarded.fail("the owner of the quorum disk has changed or is unreachable")
        self.leader, self.epoch = leader, epoch
        self._receiving = None
        self._out.put(OwnerKnown(node=leader))

    def forget_owner(self) -> None:
        """Forget the owner, because it has lost the disk or is unreachable."""
        self.follow(None, self.epoch)

    def lead(self, node: NodeId, epoch: int) -> None:
        """Record that this node is the owner."""
        self.leader, self.epoch = node, epoch
        self._context.owner_wrote = None
        self._receiving = None
        self._forwarded.fail("the owner of the quorum disk has changed")

    def record_contact(self) -> None:
        """Record that a message from the owner has arrived."""
        self._contact_ms = self._context.now_ms

    @property
    def timed_out(self) -> bool:
        """Whether the owner has been silent for too long."""
        return self._context.now_ms - self._contact_ms >= OWNER_TIMEOUT_MS

    def add_chunk(self, chunk: SnapshotChunk) -> bool:
        """Add a snapshot chunk and return whether the snapshot is complete. A complete, newer snapshot is installed."""
        if chunk.number == 0:
            self._receiving = _IncomingSnapshot(epoch=chunk.epoch, index=chunk.index, total=chunk.total)
        receiving = self._receiving
        if receiving is None or (receiving.epoch, receiving.index, len(receiving.pieces)) != (
            chunk.epoch,
            chunk.index,
            chunk.number,
        ):
            self._receiving = None
            return False
        receiving.pieces.append(chunk.data)
        if len(receiving.pieces) < receiving.total:
            return False
        self._receiving = None
        if chunk.index > self._applied.index:
            whole = b"".join(receiving.pieces)
            self._applied.check_snapshot(chunk.index, whole)
            self._applied.restore(chunk.index, whole)
        return True

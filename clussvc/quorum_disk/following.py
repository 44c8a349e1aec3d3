"""What a node knows of the owner of the quorum disk while another one is it, and the image that it may be sent."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from clussvc.quorum_disk.followers import SPEAK_MS
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.messages import Image, OwnerKnown
from clussvc.quorum_disk.proposals import Forwarded
from clussvc.quorum_disk.tasks import Outbox, Present

UNHEARD_MS = 4 * SPEAK_MS
"""Who has heard nothing of the owner for so long does not follow it, though it may still reach it."""


@dataclass(slots=True)
class _Receiving:
    """An image on its way to this node."""

    epoch: int
    index: int
    total: int
    pieces: list[bytes] = field(default_factory=list)


class Following:
    """Of one node. An owner is one in an epoch, and who speaks of an earlier one than is known is not listened to."""

    def __init__(self, present: Present, history: History, forwarded: Forwarded, out: Outbox) -> None:
        self._present = present
        self._history = history
        self._forwarded = forwarded
        self._out = out
        self.leader: NodeId | None = None
        """Who owns the disk, as far as is known."""
        self.epoch = 0
        self._heard_ms = present.now_ms
        self._receiving: _Receiving | None = None

    def follow(self, leader: NodeId | None, epoch: int) -> None:
        """Another node is the owner; None: no owner is known."""
        if (leader, epoch) == (self.leader, self.epoch):
            return
        self._forwarded.fail("the owner of the quorum disk has changed, or cannot be reached")
        self.leader, self.epoch = leader, epoch
        self._receiving = None
        self._out.put(OwnerKnown(node=leader))

    def follow_nobody(self) -> None:
        """The owner that was known is it no more, or is not heard."""
        self.follow(None, self.epoch)

    def lead(self, node: NodeId, epoch: int) -> None:
        """This node itself is the owner."""
        self.leader, self.epoch = node, epoch
        self._present.owner_wrote = None
        self._receiving = None
        self._forwarded.fail("the owner of the quorum disk has changed")

    def hear(self) -> None:
        """The owner has spoken."""
        self._heard_ms = self._present.now_ms

    @property
    def unheard(self) -> bool:
        """Whether the owner has been silent for too long."""
        return self._present.now_ms - self._heard_ms >= UNHEARD_MS

    def take(self, image: Image) -> bool:
        """A piece of an image; whether the image is whole now, and was taken if it says anything new."""
        if image.number == 0:
            self._receiving = _Receiving(epoch=image.epoch, index=image.index, total=image.total)
        receiving = self._receiving
        if receiving is None or (receiving.epoch, receiving.index, len(receiving.pieces)) != (
            image.epoch,
            image.index,
            image.number,
        ):
            self._receiving = None
            return False
        receiving.pieces.append(image.data)
        if len(receiving.pieces) < receiving.total:
            return False
        self._receiving = None
        if image.index > self._history.index:
            whole = b"".join(receiving.pieces)
            self._history.check_image(image.index, whole)
            self._history.restore(image.index, whole)
        return True

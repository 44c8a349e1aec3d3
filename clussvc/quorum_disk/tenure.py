"""What a node is to the quorum disk, and how long the others have to reckon with that."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, unique

from clussvc.model.ids import NodeId
from clussvc.quorum_disk.messages import Held
from clussvc.quorum_disk.tasks import Present


@unique
class Role(Enum):
    """What this node is to the disk."""

    FOLLOWING = "following"
    TAKING_OVER = "taking over"
    OWNER = "owner"


@dataclass(slots=True)
class Tenure:
    """This node's ownership of the disk, or its last one. Times are those of its own clock."""

    role: Role = Role.FOLLOWING
    epoch: int = 0
    """The ownership under which this node acts, or did last."""
    hold_until_ms: int = -1
    bound_until_ms: int = -1
    """When the last hold ended, or would have; until then this node may have granted leases."""
    claimed_ms: int = -1
    """When this node has claimed the disk last."""
    before: NodeId | None = None
    before_over_ms: int = 0
    written: int = 0
    """The counter of the newest write to this node's slot that the device acknowledged."""

    @property
    def held(self) -> Held:
        """What the node is told of it."""
        return Held(
            epoch=self.epoch, until_ms=self.hold_until_ms, before=self.before, before_over_ms=self.before_over_ms
        )

    def is_over(self, now_ms: int) -> bool:
        """Whether others need not wait for this node any more."""
        return self.role is Role.FOLLOWING and now_ms >= self.bound_until_ms

    def binding_ms(self, present: Present) -> int:
        """How long others have to wait when they see this node's slot stand still from now on."""
        now_ms, timing = present.now_ms, present.timing
        # What monitors were told by a lease that was granted before the claim may run on beyond a hold.
        lasting_ms = timing.lease_ms - (now_ms - self.claimed_ms) if self.claimed_ms >= 0 else 0
        # A hold that runs keeps its end when the timings become shorter, and others wait for what they read here.
        return max(timing.hold_ms, lasting_ms, self.hold_until_ms - now_ms, self.bound_until_ms - now_ms)

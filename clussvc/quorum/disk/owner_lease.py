"""What a node is to the quorum disk, and how long the others have to reckon with that."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, unique

from clussvc.model.ids import NodeId
from clussvc.quorum.disk.messages import DiskLeaseRenewed
from clussvc.quorum.disk.tasks import DiskContext


@unique
class DiskRole(Enum):
    """What this node is to the disk."""

    FOLLOWING = "following"
    TAKING_OVER = "taking over"
    OWNER = "owner"


@dataclass(slots=True)
class OwnerLease:
    """This node's ownership of the disk, or its last one. Times are those of its own clock."""

    role: DiskRole = DiskRole.FOLLOWING
    epoch: int = 0
    """The ownership under which this node acts, or did last."""
    until_ms: int = -1
    bound_until_ms: int = -1
    """When the last hold ended, or would have; until then this node may have granted leases."""
    claimed_ms: int = -1
    """When this node has claimed the disk last."""
    previous_owner: NodeId | None = None
    previous_over_ms: int = 0
    written: int = 0
    """The counter of the newest write to this node's slot that the device acknowledged."""

    @property
    def event(self) -> DiskLeaseRenewed:
        """What the node is told of it."""
        return DiskLeaseRenewed(
            epoch=self.epoch,
            until_ms=self.until_ms,
            previous_owner=self.previous_owner,
            previous_over_ms=self.previous_over_ms,
        )

    def is_over(self, now_ms: int) -> bool:
        """Whether others need not wait for this node any more."""
        return self.role is DiskRole.FOLLOWING and now_ms >= self.bound_until_ms

    def binding_ms(self, context: DiskContext) -> int:
        """How long others have to wait when they see this node's slot stand still from now on."""
        now_ms, timing = context.now_ms, context.timing
        # What monitors were told by a lease that was granted before the claim may run on beyond a hold.
        lasting_ms = timing.lease_ms - (now_ms - self.claimed_ms) if self.claimed_ms >= 0 else 0
        # A hold that runs keeps its end when the timings become shorter, and others wait for what they read here.
        return max(timing.hold_ms, lasting_ms, self.until_ms - now_ms, self.bound_until_ms - now_ms)

"""Disk lease: this node's role on the quorum disk, and when its ownership expires."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, unique

from clussvc.model.ids import NodeId
from clussvc.quorum.disk.messages import DiskLeaseRenewed
from clussvc.quorum.disk.tasks import DiskContext


@unique
class DiskRole(Enum):
    """A node's role on the quorum disk."""

    FOLLOWING = "following"
    TAKING_OVER = "taking over"
    OWNER = "owner"


@dataclass(slots=True)
class OwnerLease:
    """This node's current or last ownership of the disk. Times are on its own clock."""

    role: DiskRole = DiskRole.FOLLOWING
    epoch: int = 0
    """The current or last epoch in which this node was the owner."""
    until_ms: int = -1
    bound_until_ms: int = -1
    """When the last disk lease expired or would have expired. This node may have granted leases until then."""
    claimed_ms: int = -1
    """When this node last claimed the disk."""
    previous_owner: NodeId | None = None
    previous_over_ms: int = 0
    written: int = 0
    """The counter of the newest write to this node's slot that the device acknowledged."""

    @property
    def event(self) -> DiskLeaseRenewed:
        """The event that reports this lease to the core."""
        return DiskLeaseRenewed(
            epoch=self.epoch,
            until_ms=self.until_ms,
            previous_owner=self.previous_owner,
            previous_over_ms=self.previous_over_ms,
        )

    def is_over(self, now_ms: int) -> bool:
        """Return whether other nodes no longer need to wait for this one."""
        return self.role is DiskRole.FOLLOWING and now_ms >= self.bound_until_ms

    def binding_ms(self, context: DiskContext) -> int:
        """Return how long other nodes must wait if this node's slot stops changing now."""
        now_ms, timing = context.now_ms, context.timing
        # Monitor deadlines from a lease granted before the claim can outlast a disk lease.
        lasting_ms = timing.lease_ms - (now_ms - self.claimed_ms) if self.claimed_ms >= 0 else 0
        # A disk lease keeps its expiry when the timing gets faster, and other nodes wait for the value written here.
        return max(timing.hold_ms, lasting_ms, self.until_ms - now_ms, self.bound_until_ms - now_ms)

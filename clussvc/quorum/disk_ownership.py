"""Quorum disk ownership as the core sees it: whether this node owns the disk, and when it should try to.

:mod:`clussvc.quorum.disk.log` decides who owns the disk. This module applies the result: while the owner's disk lease
is valid, it may run resources, grants leases with its heartbeats and declares silent nodes down. The other nodes run on
the leases that it grants.
"""

from __future__ import annotations

from clussvc.model.ids import NodeId
from clussvc.quorum.disk.messages import DiskLeaseRenewed, DiskLost, YieldDisk
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable, ReceivedHeartbeat

RIVAL_MS = 5_000
"""How long two owners may receive each other's heartbeats before one yields. Their logs resolve the conflict sooner
unless the TCP connection between them stays down.
"""


class DiskOwnership:
    """One node's view of who owns the quorum disk. Times are on the node's own clock."""

    def __init__(self, node: NodeId, suspect_ms: int, now_ms: int, *, first: bool = False) -> None:
        """``first`` is true if the disk has no owner yet, so that this node need not wait for one."""
        self._node = node
        self.suspect_ms = suspect_ms
        """Time without a grant after which the node starts polling the disk."""
        self._lease: DiskLeaseRenewed | None = None
        self._yields_to: NodeId | None = None
        self._quiet_from_ms = now_ms - suspect_ms if first else now_ms
        """When the node started listening for grants, or last owned the disk."""
        self.lost_because = ""
        self._rivals_from_ms: dict[NodeId, int] = {}
        """When this owner first saw each other node grant leases."""
        self.has_rival = False
        """Whether this node is yielding because another node owns a copy of the disk."""

    # --- inputs -------------------------------------------------------------------------------------------------------

    def handle(self, event: DiskLeaseRenewed | DiskLost | YieldDisk, table: HeartbeatTable, now_ms: int) -> None:
        """Apply an ownership event from the quorum disk log."""
        match event:
            case DiskLeaseRenewed():
                if self._lease is None or self._lease.epoch != event.epoch:
                    # An owner must rely on its disk lease alone, because its successor's waiting time assumes that.
                    table.forget_grants()
                    self._yields_to = None
                self._lease, self.lost_because = event, ""
            case DiskLost():
                self._clear(now_ms)
                self.lost_because = event.because
            case YieldDisk():
                if self._lease is not None:
                    self._yields_to = event.to

    def record_heartbeat(self, received: ReceivedHeartbeat) -> None:
        """Yield to a node with a lower number that keeps granting leases while this node owns the disk."""
        sender = received.heartbeat.sender
        if self._lease is None or not received.heartbeat.grants or sender > self._node:
            return
        first_ms = self._rivals_from_ms.setdefault(sender, received.received_ms)
        # The acknowledgement proves that this is not a delayed heartbeat from a former owner.
        if received.acknowledged_ms is not None and received.acknowledged_ms >= first_ms + RIVAL_MS:
            self._yields_to, self.has_rival = sender, True

    def released(self, now_ms: int) -> None:
        """Record that this node has told its log to release the disk."""
        self._clear(now_ms)

    def _clear(self, now_ms: int) -> None:
        self._lease = self._yields_to = None
        self._quiet_from_ms = now_ms
        self._rivals_from_ms, self.has_rival = {}, False

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def owns(self) -> bool:
        """Whether this node owns the disk, even if it is about to release it."""
        return self._lease is not None

    @property
    def disk_lease_until_ms(self) -> int:
        """When this node's disk lease expires; -1 if it has none."""
        return self._lease.until_ms if self._lease is not None else -1

    @property
    def yields_to(self) -> NodeId | None:
        """The node that is to get the disk once no resources run here."""
        return self._yields_to

    @property
    def grants_until_ms(self) -> int:
        """Until when this node's heartbeats grant leases; 0 if they do not."""
        return self._lease.until_ms if self._lease is not None and self._yields_to is None else 0

    def until_ms(self, table: HeartbeatTable) -> int:
        """Return until when this node may run resources without further heartbeats; -1 if it may not."""
        if self._yields_to is not None:
            return -1
        return self._lease.until_ms if self._lease is not None else table.granted_until_ms()

    def failure_quorum(self, left_over_ms: int | None = None) -> FailureQuorum:
        """Return the failure quorum, which is the owner alone. See FailureQuorum for ``left_over_ms``."""
        if self._lease is None:
            return FailureQuorum(voters=frozenset(), over_ms=0)
        return FailureQuorum(
            voters=frozenset({self._node}),
            previous_owner=self._lease.previous_owner,
            over_ms=self._lease.previous_over_ms,
            left_over_ms=left_over_ms,
        )

    def suspects_at_ms(self, table: HeartbeatTable) -> int:
        """Return when this node starts seeking the disk, unless a grant arrives first."""
        return max(self._quiet_from_ms, table.last_grant_ms) + self.suspect_ms

"""What a node knows of the quorum disk besides its log: whether it owns it, and whether it should want to.

Pure. The log itself (:mod:`clussvc.quorum.disk.log`) finds out who may own the disk; here is what that means for the
node: as long as its hold runs it acts, grants leases with its heartbeats and judges silences; others act by its grants.
"""

from __future__ import annotations

from clussvc.membership.failure_quorum import FailureQuorum
from clussvc.membership.heartbeat import HeartbeatTable, ReceivedHeartbeat
from clussvc.model.ids import NodeId
from clussvc.quorum.disk.messages import DiskLeaseRenewed, DiskLost, YieldDisk

RIVAL_MS = 5_000
"""How long two owners may hear each other's heartbeats before one gives way. Their logs settle it sooner, unless the
connection between them stays down."""


class DiskOwnership:
    """The part of one node; times are its own clock."""

    def __init__(self, node: NodeId, suspect_ms: int, now_ms: int, *, first: bool = False) -> None:
        """``first``: the disk has no owner yet, and this node need not wait for one."""
        self._node = node
        self.suspect_ms = suspect_ms
        """After so long without a grant the node looks after the disk."""
        self._lease: DiskLeaseRenewed | None = None
        self._yields_to: NodeId | None = None
        self._quiet_from_ms = now_ms - suspect_ms if first else now_ms
        """When the node began to listen, or was owner last."""
        self.lost_because = ""
        self._rivals_from_ms: dict[NodeId, int] = {}
        """When this owner first heard each other node grant leases."""
        self.has_rival = False
        """Whether it gives way because another node owns a copy of the disk."""

    # --- what happens -----------------------------------------------------------------------------------------------

    def handle(self, event: DiskLeaseRenewed | DiskLost | YieldDisk, table: HeartbeatTable, now_ms: int) -> None:
        """What the log says of the disk."""
        match event:
            case DiskLeaseRenewed():
                if self._lease is None or self._lease.epoch != event.epoch:
                    # An owner acts by its hold alone: who follows it in office counts on that.
                    table.forget_grants()
                    self._yields_to = None
                self._lease, self.lost_because = event, ""
            case DiskLost():
                self._clear(now_ms)
                self.lost_because = event.because
            case YieldDisk():
                if self._lease is not None:
                    self._yields_to = event.to

    def record_heartbeat(self, heard: ReceivedHeartbeat) -> None:
        """Give way to a node with a lower number that keeps granting leases while this one owns the disk."""
        sender = heard.heartbeat.sender
        if self._lease is None or not heard.heartbeat.grants or sender > self._node:
            return
        first_ms = self._rivals_from_ms.setdefault(sender, heard.received_ms)
        # The acknowledgement proves that this is no delayed heartbeat of a former owner.
        if heard.acknowledged_ms is not None and heard.acknowledged_ms >= first_ms + RIVAL_MS:
            self._yields_to, self.has_rival = sender, True

    def released(self, now_ms: int) -> None:
        """This node has asked its log to let the disk go."""
        self._clear(now_ms)

    def _clear(self, now_ms: int) -> None:
        self._lease = self._yields_to = None
        self._quiet_from_ms = now_ms
        self._rivals_from_ms, self.has_rival = {}, False

    # --- what follows -----------------------------------------------------------------------------------------------

    @property
    def owns(self) -> bool:
        """Whether this node owns the disk, even if it is about to give it back."""
        return self._lease is not None

    @property
    def disk_lease_until_ms(self) -> int:
        """Until when this node acts by its own hold; -1: it has none."""
        return self._lease.until_ms if self._lease is not None else -1

    @property
    def yields_to(self) -> NodeId | None:
        """Who is to have the disk, as soon as nothing runs here any more."""
        return self._yields_to

    @property
    def grants_until_ms(self) -> int:
        """Until when heartbeats of this node grant leases; 0: they do not."""
        return self._lease.until_ms if self._lease is not None and self._yields_to is None else 0

    def until_ms(self, table: HeartbeatTable) -> int:
        """Until when this node may act if it hears nothing more; -1: it may not."""
        if self._yields_to is not None:
            return -1
        return self._lease.until_ms if self._lease is not None else table.granted_until_ms()

    def failure_quorum(self, left_over_ms: int | None = None) -> FailureQuorum:
        """Who judges a silence: the owner alone. ``left_over_ms``: see Jury."""
        if self._lease is None:
            return FailureQuorum(voters=frozenset(), over_ms=0)
        return FailureQuorum(
            voters=frozenset({self._node}),
            previous_owner=self._lease.previous_owner,
            over_ms=self._lease.previous_over_ms,
            left_over_ms=left_over_ms,
        )

    def suspects_at_ms(self, table: HeartbeatTable) -> int:
        """When this node begins to want the disk, if it hears no grant until then."""
        return max(self._quiet_from_ms, table.last_grant_ms) + self.suspect_ms

"""Quorum lease: the source of a node's right to run resources, also during a quorum change.

With a *majority* quorum, a node runs on leases from the voters. With a *quorum disk*, it runs on the owner's grants or
on its own disk lease. After a quorum change it takes a moment to get a lease from the new quorum, and no node should
lose its groups because of that (docs/decisions/change-of-quorum.md). A node that is active when it reads the change
continues as follows:

* **From a majority to a disk**: the majority's leases still count until the node gets its first grant or owns the disk.
  From then on only the disk counts. The node announces that (``settled_from_ms``) once the deadlines that its monitors
  got from a majority lease have passed. Until the log records the node as *settled*, the owner declares it down only if
  the former voters agree (:mod:`clussvc.quorum.membership.regroup`).
* **Away from a disk**: the node keeps the lease that it had, which is never extended (the *bridge*). For a standby that
  is its last grant. For the owner it is its disk lease plus one lease, the most that it could have granted.

A node that is not active at that moment starts with the new quorum alone.
"""

from __future__ import annotations

from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.settings import Timing
from clussvc.quorum.disk_ownership import DiskOwnership
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable


class QuorumLease:
    """The quorum lease of one node. Times are on the node's own clock."""

    def __init__(self, node: NodeId, quorum: Quorum, *, suspect_ms: int, drift_ppm: int, now_ms: int) -> None:
        """Start conservatively: a new process may have missed the last quorum change by a moment."""
        self._node = node
        self._by_majority = False
        """Whether majority leases still count beside the disk, because this node has had no grant yet."""
        self._bridge_until_ms = -1
        self.own_until_ms = -1
        """Expiry of the lease that the node gives itself under the fencing tie-breaker."""
        self.settled_from_ms = -1
        """From when the node may announce that it relies on the disk alone."""
        self._begin(quorum, suspect_ms, drift_ppm, now_ms, first=False)

    def _begin(self, quorum: Quorum, suspect_ms: int, drift_ppm: int, now_ms: int, *, first: bool) -> None:
        self.disk = DiskOwnership(self._node, suspect_ms, now_ms, first=first) if quorum.on_disk else None
        hold_ms = quorum.former_hold_ms
        self._left_over_ms = now_ms + hold_ms + 1 + hold_ms * drift_ppm // 1_000_000 if hold_ms else None

    # --- inputs -------------------------------------------------------------------------------------------------------

    def change(
        self,
        quorum: Quorum,
        table: HeartbeatTable,
        *,
        active: bool,
        former: Timing,
        suspect_ms: int,
        now_ms: int,
        first: bool,
    ) -> None:
        """Switch to a quorum with another replicated log.

        ``active`` is true if this node may be running resources, ``former`` is the timing it has used, and ``first``
        lets it seek the new disk without waiting for other nodes.
        """
        bridge_ms = -1
        if active and self.disk is not None:
            held_ms = min(self.disk.disk_lease_until_ms, now_ms + quorum.former_hold_ms)
            granted_ms = table.granted_until_ms()
            bridge_ms = max(self._bridge_until_ms, held_ms + former.lease_ms if self.disk.owns else granted_ms)
        self._by_majority = active and self.disk is None and quorum.on_disk
        self._bridge_until_ms = bridge_ms
        self.settled_from_ms = -1
        self._begin(quorum, suspect_ms, former.drift_ppm, now_ms, first=first)

    def try_settle(self, table: HeartbeatTable, timing: Timing, now_ms: int, *, active: bool) -> bool:
        """Stop counting majority leases if the disk now suffices. Return whether that happened in this call."""
        if not self._by_majority:
            return False
        assert self.disk is not None
        if active and not self.disk.owns and table.granted_until_ms() <= now_ms:
            return False
        self._by_majority = False
        # Monitor deadlines from a majority lease pass within one lease, and termination takes one budget more.
        self.settled_from_ms = now_ms + timing.silence_ms()
        return True

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def by_majority(self) -> bool:
        """Whether majority leases still count beside the quorum disk."""
        return self._by_majority

    @property
    def bridge_until_ms(self) -> int:
        """Expiry of the lease carried over from the previous quorum; -1 if there is none."""
        return self._bridge_until_ms

    def settled(self, now_ms: int) -> bool:
        """Return whether the node may announce that it relies on the current quorum alone."""
        return not self._by_majority and now_ms >= self.settled_from_ms

    def until_ms(self, table: HeartbeatTable, voters: frozenset[NodeId], now_ms: int) -> int:
        """Return until when the node may run resources without further heartbeats. Up to ``now_ms`` means no quorum."""
        if self.disk is None:
            until_ms = table.quorum_until_ms(voters, now_ms)
            if self.own_until_ms > until_ms:
                until_ms = self.own_until_ms
            return until_ms if until_ms > self._bridge_until_ms else self._bridge_until_ms
        if self.disk.yields_to is not None:
            return -1
        until_ms = max(self.disk.until_ms(table), self._bridge_until_ms)
        return max(until_ms, table.quorum_until_ms(voters, now_ms)) if self._by_majority else until_ms

    def failure_quorum(self, voters: frozenset[NodeId]) -> FailureQuorum:
        """Return the nodes that decide whether a silent node is down."""
        if self.disk is None:
            return FailureQuorum(voters=voters, left_over_ms=self._left_over_ms)
        return self.disk.failure_quorum(self._left_over_ms)

"""Grace period after a stall of the whole cluster, during which silent nodes are neither declared down nor fenced.

When the network or all machines have stalled, every node has been silent for longer than rule R3 requires. The nodes
return a few milliseconds apart, and the first two would declare the third down and restart its groups. A node that has
just regained its own lease therefore gives the others one more detection time. Waiting longer is always safe.
"""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.quorum.membership.heartbeat import HeartbeatTable


class StallGrace:
    """Tracks the gaps in this node's lease. Times are on its own clock."""

    def __init__(self) -> None:
        self._lease_until_ms = 0
        """The newest known expiry of the lease; 0 before the first lease."""
        self._expired_ms = 0
        """When the most recent gap began."""
        self._grace_until_ms = 0

    def observe(self, lease_until_ms: int, timing: Timing, now_ms: int) -> None:
        """Record the current expiry of the lease."""
        if lease_until_ms <= now_ms:
            return
        if 0 < self._lease_until_ms <= now_ms:
            self._expired_ms, self._grace_until_ms = self._lease_until_ms, now_ms + timing.down_after_ms()
        self._lease_until_ms = lease_until_ms

    def spared(self, nodes: Iterable[NodeId], table: HeartbeatTable, timing: Timing, now_ms: int) -> frozenset[NodeId]:
        """Return the nodes whose silence does not count yet.

        A node that fell silent well before the gap is not spared. Otherwise a coordinator whose lease keeps expiring
        would never declare it down.
        """
        if now_ms >= self._grace_until_ms:
            return frozenset()
        stall_ms = self._expired_ms - 2 * timing.lease_ms
        return frozenset(node for node in nodes if (table.quiet_from_ms(node) or 0) >= stall_ms)

"""Failback delay with exponential backoff (flap damping), based on each node's uptime and recent failures.

A node that has just rejoined may still have the fault that took it down, such as a full disk or reboots under load.
Failing back immediately would interrupt its groups again and again. A group therefore fails back once the node has been
up for FailbackDelay seconds. Each further failure multiplies the delay by four, up to about an hour. There is no delay
for a node that is up for the first time, as in a new cluster, or that was only paused.

Every node tracks this on its own clock from the replicated log. No clocks need to agree, and a new coordinator already
has the data. A node whose service has just started treats all other nodes as newly up.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.interruptions import Interruption, InterruptionKind
from clussvc.model.view import NodeUptime
from clussvc.quorum.membership.heartbeat import HeartbeatTable

WAIT_MS_MAX = 3_600_000
"""Upper bound of the backoff. A longer FailbackDelay still applies."""
STABLE_MS = 3_600_000
"""Uptime after which a node counts as stable, so that its next failure counts as the first again."""
SILENT_HEARTBEATS = 3
"""Number of missed heartbeats after which no group fails back to a node."""
SILENT_RETRY_MS = 1_000
"""Interval at which a failback to such a node is considered again."""


def failback_wait_ms(uptime: NodeUptime, delay_s: int) -> int:
    """Return how much longer a group with this FailbackDelay must wait before it fails back to the node."""
    if uptime.newcomer:
        return 0
    delay_ms = delay_s * 1_000
    wait_ms = delay_ms << 2 * min(max(0, uptime.losses - 1), 16)
    return max(0, min(wait_ms, max(delay_ms, WAIT_MS_MAX)) - uptime.up_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Record:
    """The last observed state of a node, and its number of recent failures."""

    incarnation: int
    since_ms: int
    """When this incarnation was first seen."""
    up: bool
    stopping: bool = False
    losses: int = 0
    interruptions: tuple[Interruption, ...] = ()

    def updated(self, node: Node, now_ms: int) -> _Record:
        """Return the record after observing this state of the node."""
        ended = self.up and not (node.up and node.incarnation == self.incarnation)
        losses = self._own_losses(node)
        if ended and not self.stopping:
            losses = 1 if now_ms - self.since_ms >= STABLE_MS else losses + 1
        same = self.up and not ended
        return _Record(
            incarnation=node.incarnation,
            since_ms=self.since_ms if same else now_ms,
            up=node.up,
            stopping=node.stopping,
            losses=losses,
            interruptions=node.interruptions,
        )

    def _own_losses(self, node: Node) -> int:
        """Return the count without a loss that all nodes turn out to have shared, or 0 if it has been cleared."""
        if not node.interruptions:
            return 0 if self.interruptions else self.losses
        last = node.interruptions[-1]
        is_shared_loss = last.shared and last.kind is not InterruptionKind.TOLERATED_PAUSE
        return max(0, self.losses - 1) if is_shared_loss and last not in self.interruptions else self.losses


class UptimeTracker:
    """Tracks the uptime and recent failures of all nodes."""

    def __init__(self) -> None:
        self._nodes: Mapping[NodeId, Node] = {}
        self._records: dict[NodeId, _Record] = {}

    def update(self, config: Config, now_ms: int) -> None:
        """Update the records from the configuration. ``now_ms`` is this node's own clock."""
        if config.nodes is self._nodes:
            return
        self._nodes = config.nodes
        self._records = {node.id: self._record(node, now_ms) for node in config.nodes.values()}

    def _record(self, node: Node, now_ms: int) -> _Record:
        unknown = _Record(incarnation=node.incarnation, since_ms=now_ms, up=False)
        return self._records.get(node.id, unknown).updated(node, now_ms)

    def uptimes(self, config: Config, now_ms: int, table: HeartbeatTable | None = None) -> dict[NodeId, NodeUptime]:
        """Return the uptime of the nodes that are up in ``config``, which may be a configuration not yet committed."""
        found = {}
        silent = table.unheard(SILENT_HEARTBEATS * config.timing.heartbeat_interval_ms, now_ms) if table else ()
        for node in config.nodes.values():
            if node.up:
                record = self._record(node, now_ms)
                found[node.id] = NodeUptime(
                    up_ms=now_ms - record.since_ms,
                    losses=record.losses,
                    newcomer=node.incarnation <= 1,
                    silent=node.id in silent,
                )
        return found

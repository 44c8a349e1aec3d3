"""FailoverDelay: how long a group waits for a silent owner before it is started on another node.

The wait begins when the owner is declared down for its silence. Every node measures it on its own clock, so a new
coordinator already knows how long a group has waited. There is no wait if the owner is known to have stopped.
:mod:`clussvc.quorum.recovery.waits` chooses the duration unless an administrator has.
"""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.config import Config
from clussvc.model.facts.groups.waits import AwaitsOwner
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group, failover_delay_ms
from clussvc.model.objects.nodes import Node
from clussvc.model.service_log.lines import format_duration
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.state.constraints.dependencies import named

READMISSION_MS = 2_000
"""How much longer a group waits for an owner that answers again. Its resume is then cheaper than any failover."""


def describe_delay(group: Group) -> str:
    """Return the group's FailoverDelay in effect, such as ``20 s``."""
    return format_duration(failover_delay_ms(group))


def describe_wait(config: Config, group: Group) -> str:
    """Return a clause that says for whom a released group waits, or an empty string if it has no delay to wait for."""
    if not remaining_delay_ms(config, group, {}):
        return ""
    return AwaitsOwner(node=config.node_name(group.owner), delay_ms=failover_delay_ms(group))


def remaining_delay_ms(config: Config, group: Group, down_ms: Mapping[NodeId, int]) -> int:
    """Return how much longer a released group waits for its owner. ``down_ms`` is how long each node has been down.

    A move that an administrator requests ends the wait. So does that of a provider that the group must follow.
    """
    owner = config.nodes.get(group.owner) if group.awaits_owner and group.owner is not None else None
    if owner is None or owner.up or owner.evicting or group.move is not None:
        return 0
    if any(provider.owned not in (None, owner.id) for provider in named(config, group.firm_local_dependencies)):
        return 0
    return max(0, failover_delay_ms(group) - down_ms.get(owner.id, 0))


class DownTimers:
    """Tracks for how long each node has been down, as far as this node has seen it."""

    def __init__(self) -> None:
        self._nodes: Mapping[NodeId, Node] = {}
        self._since: dict[NodeId, tuple[int, int]] = {}
        """The incarnation that ended, and when this node read that."""

    def update(self, config: Config, now_ms: int) -> None:
        """Start and stop the timers according to a new configuration."""
        if config.nodes is self._nodes:
            return
        self._nodes, before, self._since = config.nodes, self._since, {}
        for node in config.nodes.values():
            if not node.up:
                known = before.get(node.id)
                same = known is not None and known[0] == node.incarnation
                self._since[node.id] = known if known is not None and same else (node.incarnation, now_ms)

    def down_ms(self, config: Config, table: HeartbeatTable, observer: NodeId, now_ms: int) -> dict[NodeId, int]:
        """Return the elapsed time of each node that is down, less READMISSION_MS for one that is returning."""
        lease_ms = config.timing.lease_ms
        elapsed_ms = {}
        for node, (_, since_ms) in self._since.items():
            heartbeat = table.last(node) if table.unheard_ms(node, now_ms) <= lease_ms else None
            is_returning = heartbeat is not None and heartbeat.receives(observer, lease_ms)
            elapsed_ms[node] = max(0, now_ms - since_ms - (READMISSION_MS if is_returning else 0))
        return elapsed_ms

"""Who leads the log that this node takes part in, as the log itself says."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.membership.regroup import last_will_heard
from clussvc.model.config import Config
from clussvc.model.ids import NodeId


@dataclass(slots=True)
class LogLeader:
    """As of a node that has just begun, or has left its log: nobody is known."""

    node: NodeId | None = None
    here: bool = False
    """This node leads, so it is the coordinator."""
    members: frozenset[NodeId] = frozenset()
    """Who takes part in the log."""
    _forgotten: tuple[NodeId, int] | None = None
    """The leader that this node has called dead last, and its incarnation."""

    def newly_dead(self, config: Config, table: HeartbeatTable) -> NodeId | None:
        """The leader, once, if its last will was heard: it need not be waited for (docs/decisions/last-wills.md)."""
        leader = config.nodes.get(self.node) if self.node is not None else None
        if leader is None or self._forgotten == (leader.id, leader.incarnation) or not last_will_heard(table, leader):
            return None
        self._forgotten = leader.id, leader.incarnation
        return leader.id

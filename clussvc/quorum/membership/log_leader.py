"""The leader and members of this node's replicated log, as the log reports them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.regroup import last_will_received


@dataclass(slots=True)
class LogLeader:
    """The known leader. There is none after a start or after a switch to another log."""

    node: NodeId | None = None
    here: bool = False
    """Whether this node is the leader, and therefore the coordinator."""
    members: frozenset[NodeId] = frozenset()
    """The members of the replicated log."""
    slow_disks: Mapping[NodeId, int] = field(default_factory=dict)
    """The sync time in milliseconds of each node whose disk is slow."""
    _forgotten: tuple[NodeId, int] | None = None
    """The leader that was last reported dead, and its incarnation."""

    def newly_dead(self, config: Config, table: HeartbeatTable) -> NodeId | None:
        """Return the leader, once, if its last will has arrived, so that the log need not wait for it.

        See docs/decisions/membership.md.
        """
        leader = config.nodes.get(self.node) if self.node is not None else None
        if (
            leader is None
            or self._forgotten == (leader.id, leader.incarnation)
            or not last_will_received(table, leader)
        ):
            return None
        self._forgotten = leader.id, leader.incarnation
        return leader.id

"""What each node hosts or is about to host, as the placement rules need to know it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.stability import unstable_nodes
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import StartWait


@dataclass(slots=True)
class Hosting:
    """The anti-affinity classes and parallel instances on each node. The planner updates it while it builds a plan."""

    outlook: Outlook
    classes: dict[NodeId, dict[str, set[GroupId]]] = field(default_factory=dict)
    locations: dict[GroupId, NodeId] = field(default_factory=dict)
    idle: set[GroupId] = field(default_factory=set)
    """The groups with anti-affinity that are offline, or whose node for a start has not been confirmed yet."""
    instances: dict[GroupId, dict[GroupId, frozenset[NodeId]]] = field(default_factory=dict)
    """For each parallel group and instance, the instance's owner and move target. Targets of unowned instances are left
    out, because two such instances could keep each other off the same node forever.
    """
    unhealthy: Mapping[NodeId, str] = field(default_factory=dict)
    """Nodes that the configuration shows as up but that are unhealthy, each with the reason. They get no groups."""
    unstable: Mapping[NodeId, str] = field(default_factory=dict)
    """Nodes that keep pausing or losing their lease, each with the reason. They rank last."""

    @classmethod
    def of(cls, config: Config, unfit: Mapping[NodeId, str] | None = None) -> Hosting:
        """Build the table from each group's move target or, without one, its owner."""
        hosting = cls(outlook=Outlook(config), unhealthy=unfit or {}, unstable=unstable_nodes(config))
        for group in config.groups.values():
            if not group.anti_affinity and group.instance_of is None:
                continue
            target = group.move.to if group.move is not None and group.move.to is not None else group.owned
            if target is not None:
                hosting._enter(group, target)
            if group.wait is StartWait.ANY_NODE and group.move is None:
                hosting.idle.add(group.id)
            if group.owned is None:
                hosting._leave(group)
        return hosting

    def put(self, group: Group, node: NodeId) -> None:
        """Record that the group is, or will be, on the node."""
        self.outlook.put(group, node)
        self._enter(group, node)

    def _enter(self, group: Group, node: NodeId) -> None:
        self._forget(group)
        if group.instance_of is not None:
            locations = frozenset((node,)) if group.owned is None else frozenset((node, group.owned))
            self.instances.setdefault(group.instance_of, {})[group.id] = locations
        if not group.anti_affinity:
            return
        self.locations[group.id] = node
        if not group.persistent_state:
            self.idle.add(group.id)
        hosted = self.classes.setdefault(node, {})
        for name in group.anti_affinity_classes:
            hosted.setdefault(name, set()).add(group.id)

    def remove(self, group: Group) -> None:
        """Record that the group is on no node."""
        self.outlook.put(group, None)
        self._forget(group)

    def _forget(self, group: Group) -> None:
        self.idle.discard(group.id)
        self._leave(group)
        node = self.locations.pop(group.id, None)
        if node is None:
            return
        for name in group.anti_affinity_classes:
            self.classes[node][name].discard(group.id)

    def _leave(self, group: Group) -> None:
        if group.instance_of is not None:
            self.instances.get(group.instance_of, {}).pop(group.id, None)

    def occupied_by(self, group: Group, node: NodeId) -> GroupId | None:
        """Return another instance of the same parallel group that is on the node or is moving to it."""
        if group.instance_of is None:
            return None
        for other, locations in self.instances.get(group.instance_of, {}).items():
            if other != group.id and node in locations:
                return other
        return None

    def anti_affinity_conflicts(self, group: Group, node: NodeId) -> list[GroupId]:
        """Return the other groups on the node that share a soft anti-affinity class with this one."""
        hosted = self.classes.get(node, {})
        return sorted({other for name in group.anti_affinity_classes for other in hosted.get(name, ())} - {group.id})

    def anti_affinity_conflict(self, group: Group, node: NodeId, *, started_only: bool = False) -> GroupId | None:
        """Return one of those groups. ``started_only`` ignores the ones that are offline."""
        found = self.anti_affinity_conflicts(group, node) if group.anti_affinity else ()
        return next((each for each in found if not started_only or each not in self.idle), None)

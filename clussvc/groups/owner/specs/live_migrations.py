"""The live migrations that this node sends or receives, and the resources that have yet to learn of a change."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from clussvc.groups.live_migration import migrations
from clussvc.groups.owner.group_table import GroupTable
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import (
    LiveMigration,
)


class LiveMigrations:
    """Follows the migrations in the configuration. The receiving node does not own the group yet."""

    def __init__(self, table: GroupTable) -> None:
        self._table = table
        self.current: Mapping[ResourceId, LiveMigration] = {}
        self._unannounced: set[ResourceId] = set()
        self._searched_types: object = None
        """The resource types under which all groups were last searched for migrations."""

    @property
    def has_unannounced(self) -> bool:
        """Whether a monitor has yet to learn that a migration has started, changed or ended."""
        return bool(self._unannounced)

    def follow(self, before: Config | None, now: Config, touched: Iterable[GroupId]) -> None:
        """Notify the local resource when its live migration starts or ends, whether this node sends or receives it.

        A sending resource is also notified of every configuration change, because the receiver communicates with it
        through properties.
        """
        if before is not None and before.resources is now.resources and before.groups is now.groups:
            return
        former = self.current
        groups = self._table.by_group
        if now.types is self._searched_types:
            migrating = (now.resources[resource].group for resource in former if resource in now.resources)
            groups = {group: groups[group] for group in (*touched, *migrating) if group in groups}
        self.current = migrations(now, self._table.node, groups, former)
        self._searched_types = now.types
        self._unannounced |= {resource for resource, _ in former.items() ^ self.current.items()}
        self._unannounced |= {resource for resource, migration in self.current.items() if not migration.address}

    def take_unannounced(self, can_receive: Callable[[ResourceId], bool]) -> list[ResourceId]:
        """Return the resources to notify now. The others are kept for a later call."""
        resources = [resource for resource in sorted(self._unannounced) if can_receive(resource)]
        self._unannounced.difference_update(resources)
        return resources

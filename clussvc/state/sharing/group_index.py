"""An index from the values that groups declare to those groups, which follows the configuration without a scan."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.index import changed_keys
from clussvc.model.objects.resources import Resource

CACHED_MAX: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class _Table[V]:
    resources: Mapping[ResourceId, Resource] = field(default_factory=dict)
    types: object = None
    values: Mapping[GroupId, frozenset[V]] = field(default_factory=dict)
    groups: Mapping[V, frozenset[GroupId]] = field(default_factory=dict)


class GroupIndex[V]:
    """The cache only saves time and never affects a result. Thread-safe, because its tables are immutable."""

    def __init__(self, values_of: Callable[[Config, GroupId], frozenset[V]]) -> None:
        """``values_of`` may read only the types, and the :func:`settings_of` the group's resources."""
        self._values_of = values_of
        self._tables: tuple[_Table[V], ...] = ()

    def groups(self, config: Config) -> Mapping[V, frozenset[GroupId]]:
        """Return the groups that declare each value. The instances of parallel groups are left out."""
        usable = [table for table in self._tables if table.types is config.types]
        for table in usable:
            if table.resources is config.resources:
                return table.groups
        table = self._derived(usable[0] if usable else _Table(), config)
        self._tables = (table, *self._tables[: CACHED_MAX - 1])
        return table.groups

    def _derived(self, former: _Table[V], config: Config) -> _Table[V]:
        changed = reconfigured_groups(former.resources, config.resources)
        if not changed:
            return _Table(resources=config.resources, types=config.types, values=former.values, groups=former.groups)
        values = dict(former.values)
        touched: dict[V, set[GroupId]] = {}
        for group in changed:
            old = values.pop(group, frozenset())
            new = self._values_of(config, group)
            if new:
                values[group] = new
            for value in old ^ new:
                if value not in touched:
                    touched[value] = set(former.groups.get(value, ()))
                touched[value] ^= {group}
        groups = dict(former.groups)
        for value, members in touched.items():
            groups[value] = frozenset(members)
            if not members:
                del groups[value]
        return _Table(resources=config.resources, types=config.types, values=values, groups=groups)


def reconfigured_groups(before: Mapping[ResourceId, Resource], after: Mapping[ResourceId, Resource]) -> set[GroupId]:
    """Return the groups in which the settings of a resource differ, apart from instances."""
    groups: set[GroupId] = set()
    for key in changed_keys(before, after) if before else after:
        old = before.get(key)
        new = after.get(key)
        if old is None or new is None or settings_of(old) != settings_of(new):
            groups.update(_declaring_groups((old, new)))
    return groups


def _declaring_groups(resources: Iterable[Resource | None]) -> Iterable[GroupId]:
    return (resource.group for resource in resources if resource is not None and resource.instance_of is None)


def settings_of(resource: Resource) -> tuple[object, ...]:
    """Return the fields that decide what a resource uses, and on which nodes."""
    return (
        resource.private,
        resource.depends_on,
        resource.group,
        resource.type,
        resource.enabled,
        resource.possible_owners,
    )

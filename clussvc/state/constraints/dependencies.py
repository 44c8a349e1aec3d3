"""The dependency graph of groups. A *dependent* names its *providers* in four common properties.

The instances of a parallel group inherit its dependencies, and each of them can satisfy a dependency on it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import Group

CHAIN_LENGTH_MAX: Final = 50
"""The maximum number of groups in a chain of dependencies. It bounds every recursion over the graph."""


class Kind(NamedTuple):
    """A kind of dependency, with the property and the field of a group that list its providers."""

    property_name: str
    field: str
    firm: bool
    local: bool

    @property
    def description(self) -> str:
        """The kind as users read it, such as ``firm, same node``."""
        return f"{'firm' if self.firm else 'soft'}, {'same node' if self.local else 'any node'}"


KINDS: Final = (
    Kind("FirmDependencies", "firm_dependencies", firm=True, local=False),
    Kind("FirmLocalDependencies", "firm_local_dependencies", firm=True, local=True),
    Kind("SoftDependencies", "soft_dependencies", firm=False, local=False),
    Kind("SoftLocalDependencies", "soft_local_dependencies", firm=False, local=True),
)
FOLLOWS: Final = "FailoverFollows"
REFERENCE_PROPERTIES: Final = (*(each.property_name for each in KINDS), FOLLOWS)
"""The properties of a group that name other groups."""


def named(config: Config, names: Iterable[str]) -> list[Group]:
    """Return the groups with these names."""
    return [found for name in names if (found := config.group_named(name)) is not None]


def providers(config: Config, group: Group) -> list[tuple[Group, Kind]]:
    """Return the group's direct providers."""
    return [(each, kind) for kind in KINDS for each in named(config, getattr(group, kind.field))]


def firm_providers(config: Config, group: Group) -> list[Group]:
    """Return the direct providers without which the group cannot run."""
    return named(config, group.firm_dependencies + group.firm_local_dependencies)


def dependents(config: Config, group: Group) -> list[tuple[Group, Kind]]:
    """Return the direct dependents of a group, or of an instance's parallel group, including their instances."""
    name = config.groups.get(group.instance_of or group.id, group).name
    found = (config.groups[each] for each in index_of(config.groups).dependents.get(name, ()))
    return [(each, kind) for each in found for kind in KINDS if name in getattr(each, kind.field)]


def colocated_dependents(config: Config, group: Group) -> list[Group]:
    """Return the failover groups that must run on the node of this one, directly or indirectly."""

    def direct(provider: Group) -> Iterable[Group]:
        bound = (each for each, kind in dependents(config, provider) if kind.firm and kind.local)
        return (each for each in bound if not each.parallel and each.instance_of is None)

    return closure(group, direct) if group.name in index_of(config.groups).dependents else []


def all_firm_providers(config: Config, group: Group) -> list[Group]:
    """Return the direct and indirect providers without which the group cannot run, nearest first."""
    return closure(group, lambda each: firm_providers(config, each))


def closure(start: Group, neighbours: Callable[[Group], Iterable[Group]]) -> list[Group]:
    """Return the groups that can be reached from ``start``, nearest first and without ``start``."""
    found, seen = [start], {start.id}
    for group in found:
        more = {each.id: each for each in neighbours(group) if each.id not in seen}
        seen.update(more)
        found.extend(more.values())
    return found[1:]


def instances_or_self(config: Config, group: Group) -> list[Group]:
    """Return the instances of a parallel group, or else the group itself."""
    return config.instances_of(group.id) if group.parallel else [group]


def is_wanted(config: Config, group: Group) -> bool:
    """Return whether any resource of the group should be online."""
    return any(each.persistent_state for each in config.resources_of(group.id))


class Precedence:
    """The order in which groups are placed: by falling priority, and firm providers before their dependents."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._has_dependencies = bool(index_of(config.groups).dependents)
        self._priorities: dict[GroupId, int] = {}
        self._depths: dict[GroupId, int] = {}

    def key(self, group: Group) -> tuple[int, int]:
        """Return the sort key of a group."""
        return -self.priority(group), self._depth(group)

    def priority(self, group: Group) -> int:
        """Return the highest Priority of the group and its firm dependents, which displacing it would stop too."""
        if not self._has_dependencies:
            return group.priority
        if group.id not in self._priorities:
            highest = group.priority
            for each, kind in dependents(self._config, group):
                if kind.firm and self.priority(each) > highest and is_wanted(self._config, each):
                    highest = self.priority(each)
            self._priorities[group.id] = highest
        return self._priorities[group.id]

    def _depth(self, group: Group) -> int:
        if not self._has_dependencies or not (names := group.provider_names):
            return 0
        if group.id not in self._depths:
            self._depths[group.id] = 1 + max(map(self._depth, named(self._config, names)), default=0)
        return self._depths[group.id]

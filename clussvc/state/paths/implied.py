"""Implied dependencies: the start order and stop order that follow from the paths in a group (volume mount points).

1. A resource needs the disk that holds one of its paths. That includes the mount point of another disk.
2. A resource that uses a disk or a directory also waits for the disks that are mounted inside it.
3. A share also waits for the disks that may have the state of its server (:mod:`.server_state`).

They are derived and never stored, so they apply at every functional level, and ``apply`` must not use them. One that
would close a cycle yields to the configured dependencies. See docs/decisions/disks.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.state.paths.known_paths import NamedPath, is_inside, mount_of, named_paths
from clussvc.state.paths.server_state import StateFolders, find_state_folders
from clussvc.state.resources.dependency import graph_of, is_optional, providers_closure

CACHED_GROUPS_MAX: Final = 4_096


@dataclass(frozen=True, slots=True, kw_only=True)
class ImpliedDependency:
    """The dependency of a resource on a disk of its group."""

    resource: ResourceId
    disk: ResourceId
    because: str
    is_required: bool
    """A path of the resource is on the disk (rule 1). Otherwise it may run while the disk is set to offline."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PathOrder:
    """The implied dependencies of one group."""

    by_resource: Mapping[ResourceId, Sequence[ImpliedDependency]] = field(default_factory=dict)
    overruled: Sequence[ImpliedDependency] = ()
    """The required ones that would close a cycle."""
    state_folders: Mapping[ResourceId, StateFolders] = field(default_factory=dict)
    """For each file server or share that runs a server: where its state may be."""


_NO_ORDER: Final = PathOrder()
_by_settings: Final[dict[GroupId, tuple[list[object], PathOrder]]] = {}
"""Each group's latest order with its inputs. Most changes of a configuration are only changes of state."""
_latest: tuple[Config | None, dict[GroupId, PathOrder]] = (None, {})
"""The orders in the latest configuration, for listings that query every resource."""


def path_order(config: Config, group: GroupId) -> PathOrder:
    """Return the implied dependencies of a group, whatever the states of its resources."""
    global _latest
    cached_config, orders = _latest
    if cached_config is not config:
        orders = {}
        _latest = (config, orders)
    if group not in orders:
        orders[group] = _current_order(config, group)
    return orders[group]


def implied_dependencies(config: Config, resource: Resource) -> list[ImpliedDependency]:
    """Return the implied dependencies of a resource that are in effect."""
    candidates = path_order(config, resource.group).by_resource.get(resource.id, ())
    return [implied for implied in candidates if is_in_effect(config, implied)]


def is_in_effect(config: Config, implied: ImpliedDependency) -> bool:
    """Return False for a disk that is not required, and is disabled or was left offline beside the resource."""
    disk = config.resources[implied.disk]
    if implied.is_required or disk.persistent_state:
        return True
    return disk.enabled and not config.resources[implied.resource].persistent_state


def with_implied(config: Config, resource: Resource) -> Resource:
    """Return the resource with its implied dependencies after the configured ones. The result must not be stored."""
    disks = [
        implied.disk for implied in implied_dependencies(config, resource) if implied.disk not in resource.depends_on
    ]
    return replace(resource, depends_on=(*resource.depends_on, *disks)) if disks else resource


def members_with_implied(config: Config, group: GroupId) -> list[Resource]:
    """Return the resources of a group, each with its implied dependencies."""
    members = list(config.resources_of(group))
    if not path_order(config, group).by_resource:
        return members
    return [with_implied(config, member) for member in members]


def implied_reasons(config: Config, resource: Resource) -> dict[str, str]:
    """Return the reason of each implied dependency by the name of its disk."""
    return {config.resources[implied.disk].name: implied.because for implied in implied_dependencies(config, resource)}


def implied_mounts(config: Config, resource: Resource) -> tuple[str, ...]:
    """Return the mount points of the disks that hold a path of the resource, but are no configured dependencies."""
    disks = [
        config.resources[implied.disk] for implied in implied_dependencies(config, resource) if implied.is_required
    ]
    return tuple(mount.path for mount in mounts_among(config, disks).values())


def state_folders(config: Config, resource: Resource) -> StateFolders:
    """Return the directories that may have the state of the resource's server. The first is the default."""
    return path_order(config, resource.group).state_folders.get(resource.id, ())


def mounts_among(config: Config, resources: Sequence[Resource]) -> dict[ResourceId, NamedPath]:
    """Return the mount points of those resources that have one."""
    mounts = {resource.id: mount_of(config, resource) for resource in resources}
    return {key: mount for key, mount in mounts.items() if mount is not None}


def holders_of(resource: Resource, named: NamedPath, mounts: Mapping[ResourceId, NamedPath]) -> list[ResourceId]:
    """Return the innermost disk that holds a path of the resource, or several if they have the same mount point."""
    is_mount_point = mounts.get(resource.id) == named
    points = {
        key: mount.path
        for key, mount in mounts.items()
        if key != resource.id
        if is_inside(named.path, mount.path) or (named.path == mount.path and not is_mount_point)
    }
    innermost = max(points.values(), key=len, default="")
    return [key for key, point in points.items() if point == innermost]


def _current_order(config: Config, group: GroupId) -> PathOrder:
    members = list(config.resources_of(group))
    if len(members) < 2:
        return _NO_ORDER
    settings: list[object] = [config.types, *map(_settings, members)]
    cached = _by_settings.get(group)
    if cached is not None and cached[0] == settings:
        return cached[1]
    order = _derive(config, members)
    if len(_by_settings) >= CACHED_GROUPS_MAX:
        _by_settings.clear()
    _by_settings[group] = (settings, order)
    return order


def _settings(resource: Resource) -> tuple[object, ...]:
    values = (resource.private, resource.pinned, resource.reload_failure)
    return resource.id, resource.type, resource.depends_on, resource.alternatives, values


def _derive(config: Config, members: Sequence[Resource]) -> PathOrder:
    mounts = mounts_among(config, members)
    if not mounts:
        return _NO_ORDER
    configured = graph_of(members)
    graph = dict(configured)
    by_resource: dict[ResourceId, list[ImpliedDependency]] = {}
    overruled = []
    folders = find_state_folders(config, members, mounts)
    for implied in (*_candidates(config, members, mounts), *_state_disks(folders, mounts)):
        if implied.disk in graph[implied.resource] or implied.disk in providers_closure(configured, [implied.resource]):
            continue
        if implied.resource not in providers_closure(graph, [implied.disk]):
            graph[implied.resource] += (implied.disk,)
            by_resource.setdefault(implied.resource, []).append(implied)
        elif implied.is_required and implied not in overruled:
            overruled.append(implied)
    return PathOrder(by_resource=by_resource, overruled=overruled, state_folders=folders)


def _state_disks(
    folders: Mapping[ResourceId, StateFolders], mounts: Mapping[ResourceId, NamedPath]
) -> Iterator[ImpliedDependency]:
    """Yield what rule 3 asks for. It adds nothing once all shares of a server name the same directory."""
    disks = {mount.path: key for key, mount in mounts.items()}
    for share, candidates in folders.items():
        for folder in candidates:
            if folder.is_named and folder.disk:
                because = f"the state of its server may be in {folder.path}"
                yield ImpliedDependency(resource=share, disk=disks[folder.disk], because=because, is_required=False)


def _candidates(
    config: Config, members: Sequence[Resource], mounts: Mapping[ResourceId, NamedPath]
) -> Iterator[ImpliedDependency]:
    """Yield what rules 1 and 2 ask for, in the order of precedence in a cycle: disks first, and rule 2 last."""
    disks = [member for member in members if member.id in mounts]
    users = [member for member in members if member.id not in mounts]
    directories: dict[ResourceId, list[str]] = {member.id: [] for member in members}
    for member in (*disks, *users):
        for named in named_paths(config, member):
            directories[member.id].append(named.path)
            holders = holders_of(member, named, mounts)
            for disk in holders:
                directories[member.id].append(mounts[disk].path)
                because = f"its {named.property} names a path in {mounts[disk].path}"
                yield ImpliedDependency(resource=member.id, disk=disk, because=because, is_required=len(holders) == 1)
    # The walk ends at a disk, so the user of one inner disk does not wait for that disk's neighbours.
    above_disks = {user.id: [key for key in user.depends_on if not is_optional(user, key)] for user in users}
    for user in users:
        used = [mounts[key].path for key in providers_closure(above_disks, [user.id]) if key in mounts]
        for disk, mount in mounts.items():
            if any(is_inside(mount.path, directory) for directory in (*used, *directories[user.id])):
                because = f"{mount.path} is inside a disk or directory that it uses"
                yield ImpliedDependency(resource=user.id, disk=disk, because=because, is_required=False)

"""Where the state of a file server may be, such as its passwords.

A relative StateFolder starts at each resource's own disk, so the shares of one server may name several directories.
Only the disks can tell which one is in use. The monitor chooses it, and stores it in the shares that named another.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import StateFolderSpec
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.resource_type import stands_for
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.state.paths.known_paths import NamedPath, is_inside
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import is_disk, type_of

STATE_FOLDER: Final = "StateFolder"

type StateFolders = tuple[StateFolderSpec, ...]


def find_state_folders(
    config: Config, members: Sequence[Resource], mounts: Mapping[ResourceId, NamedPath]
) -> dict[ResourceId, StateFolders]:
    """Return the directories that may have the state of each file server or share in a group.

    The resources of one server get the same ones: first those that they name, then those of the same names on the
    group's other disks, unless another server uses them.
    """
    points = {key: mount.path for key, mount in mounts.items() if is_disk(config, config.resources[key])}
    servers = _servers(config, members, points)
    used = {folder.path for server in servers for folder in server.values() if folder is not None}
    by_resource: dict[ResourceId, StateFolders] = {}
    for server in servers:
        named: dict[str, StateFolderSpec] = {}
        for folder in sorted(filter(None, server.values()), key=lambda folder: not folder.is_explicit):
            named.setdefault(folder.path, folder)
        names = dict.fromkeys(posixpath.basename(path) for path in named)
        beside = [StateFolderSpec(path=f"{point}/{name}", disk=point) for point in points.values() for name in names]
        unused = [replace(folder, is_named=False) for folder in beside if folder.path not in used]
        by_resource |= dict.fromkeys(server, (*named.values(), *unused))
    return by_resource


def _servers(
    config: Config, members: Sequence[Resource], points: Mapping[ResourceId, str]
) -> list[dict[ResourceId, StateFolderSpec | None]]:
    """Return the resources of each server with the directories that they name. A server has one type and address."""
    ports = {member.id: port for member in members if (port := _port(config, member))}
    if not ports:
        return []
    graph = graph_of(members)
    addresses = {member.id for member in members if stands_for(type_of(config, member), ADDRESS_KIND)}
    servers: dict[tuple[str, frozenset[ResourceId]], dict[ResourceId, StateFolderSpec | None]] = {}
    for key, port in ports.items():
        resource = config.resources[key]
        providers = providers_closure(graph, resource.depends_on)
        if any(ports.get(provider) == port for provider in providers):
            continue  # That provider runs its server.
        nearest = next((points[provider] for provider in providers if provider in points), "")
        at = frozenset(addresses.intersection(providers) or (key,))
        servers.setdefault((resource.type, at), {})[key] = _named_by(config, resource, nearest, points)
    return [*servers.values()]


def _port(config: Config, resource: Resource) -> int:
    """Return the port of a built-in type that has a StateFolder; 0 for other types."""
    info = type_of(config, resource)
    return info.fixed_port if info.fixed_port and not info.package and info.property_named(STATE_FOLDER) else 0


def _named_by(
    config: Config, resource: Resource, nearest: str, points: Mapping[ResourceId, str]
) -> StateFolderSpec | None:
    """Resolve StateFolder against the nearest disk, or else against the disk that holds Path."""
    declared = type_of(config, resource).property_named(STATE_FOLDER)
    assert declared is not None
    values = resource.effective_private
    written = str(values.get(STATE_FOLDER) or declared.default)
    base = nearest or _holder(str(values.get("Path", "")), points)
    if not base and not written.startswith("/"):
        return None
    path = normal_path(posixpath.join(base, written))
    return StateFolderSpec(path=path, disk=_holder(path, points), is_explicit=written != declared.default)


def _holder(path: str, points: Mapping[ResourceId, str]) -> str:
    """Return the innermost mount point that holds an absolute path, or an empty string."""
    if not path.startswith("/"):
        return ""
    inside = f"{normal_path(path)}/"
    return max((point for point in points.values() if is_inside(inside, point)), key=len, default="")

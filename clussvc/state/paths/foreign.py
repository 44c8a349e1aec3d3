"""Paths on the disk of another group. No start order protects them, so they count as ``RequiredMounts``."""

from __future__ import annotations

from collections.abc import Mapping, Set

from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.index import index_of
from clussvc.model.objects.resources import Resource
from clussvc.state.paths.implied import holders_of, mounts_among
from clussvc.state.paths.known_paths import NamedPath, named_paths
from clussvc.state.resources.known_types import is_disk

_latest: tuple[object, Mapping[ResourceId, NamedPath], Set[str]] = (None, {}, frozenset())
"""The mount points in the latest table of resources. Thousands of resources may start in a row."""


def foreign_mounts(config: Config, resource: Resource) -> set[str]:
    """Return the mount points of other groups' disks that hold a path of the resource."""
    mounts = all_mounts(config)
    points = set()
    for named in named_paths(config, resource) if mounts else ():
        disks = holders_of(resource, named, mounts)
        if disks and all(config.resources[disk].group != resource.group for disk in disks):
            points.add(mounts[disks[0]].path)
    own = mounts.get(resource.id)
    return points - {own.path} if own else points


def all_mounts(config: Config) -> Mapping[ResourceId, NamedPath]:
    """Return the mount points of all resources that have one."""
    return _mounts_and_points(config)[0]


def all_mount_points(config: Config) -> Set[str]:
    """Return the paths of :func:`all_mounts`."""
    return _mounts_and_points(config)[1]


def _mounts_and_points(config: Config) -> tuple[Mapping[ResourceId, NamedPath], Set[str]]:
    global _latest
    resources, mounts, points = _latest
    if resources is not config.resources:
        examples = index_of(config.resources).types
        disk_types = {name for name, example in examples.items() if is_disk(config, config.resources[example])}
        candidates = [
            other
            for other in config.resources.values()
            if other.type in disk_types or "Agent" in other.private or "ServiceName" in other.private
        ]
        mounts = mounts_among(config, candidates)
        points = {mount.path for mount in mounts.values()}
        _latest = (config.resources, mounts, points)
    return mounts, points

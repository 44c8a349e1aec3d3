"""Validation of mount points: the order that paths imply, and the paths that no order can protect."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from clussvc.diagnostics.snapshot import about_resource
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Level, Problem
from clussvc.model.suggestions import advice
from clussvc.state.constraints.dependencies import closure, named
from clussvc.state.paths.implied import holders_of, is_in_effect, mounts_among, path_order
from clussvc.state.paths.known_paths import NamedPath, named_paths


def mount_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """Yield the findings that concern these groups, or all groups."""
    resources = [resource for resource in config.resources.values() if resource.instance_of is None]
    mounts = mounts_among(config, resources)
    if not mounts:
        return
    for resource in resources:
        if not groups or resource.group in groups:
            yield from _order_findings(config, resource)
            yield from _foreign_disks(config, resource, mounts)
        elif resource.id in mounts:
            relevant = {key: mounts[key] for key in mounts if config.resources[key].group in (*groups, resource.group)}
            yield from _foreign_disks(config, resource, relevant)


def _order_findings(config: Config, resource: Resource) -> Iterator[Problem]:
    order = path_order(config, resource.group)
    subject = about_resource(config, resource, "configuration")
    for implied in order.by_resource.get(resource.id, ()):
        disk = config.resources[implied.disk]
        if resource.persistent_state and not disk.persistent_state and (disk.enabled or implied.is_required):
            risk = "needs" if implied.is_required else "could write below the mount point of"
            summary = f"{resource.name} {risk} {disk.name}, which is set to offline"
            remedy = advice("To start the disk:", "resource start", resource=disk.name)
            if not disk.enabled:
                remedy = advice("To enable the disk:", "resource enable", resource=disk.name)
            yield subject.warning("path-disk-offline", summary, remedy, cause=implied.because)
        elif is_in_effect(config, implied):
            summary = f"{resource.name} starts after {disk.name} and stops before it, because {implied.because}."
            yield subject.result(Level.PASS, "path-order", summary, "")
    for implied in order.overruled:
        if implied.resource == resource.id:
            disk = config.resources[implied.disk]
            summary = f"{resource.name} starts before {disk.name} is mounted, although {implied.because}"
            remedy = f"If it uses that path, remove the dependencies that lead from {disk.name} to {resource.name}."
            yield subject.warning("path-order-reversed", summary, remedy)


def _foreign_disks(config: Config, resource: Resource, mounts: Mapping[ResourceId, NamedPath]) -> Iterator[Problem]:
    """Yield the paths of a resource that are on the disk of a group which may run elsewhere."""
    reported = set()
    for path in named_paths(config, resource):
        disks = [config.resources[key] for key in holders_of(resource, path, mounts)]
        if not disks or disks[0].id in reported or any(_is_present(config, resource, disk) for disk in disks):
            continue
        disk = disks[0]
        reported.add(disk.id)
        summary = f"The {path.property} of {resource.name} names a path on {disk.name}"
        cause = (
            f"that disk is in group {config.groups[disk.group].name}, and {resource.name} runs only where it is mounted"
        )
        remedy = f"Put both resources into one group, or choose a path outside {mounts[disk.id].path}."
        subject = about_resource(config, resource, "configuration")
        yield subject.warning("path-in-other-group", summary, remedy, cause=cause)


def _is_present(config: Config, resource: Resource, disk: Resource) -> bool:
    """Return whether the disk's group runs wherever the resource does."""
    group = config.groups[resource.group]
    local = closure(group, lambda dependent: named(config, dependent.firm_local_dependencies))
    return any(home.id == disk.group for home in (group, *local))

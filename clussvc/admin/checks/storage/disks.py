"""Checks that a disk has one user: a resource or the quorum. Each node compares the names as it resolves them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.claims import declared_claims
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.claims import ClaimKind, normal_path, parse_claim
from clussvc.model.resources.resource_type import claimed
from clussvc.model.security.secrets import masked_text
from clussvc.model.win32 import Win32
from clussvc.state.resources.known_types import is_disk, type_of

OVERLAPS_TOPIC: Final = "disk-overlaps"


@dataclass(frozen=True, slots=True)
class DiskUse:
    """A disk under one of its names, which may be the UUID of its file system."""

    disk: str
    resource: Resource | None = None
    """None for the quorum disk."""
    node: str = ""
    """The only node on which the name has this meaning, for a claim of the form ``NODE=DISK``."""


def disk_uses(access: ClusterAccess, config: Config, resources: Iterable[Resource]) -> list[DiskUse]:
    """Return the disks that these resources claim, even if they are incomplete. Raises ClusterError."""
    originals = [resource for resource in resources if resource.instance_of is None]
    computed = declared_claims(access, config, originals)
    uses = []
    for resource in originals:
        info = type_of(config, resource)
        names = [
            claim.value
            for claim in map(parse_claim, computed.get(resource.id, ()))
            if claim and claim.kind is ClaimKind.DISK
        ]
        for values in (resource.private, resource.effective_private):
            names += [text for claim, text in claimed(info, values) if claim.kind == ClaimKind.DISK]
        for name in dict.fromkeys(names):
            prefix, _, disk = name.partition("=")
            node = config.node_named(prefix) if disk else None
            uses.append(DiskUse(disk, resource, node.name) if node else DiskUse(name, resource))
    return uses


def reserved_for_resources(access: ClusterAccess, config: Config, location: str) -> dict[str, str] | Report:
    """Return the resource for each name of a disk, or the refusal if ``location`` is one of them on some node.

    Raises ClusterError.
    """
    uses = disk_uses(access, config, config.resources.values())
    users = [use.resource for _, use in _overlaps(access, config, [DiskUse(location)], uses)]
    users += _mounted_over(config, location)
    for user in filter(None, users):
        return Report.of(
            "disk-in-use",
            Win32.IPADDR_IN_USE,
            "{location} belongs to resource {resource!r}, whose data a quorum disk would erase. Choose another disk,"
            " or delete that resource first.{unchanged}",
            location=masked_text(location),
            resource=user.name,
        )
    here = config.node_name(access.node_id())
    return {use.disk: use.resource.name for use in uses if use.resource and use.node in ("", here)}


def second_user_refusal(access: ClusterAccess, before: Config, after: Config, *, restoring: bool) -> Report | None:
    """Refuse a change that gives a resource the quorum disk or, unless it is a restore, another resource's disk."""
    changed = [
        resource
        for resource in after.resources.values()
        if resource.id not in before.resources or resource.private != before.resources[resource.id].private
    ]
    try:
        added = added_disks(access, before, after, changed)
        others = disk_uses(access, after, after.resources.values()) if added and not restoring else []
    except ClusterError:
        return None  # The check of all claims has already reported that.
    others += [DiskUse(after.quorum.device)] if after.quorum.on_disk else []
    for new, other in _overlaps(access, after, added, others):
        assert new.resource is not None
        return Report.of(
            "disk-in-use",
            Win32.IPADDR_IN_USE,
            "The disk {disk} of resource {resource!r} is also {user}, as {other}. Choose another disk.{unchanged}",
            disk=new.disk,
            resource=new.resource.name,
            user=f"the disk of resource {other.resource.name!r}" if other.resource else "the quorum disk",
            other=masked_text(other.disk),
        )
    return None


def added_disks(access: ClusterAccess, before: Config, after: Config, changed: list[Resource]) -> list[DiskUse]:
    """Return the disks that these resources claim only after a change. Raises ClusterError."""
    uses = disk_uses(access, after, changed) if changed else []
    former = {use.resource.id: before.resources.get(use.resource.id) for use in uses if use.resource}
    known = disk_uses(access, before, filter(None, former.values())) if uses else []
    keys = {(use.resource.id, use.disk, use.node) for use in known if use.resource}
    return [use for use in uses if use.resource and (use.resource.id, use.disk, use.node) not in keys]


def _overlaps(
    access: ClusterAccess, config: Config, new: list[DiskUse], others: list[DiskUse]
) -> Iterator[tuple[DiskUse, DiskUse]]:
    """Yield the pairs that name the same storage. On a node that does not answer, only equal paths are found."""
    pairs = [(use, other) for use in new for other in others if _may_conflict(use, other)]
    yield from ((use, other) for use, other in pairs if use.disk.startswith("/") and _is_same_path(use, other))
    question = {
        "topic": OVERLAPS_TOPIC,
        "disks": sorted({use.disk for use, _ in pairs}),
        "others": sorted({other.disk for _, other in pairs}),
    }
    replies: Mapping[str, Mapping[str, Mapping[str, list[str]]]] = {}
    with contextlib.suppress(ClusterError):  # A preview without the role administrator may not ask the nodes.
        replies = access.inquire(question, [node.name for node in config.nodes.values()]) if pairs else {}
    for node, reply in replies.items():
        for use, other in pairs:
            if {use.node, other.node} <= {"", node} and other.disk in reply.get("overlaps", {}).get(use.disk, ()):
                yield use, other


def _may_conflict(use: DiskUse, other: DiskUse) -> bool:
    if use.node and other.node and use.node != other.node:
        return False
    if use.resource is None or other.resource is None:
        return True
    # Equal claims of two resources are judged with all other claims, which knows about relative paths and owners.
    return use.resource.id != other.resource.id and (use.disk, use.node) != (other.disk, other.node)


def _is_same_path(use: DiskUse, other: DiskUse) -> bool:
    return other.disk.startswith("/") and normal_path(use.disk) == normal_path(other.disk)


def _mounted_over(config: Config, location: str) -> Iterator[Resource]:
    """Yield the disk resources in whose file system the path is."""
    for resource in config.resources.values() if location.startswith("/") else ():
        point = str(resource.private.get("MountPoint", "")) if is_disk(config, resource) else ""
        if point and normal_path(location).startswith(f"{normal_path(point)}/"):
            yield resource

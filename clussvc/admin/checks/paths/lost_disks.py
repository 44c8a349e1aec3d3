"""Refusal to delete a disk that still holds a path of another resource, as if that dependency had been typed."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.paths.implied import holders_of, mounts_among
from clussvc.state.paths.known_paths import named_paths


def lost_disk_refusal(before: Config, after: Config) -> Report | None:
    """Refuse a change that deletes a disk and keeps a resource of its group which names a path on it.

    The result counts, so one batch may delete both in any order, or replace the disk by one with the same mount point.
    """
    gone = [key for key in changed_keys(before.resources, after.resources) if key not in after.resources]
    deleted = mounts_among(before, [before.resources[key] for key in gone])
    for group in sorted({before.resources[key].group for key in deleted} & after.groups.keys()):
        members = list(after.resources_of(group))
        lost = {key: mount for key, mount in deleted.items() if before.resources[key].group == group}
        mounts = lost | mounts_among(after, members)
        for member in members:
            for named in named_paths(after, member):
                holders = holders_of(member, named, mounts)
                if holders and lost.keys() >= set(holders):
                    return Report.of(
                        "dependents-exist",
                        Win32.DEPENDENT_RESOURCE_EXISTS,
                        "{dependents} depends on {resource!r}, because its {property} names a path in {mount_point}; "
                        "change that path first, or delete what depends on it.",
                        dependents=repr(member.name),
                        resource=before.resources[holders[0]].name,
                        property=named.property,
                        mount_point=lost[holders[0]].path,
                    )
    return None

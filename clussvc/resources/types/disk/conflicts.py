"""Conflicts between disks: a common mount point, or a common volume group."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from clussvc.model.resources.traits import DISK_KIND
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import ResourceView

_DEVICE_DIRECTORIES: Final = frozenset({"block", "cciss", "disk", "etherd", "loop", "mapper", "md", "mpath", "shm"})
"""Directories in /dev that are not volume groups."""
_MAPPED_VOLUME: Final = re.compile(r"/dev/(?:mapper/|disk/by-id/dm-name-)((?:[^/-]|--)+)-(?:[^/-]|--)+")
"""VG-LV, in which the hyphens of both names are doubled."""


def mount_point_conflicts(disk: ResourceView) -> Iterator[Verdict]:
    """Find a mount point shared with another disk. That works only while no node has both disks online."""
    point = _mount_point(disk)
    for other in disk.cluster.resources(DISK_KIND) if point else ():
        if other != disk and _mount_point(other) == point and set(disk.possible_owners) & set(other.possible_owners):
            reason = f"disk {other.name!r} has the mount point {point} too, so no node can run both; choose another one"
            verdict = Verdict.refusal if disk.wanted and other.wanted else Verdict.doubt
            yield verdict("MountPoint", reason)


def volume_group_conflicts(disk: ResourceView) -> Iterator[Verdict]:
    """Find a volume of the same volume group in another group. The start of one takes the disks away from the other."""
    path = disk.text("Disk")
    for other in disk.cluster.resources(disk.type) if path else ():
        paths = (path, other.text("Disk"))
        name = _common_volume_group(*paths)
        if name and other.group != disk.group:
            # Only VG/LV proves that there is such a volume group. Other devices can have paths of the other forms.
            is_proven = any(not path.startswith("/") for path in paths) and all(map(_volume_group, paths))
            verb = "is" if is_proven else "seems to be"
            reason = (
                f"disk {other.name!r} of group {other.group} {verb} in the volume group {name} too, which only one "
                "node can own; put both disks into one group, or use another volume group"
            )
            verdict = Verdict.refusal if is_proven and disk.wanted and other.wanted else Verdict.doubt
            yield verdict("Disk", reason)


def _common_volume_group(first: str, second: str) -> str:
    """Return the volume group that one of two disks takes over at its start, if it also holds the other one."""
    for taking, other in ((first, second), (second, first)):
        name = _volume_group(taking)
        if name and name in (_volume_group(other), _mapped_volume_group(other)):
            return name
    return ""


def _volume_group(disk: str) -> str:
    """Return the VG of ``VG/LV`` or ``/dev/VG/LV``. With these forms, the cluster takes over the volume group."""
    name, _, volume = disk.removeprefix("/dev/").partition("/")
    is_other_device = disk.startswith("/") and name in _DEVICE_DIRECTORIES
    return name if volume and "/" not in volume and not is_other_device else ""


def _mapped_volume_group(disk: str) -> str:
    """Return the VG of a device mapper name. Such a disk takes over nothing, but can lose its volume group."""
    found = _MAPPED_VOLUME.fullmatch(disk)
    return found[1].replace("--", "-") if found else ""


def _mount_point(disk: ResourceView) -> str:
    point = disk.text("MountPoint")
    return point and "/" + "/".join(part for part in point.split("/") if part not in ("", "."))

"""Mount point checks: a mount must hide no files, and its directory must not disappear with another disk."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from typing import Final

from clussvc.linux.storage.mounts import mount_at, mount_over
from clussvc.model.errors import ClusterError
from clussvc.model.suggestions import command
from clussvc.resources.types.base import Resource
from clussvc.resources.types.mirror.values import DISK_TYPES

DISK: Final = "Physical Disk"


def prepare(resource: Resource, point: str) -> None:
    """Create the directory if it is missing. Raises ClusterError: ``mount-point-used``, ``no-dependency``."""
    _check_below(resource, point)
    try:
        os.makedirs(point, exist_ok=True)
    except OSError as error:
        raise ClusterError("mount-point-used", f"{point} cannot be a mount point: {error.strerror}") from error
    if problem := problem_with(point):
        raise ClusterError("mount-point-used", problem)


def problem_with(point: str) -> str:
    """Return why nothing can be mounted at this directory now; empty if it can, or if it only has to be created."""
    if mount_at(point) is not None:
        return f"something is already mounted at {point}: unmount it, or choose another directory"
    try:
        inside = sorted(os.listdir(point))
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"{point} cannot be a mount point: {error.strerror}"
    if not inside:
        return ""
    names = ", ".join(inside[:3]) + (", ..." if len(inside) > 3 else "")
    return (
        f"{point} is not empty; the mount would hide its contents ({names}): move them away, or choose another "
        "directory"
    )


def _check_below(resource: Resource, point: str) -> None:
    """Require a dependency on the cluster disk that holds the mount point, which exists only while that disk is
    mounted.
    """
    mine = {os.path.realpath(str(each.properties["MountPoint"])) for each in resource.providers(DISK)}
    below = [each for each in mine if point.startswith(f"{each}/")]
    missing = [each for each in below if mount_at(each) is None]
    if missing:
        raise ClusterError("no-disk", f"{point} is on the disk of {missing[0]}, which is not mounted")
    over = mount_over(point)
    if over is not None and over.point not in (point, *mine) and over.point in set(_cluster_mount_points(resource)):
        raise ClusterError(
            "no-dependency",
            f"{point} is on the disk that is mounted at {over.point}: put both in one group, and make this resource "
            f"depend on that disk ({command('resource', 'add-dependency', resource.name)} NAME)",
        )


def _cluster_mount_points(resource: Resource) -> Iterator[str]:
    """Yield the mount points of cluster disks on this node, from the undo records of all monitors."""
    for path in resource.run_folder.parent.glob("*/state/*.json"):
        try:
            record = json.loads(path.read_text(encoding="utf-8"))
            if record["type"] in DISK_TYPES:
                yield str(record["made"]["point"])
        except (OSError, ValueError, KeyError, TypeError):
            continue

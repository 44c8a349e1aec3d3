"""The folder where a disk is mounted: it hides nothing, and does not vanish below the disk."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from typing import Final

from clussvc.linux.mounts import mount_at, mount_over
from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource

DISK: Final = "Physical Disk"


def prepare(resource: Resource, point: str) -> None:
    """Make the folder if it is missing. Raises ClusterError: ``mount-point-used``, ``no-dependency``."""
    _check_below(resource, point)
    try:
        os.makedirs(point, exist_ok=True)
    except OSError as error:
        raise ClusterError("mount-point-used", f"{point} cannot be a mount point: {error.strerror}") from error
    if problem := problem_with(point):
        raise ClusterError("mount-point-used", problem)


def problem_with(point: str) -> str:
    """Why nothing can be mounted at this directory now; empty if it can, or if it only has to be created."""
    if mount_at(point) is not None:
        return f"something is mounted at {point} already: unmount that, or choose another folder"
    try:
        inside = sorted(os.listdir(point))
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"{point} cannot be a mount point: {error.strerror}"
    if not inside:
        return ""
    names = ", ".join(inside[:3]) + (", ..." if len(inside) > 3 else "")
    return f"{point} is not empty; the mount would hide what is there ({names}): move it away, or choose another folder"


def _check_below(resource: Resource, point: str) -> None:
    """A folder on another disk of the cluster is there only when that disk is, so there must be a dependency."""
    mine = {os.path.realpath(str(each.properties["MountPoint"])) for each in resource.providers(DISK)}
    below = [each for each in mine if point.startswith(f"{each}/")]
    missing = [each for each in below if mount_at(each) is None]
    if missing:
        raise ClusterError("no-disk", f"{point} lies on the disk of {missing[0]}, which is not mounted")
    over = mount_over(point)
    if over is not None and over.point not in (point, *mine) and over.point in set(_points_here(resource)):
        raise ClusterError(
            "no-dependency",
            f"{point} lies on the disk that is mounted at {over.point}: have both in one group, and let this resource"
            f' depend on that disk (cluster res "{resource.name}" /adddep:NAME)',
        )


def _points_here(resource: Resource) -> Iterator[str]:
    """Where disks of the cluster are mounted on this node, by what all monitors have written down."""
    for path in resource.run_folder.parent.glob("*/state/*.json"):
        try:
            record = json.loads(path.read_text(encoding="utf-8"))
            if record["type"] == DISK:
                yield str(record["made"]["point"])
        except (OSError, ValueError, KeyError, TypeError):
            continue

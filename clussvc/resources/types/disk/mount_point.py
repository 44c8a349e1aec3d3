"""Mount point checks: a mount must hide no files, and its directory must not disappear with another disk."""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterator
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import InUse
from clussvc.model.suggestions import command
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.mirror.values import DISK_TYPES
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.storage.mounts import mount_at, mount_over

DISK: Final = "Physical Disk"


def resolved(configured: str) -> str:
    """Return a MountPoint without symbolic links. Raises ClusterError(``mount-point-used``) for an unsafe link.

    A user could otherwise have the disk, with that user's files, mounted on a directory of the system.
    """
    try:
        return os.path.normpath(_checked(GuardedPath(configured)))
    except OSError as error:
        raise ClusterError("mount-point-used", f"{configured} cannot be a mount point: {error.strerror}") from error


def _checked(path: GuardedPath) -> GuardedPath:
    """Resolve a path of which any number of components may be missing."""
    try:
        return path.checked_target()
    except FileNotFoundError:
        if not path.is_symlink():
            return _checked(path.parent) / path.name
        if path.parent.exposure():
            raise
        return _checked(path.parent / path.readlink())


@contextlib.contextmanager
def mount_target(point: str) -> Iterator[tuple[str, ...]]:
    """Provide the last arguments of ``mount``, which a user above the directory cannot redirect. Raises OSError."""
    path = GuardedPath(point)
    if not path.parent.exposure():
        yield (point,)
        return
    with path.pinned_for_programs() as pinned:
        if os.readlink(pinned) != point:  # unguarded: a link of /proc
            raise UnsafePathError(f"a symbolic link has replaced {point} or a directory above it. Remove that link")
        # Since util-linux 2.39, mount does not follow a link at the end of this path.
        yield ("--no-canonicalize", f"{pinned}/.")


def prepare(resource: Resource, point: str) -> None:
    """Create the directory if it is missing. Raises ClusterError: ``mount-point-used``, ``no-dependency``."""
    _check_below(resource, point)
    try:
        GuardedPath(point).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise ClusterError("mount-point-used", f"{point} cannot be a mount point: {error.strerror}") from error
    if problem := problem_with(point):
        raise ClusterError("mount-point-used", problem)


def obstacle(configured: str) -> str:
    """Return why a MountPoint cannot be used now; empty if it can."""
    try:
        return problem_with(resolved(configured))
    except ClusterError as error:
        return error.message


def problem_with(point: str) -> str:
    """Return why nothing can be mounted at this directory now; empty if it can, or if it only has to be created."""
    if mount_at(point) is not None:
        return InUse(problem=f"something is already mounted at {point}: unmount it, or choose another directory")
    try:
        inside = sorted(entry.name for entry in GuardedPath(point).iterdir())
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
    # unguarded: the names are only compared with the table of mounts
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
        except OSError, ValueError, KeyError, TypeError:
            continue

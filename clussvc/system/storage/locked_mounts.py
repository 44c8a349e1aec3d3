"""Removes the locked mounts that a user namespace has inherited, without killing its processes.

The kernel locks such mounts, so that not even root can unmount them. It does detach a mount when the directory that it
covers is deleted from another namespace.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from collections.abc import Callable, Collection, Sequence
from pathlib import PurePosixPath

from clussvc.system.storage.mount_namespaces import current_view
from clussvc.system.storage.mounts import Mount

Directory = tuple[str, PurePosixPath]
"""A file system's device, and a path from its root. It is the same in all namespaces."""


def detach(own: Sequence[Mount], tables: Collection[Sequence[Mount]], is_wanted: Callable[[Mount], bool]) -> None:
    """Detach the mounts of other namespaces that ``is_wanted`` selects, by replacing the directory under each.

    That is done only for an empty directory that is not the mount point of any other mount.
    """
    wanted: set[Directory | None] = set()
    others: set[Directory | None] = {None}
    for table in tables:
        by_number = {mount.number: mount for mount in table}
        for mount in table:
            (wanted if is_wanted(mount) else others).add(_covered(mount, by_number.get(mount.parent)))
    for directory in filter(None, wanted - others):
        if path := _path_of(directory, own):
            replace_directory(path)


def _covered(mount: Mount, parent: Mount | None) -> Directory | None:
    point = PurePosixPath(mount.point)
    if parent is None or parent.point == mount.point or not point.is_relative_to(parent.point):
        return None
    return parent.device, parent.root / point.relative_to(parent.point)


def _path_of(directory: Directory, own: Sequence[Mount]) -> str:
    """Return the path of a directory in this namespace; empty if it has none."""
    device, inner = directory
    with current_view() as inside:
        for mount in own:
            if mount.device == device and inner.is_relative_to(mount.root):
                path = str(mount.point / inner.relative_to(mount.root))
                if inside.mount_id(path) == mount.number:
                    return path
    return ""


def replace_directory(path: str) -> None:
    """Atomically replace an empty directory by one with the same owner, mode and extended attributes, if possible."""
    with contextlib.suppress(OSError):
        if os.listdir(path):
            return
        before, new = os.stat(path), tempfile.mkdtemp(prefix=".clussvc-", dir=os.path.dirname(path))
        try:
            os.chown(new, before.st_uid, before.st_gid)
            shutil.copystat(path, new)
            os.rename(new, path)
        except OSError:
            os.rmdir(new)

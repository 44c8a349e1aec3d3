"""Finds the files that processes have written on this machine's own disks, with a bounded amount of work.

Only /proc and the metadata of files are read. No symbolic link is followed, and no network file system is touched.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import re
import stat
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import Final

from clussvc.system.process.exiting import FLAGS_AND_MOUNT
from clussvc.system.storage.mounts import Mount, mounts

DESCRIPTORS_MAX: Final = 1_000
"""How many open files are examined, of all processes together."""
ENTRIES_MAX: Final = 2_000
"""How many entries of directories one search examines. It takes the upper levels first."""
LOCAL_FILE_SYSTEMS: Final = ("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "jfs", "overlay")
STATE_DIRECTORIES: Final = "/var/lib"
"""A packaged program keeps its data in the subdirectory with its own name."""
_WRITTEN: Final = re.compile(rb"^write_bytes: (\d+)$", re.MULTILINE)
_FILE_SYSTEM_UID: Final = re.compile(rb"^Uid:\s+\d+\s+\d+\s+\d+\s+(\d+)$", re.MULTILINE)
_NO_LINK: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgramFiles:
    """What a resource type knows about the files of its program."""

    directories: Sequence[str] = ()
    """Where it may keep data, apart from its working directory."""
    declared: Collection[str] = ()
    """The files that the cluster writes for it on each node."""
    pids: Collection[int] | None = None
    """Its processes, if the monitor has not started them."""


def written_bytes(pid: int) -> int | None:
    """Return how much a process and its reaped children have written to disks; None if that cannot be read."""
    return _number(pid, "io", _WRITTEN)


def file_owner(pid: int) -> int | None:
    """Return the user who owns the files that a process creates; None if it has exited."""
    return _number(pid, "status", _FILE_SYSTEM_UID)


def _number(pid: int, name: str, pattern: re.Pattern[bytes]) -> int | None:
    try:
        match = pattern.search(Path(f"/proc/{pid}/{name}").read_bytes())
    except OSError:
        return None
    return int(match[1]) if match else None


def working_directory(pid: int) -> str:
    """Return the working directory of a process; empty if it has exited, or has a root directory of its own."""
    with contextlib.suppress(OSError):
        if os.path.samefile(f"/proc/{pid}/root", "/"):
            return os.readlink(f"/proc/{pid}/cwd")
    return ""


class MountTable:
    """The mounts that this process sees at one moment."""

    def __init__(self, table: Iterable[Mount]) -> None:
        self.by_point = {mount.point: mount for mount in table}

    def holder(self, path: str) -> Mount | None:
        """Return the mount that contains a path without symbolic links. Nothing is accessed."""
        points = (path, *map(str, PurePosixPath(path).parents))
        return next((self.by_point[point] for point in points if point in self.by_point), None)

    def own_path(self, path: str, seen_in: Mount) -> str:
        """Translate a path on a mount of another mount namespace. The result is empty if it is not visible here."""
        if not PurePosixPath(path).is_relative_to(seen_in.point):
            return ""
        inner = PurePosixPath(seen_in.root, posixpath.relpath(path, seen_in.point))
        views = [
            str(PurePosixPath(mount.point, inner.relative_to(mount.root)))
            for mount in self.by_point.values()
            if mount.device == seen_in.device and inner.is_relative_to(mount.root)
        ]
        return path if path in views else min(views, key=len, default="")


def open_for_writing(
    pids: Iterable[int], table: MountTable, since_s: float, is_wanted: Callable[[str], bool]
) -> Iterator[str]:
    """Yield the local files that the processes have open for writing, and that have changed since then."""
    tables: dict[str, dict[int, Mount]] = {}
    for pid, name in islice(_descriptors(pids), DESCRIPTORS_MAX):
        with contextlib.suppress(OSError):  # It was closed meanwhile.
            target = os.readlink(f"/proc/{pid}/fd/{name}")
            if not target.startswith("/"):
                continue
            details = FLAGS_AND_MOUNT.search(os.fsdecode(Path(f"/proc/{pid}/fdinfo/{name}").read_bytes()))
            if details is None or int(details[1], 8) & os.O_ACCMODE == os.O_RDONLY:
                continue
            namespace = os.readlink(f"/proc/{pid}/ns/mnt")
            if namespace not in tables:
                text = os.fsdecode(Path(f"/proc/{pid}/mountinfo").read_bytes())
                tables[namespace] = {mount.number: mount for mount in mounts(text)}
            mount = tables[namespace].get(int(details[2]))
            path = table.own_path(target, mount) if mount and mount.kind in LOCAL_FILE_SYSTEMS else ""
            if path and is_wanted(path) and _has_new_data(os.stat(f"/proc/{pid}/fd/{name}"), since_s):
                yield path


def _descriptors(pids: Iterable[int]) -> Iterator[tuple[int, str]]:
    """Yield the descriptors of the processes, except the standard streams."""
    for pid in pids:
        with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as listing:
            yield from ((pid, entry.name) for entry in listing if int(entry.name) > 2)


def _has_new_data(status: os.stat_result, since_s: float) -> bool:
    return stat.S_ISREG(status.st_mode) and status.st_nlink > 0 and status.st_size > 0 and status.st_mtime >= since_s


def changed_below(
    directories: Iterable[str],
    table: MountTable,
    *,
    owners: Collection[int],
    since_s: float,
    may_enter: Callable[[str], bool],
) -> list[str]:
    """Return the files of these owners that have changed since then. Mounts inside the directories are left out."""
    changed = []
    ahead = deque(dict.fromkeys(filter(may_enter, directories)))
    seen, left = set(ahead), ENTRIES_MAX
    while ahead and left > 0:
        directory = ahead.popleft()
        with contextlib.suppress(OSError), _opened(directory) as descriptor, os.scandir(descriptor) as listing:
            for entry in islice(listing, left):
                left -= 1
                path = f"{directory}/{entry.name}"
                if path in table.by_point or path in seen:
                    continue
                if entry.is_dir(follow_symlinks=False):
                    if may_enter(path):
                        ahead.append(path)
                    continue
                with contextlib.suppress(FileNotFoundError):
                    status = entry.stat(follow_symlinks=False)
                    if status.st_uid in owners and _has_new_data(status, since_s):
                        changed.append(path)
    return changed


@contextlib.contextmanager
def _opened(directory: str) -> Iterator[int]:
    """Open a directory one name at a time. Raises OSError if one of them is a symbolic link."""
    descriptor = os.open("/", _NO_LINK)
    try:
        for name in PurePosixPath(directory).parts[1:]:
            parent = descriptor
            descriptor = os.open(name, _NO_LINK, dir_fd=parent)
            os.close(parent)
        yield descriptor
    finally:
        os.close(descriptor)

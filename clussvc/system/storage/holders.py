"""Finds the processes and kernel objects that use a block device or the file system on it, like fuser or lsof.

Files are identified by device number and mount id. Their paths prove nothing: the same path means another directory in
a container, and a file on a lazily unmounted file system has no path at all.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import stat
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.process.procfs import entries, link_target, other_processes
from clussvc.system.storage import unix_sockets
from clussvc.system.storage.mount_namespaces import MountView, current_view
from clussvc.system.storage.mounts import Mount, unescaped
from clussvc.system.syscalls import LIBC

_AT_FDCWD: Final = -100
_AT_STATX_DONT_SYNC: Final = 0x4000
_STATX_TYPE: Final = 1
_STATX: Final = struct.Struct("=28xH98x4I112x")
"""struct statx of linux/stat.h: the mode, then major and minor of the special file and of its file system."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystemIdentity:
    """The identifiers of the files of one file system."""

    devices: frozenset[int]
    """Its device numbers."""
    mount_ids: frozenset[int]
    """Its mount ids. They identify files where the device number does not: on btrfs, and on XFS after a shutdown."""
    subvolumes: bool
    """Its files report device numbers that are not in ``devices``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Status:
    device: int
    block_device: int | None


def _status(path: str) -> _Status | None:
    """Like stat(2), but served from the kernel's cache, so that a dead NFS server or FUSE daemon cannot block it."""
    buffer = ctypes.create_string_buffer(_STATX.size)
    if LIBC.statx(_AT_FDCWD, os.fsencode(path), _AT_STATX_DONT_SYNC, _STATX_TYPE, buffer):
        return None
    mode, special_major, special_minor, major, minor = _STATX.unpack(buffer.raw)
    special = os.makedev(special_major, special_minor) if stat.S_ISBLK(mode) else None
    return _Status(device=os.makedev(major, minor), block_device=special)


def file_system_users(identity: FileSystemIdentity) -> list[int]:
    """Return the processes, in any namespace, with a file, program, directory or Unix socket on the file system."""
    sockets = unix_sockets.bound_on(identity.devices)
    with current_view() as inside:
        return [
            pid
            for pid in other_processes()
            if any(_is_on(link, identity, inside) for link in _links_of(pid))
            or _maps(pid, identity)
            or _has_any(pid, sockets)
        ]


def own_files(identity: FileSystemIdentity) -> list[str]:
    """Return the paths that this process has open on the file system."""
    with current_view() as inside:
        return sorted({link_target(link) for link in _links_of(os.getpid()) if _is_on(link, identity, inside)})


def mount_users(mount: Mount) -> list[int]:
    """Return the processes that use this very mount. A bind mount shares its file system with unrelated ones."""

    def may_be_on(link: str) -> bool:
        status = _status(link)
        return status is None or status.device == mount.device_number or mount.kind in ("btrfs", "overlay")

    with current_view() as inside:
        return [
            pid
            for pid in other_processes()
            if any(may_be_on(link) and inside.mount_id(link) == mount.number for link in _links_of(pid))
        ]


def _has_any(pid: int, sockets: set[str]) -> bool:
    return bool(sockets) and any(link_target(link) in sockets for link in entries(f"/proc/{pid}/fd"))


def _links_of(pid: int) -> Iterator[str]:
    yield from (f"/proc/{pid}/{name}" for name in ("cwd", "root", "exe"))
    yield from (link for link in entries(f"/proc/{pid}/fd") if link_target(link).startswith("/"))


def _is_on(link: str, identity: FileSystemIdentity, inside: MountView) -> bool:
    status = _status(link)
    if status is not None and (os.major(status.device) or not identity.subvolumes):
        return status.device in identity.devices
    return bool(identity.mount_ids) and inside.mount_id(link) in identity.mount_ids


def _maps(pid: int, identity: FileSystemIdentity) -> bool:
    wanted = {b"%02x:%02x" % (os.major(each), os.minor(each)) for each in identity.devices}
    with contextlib.suppress(OSError):
        lines = Path(f"/proc/{pid}/maps").read_bytes().split(b"\n")
        return any(line.split(b" ", 4)[3] in wanted for line in lines if line)
    return False


def raw_writers(device: int, limit_s: float) -> list[int]:
    """Return the processes that have the block device itself open for writing. The search ends after ``limit_s``.

    Readers are left out: they cannot change the disk, and daemons such as multipathd keep every disk open.
    """
    deadline_s, found = time.monotonic() + limit_s, []
    for pid in reversed(other_processes()):
        if time.monotonic() > deadline_s:
            break
        if any(_writes_to(link, device) for link in entries(f"/proc/{pid}/fd")):
            found.append(pid)
    return found


def _writes_to(link: str, device: int) -> bool:
    with contextlib.suppress(OSError):
        # The permissions of the link show how the file was opened.
        if os.readlink(link).startswith("/") and os.lstat(link).st_mode & stat.S_IWUSR:
            status = _status(link)
            return status is not None and status.block_device == device
    return False


def loop_devices_on(device: int) -> list[str]:
    """Return the loop devices that are backed by the block device or by a file on it."""
    found = []
    for path in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            status = _status(os.fsdecode(path.read_bytes()).rstrip("\n"))
            if status is not None and device in (status.device, status.block_device):
                found.append(f"the loop device /dev/{path.parent.parent.name}")
    return found


def kernel_users(device: int) -> list[str]:
    """Describe the devices and swap areas that are built on the block device or on its files."""
    stacked = entries(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/holders")
    found = [f"the device /dev/{os.path.basename(each)}" for each in stacked] + loop_devices_on(device)
    with contextlib.suppress(OSError):
        for line in os.fsdecode(Path("/proc/swaps").read_bytes()).split("\n")[1:-1]:
            path = unescaped(line.split()[0])
            if (status := _status(path)) is not None and device in (status.device, status.block_device):
                found.append(f"the swap area {path}")
    return found

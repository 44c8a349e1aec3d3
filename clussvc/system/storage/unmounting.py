"""Forced unmount, which lets a busy disk fail over: removes its mounts in all namespaces and kills its users.

An empty mount point proves nothing. The disk is released only when no process has the device open for writing and the
kernel grants an exclusive open, which it refuses while the file system is still mounted or in use anywhere.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import signal
import struct
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system import cancellation
from clussvc.system.process.procfs import describe_process
from clussvc.system.storage import holders, locked_mounts, loop_devices
from clussvc.system.storage.file_systems import is_free
from clussvc.system.storage.mount_namespaces import OWN, MountView, other_namespaces, run_in
from clussvc.system.storage.mounts import Mount, mounts
from clussvc.system.syscalls import LIBC

RELEASE_TIMEOUT_S: Final = 3.0
"""How long to keep killing the users of a disk. A termination has little more time than this."""
RETRY_INTERVAL_S: Final = 0.05
"""Delay between attempts."""
STOPPED_S: Final = 1.0
"""How long writes in progress may take to fail after the file system was shut down."""
SHUTDOWN: Final = 0x8004587D
WITHOUT_LOG: Final = 2
"""FS_IOC_SHUTDOWN of ext4 and XFS, with the flag that stops all writes without flushing the journal."""
FITHAW: Final = 0xC0045878
_DETACH: Final = 2
_NOFOLLOW: Final = 8
"""MNT_DETACH and UMOUNT_NOFOLLOW of umount(2)."""
_RECURSIVELY_PRIVATE: Final = 0x4000 | 0x40000
"""MS_REC and MS_PRIVATE of mount(2)."""
_NO_DEVICE: Final = (errno.ENOENT, errno.ENXIO, errno.ENODEV, errno.ENOMEDIUM)
_UNKNOWN_USER: Final = "the kernel (an NFS export, an overlay mount, or a mount in a namespace that is not visible)"


@dataclass(frozen=True, slots=True, kw_only=True)
class MountedDisk:
    """A device that was mounted, or was about to be."""

    device: str
    point: str
    kind: str = ""
    """The type of the file system, if it is known."""
    mount_id: int | None = None
    """The id of the original mount. It identifies open files after a lazy unmount."""
    file: str = ""
    """For a temporary loop device, its backing file. Once the device is free, its name may be given to another file."""
    attachment: str = ""
    """For such a device, the result of ``loop_devices.attachment`` when it was set up."""
    kills_users: bool = True
    """If False, processes that use the disk are reported but not signalled."""


def release(disk: MountedDisk, *, grace_s: float, sync_s: float | None = None, warn: Callable[[str], None]) -> None:
    """Return when nothing on this machine can write to the disk; otherwise raise ClusterError(``still-running``).

    Processes that use it get SIGTERM, and SIGKILL after ``grace_s``; ``warn`` receives their names. Cached writes have
    ``sync_s`` to reach the disk. After that the file system is shut down as by a power failure, so only synced data is
    certain to be there.
    """
    with _pinned(disk) as is_ours:
        if is_ours:
            _Release(disk, warn).run(grace_s, sync_s)


@contextlib.contextmanager
def _pinned(disk: MountedDisk) -> Iterator[bool]:
    """Yield whether the device is still the one that was mounted, and keep a loop device from being reassigned
    meanwhile.
    """
    with contextlib.ExitStack() as stack:
        if disk.file:
            with contextlib.suppress(OSError):
                stack.callback(os.close, os.open(disk.device, os.O_RDONLY | os.O_CLOEXEC))
        yield not disk.file or loop_devices.is_attached(disk.device, disk.file, disk.attachment)


class _Release:
    """One attempt to release a disk."""

    def __init__(self, disk: MountedDisk, warn: Callable[[str], None]) -> None:
        self._disk, self._warn = disk, warn
        self._signalled: set[int] = set()
        self._writers: set[int] = set()
        # Other namespaces have other device files, so names are resolved here.
        shown = [mount for mount in mounts() if mount.source.startswith("/") and mount.shows(disk.device)]
        self._names = {disk.device, os.path.realpath(disk.device), *(mount.source for mount in shown)}
        self._number = next((each.device_number for each in shown if not each.device.startswith("0:")), None)
        with contextlib.suppress(OSError):
            self._number = os.stat(disk.device).st_rdev

    def run(self, grace_s: float, sync_s: float | None) -> None:
        """See ``release``."""
        begin_s = time.monotonic()
        run_in(OWN, lambda view: self._flush(view, sync_s))
        while True:
            elapsed_s = time.monotonic() - begin_s
            pids, others = self._attempt(search_s=RELEASE_TIMEOUT_S if sync_s is None else sync_s)
            if not pids and not others:
                return
            if elapsed_s >= RELEASE_TIMEOUT_S:
                names = ", ".join([*map(describe_process, pids), *others])
                raise ClusterError(
                    "still-running",
                    f"the disk of {self._disk.point} cannot be detached: it is still used by {names}. The group stays"
                    " on this node until that use ends",
                )
            if self._disk.kills_users:
                self._terminate(pids, kill=elapsed_s >= grace_s)
            cancellation.sleep(RETRY_INTERVAL_S)

    def _is_ours(self, mount: Mount) -> bool:
        if mount.device.startswith("0:"):
            return mount.kind == "btrfs" and mount.source in self._names
        return mount.device_number == self._number

    def _flush(self, view: MountView, sync_s: float | None) -> None:
        reachable = (each for each in view.mounts() if self._is_ours(each))
        point = next((each.point for each in reachable if view.mount_id(each.point) == each.number), None)
        if point is None:
            return
        if sync_s is not None and not _sync_or_shut_down(point, sync_s):
            self._warn(f"writes to {point} did not reach the disk within {sync_s:g} s; the file system was shut down")
        # A frozen file system outlives its last mount, and its writers cannot be killed.
        control_file_system(point, FITHAW, 0)

    def _attempt(self, search_s: float) -> tuple[list[int], list[str]]:
        """Unmount what is idle. Returns the processes to kill, and descriptions of whatever else holds the disk."""
        own = run_in(OWN, self._unmount_all) or []
        free = self._is_free()
        pids, others = ([], []) if free and not any(map(self._is_ours, own)) else self._search(own)
        if self._number is not None and not pids:
            # A program that merely probes all devices is gone by the next attempt, and is not killed.
            before, self._writers = self._writers, set(holders.raw_writers(self._number, search_s))
            pids = sorted(self._writers & before)
            others += map(describe_process, self._writers - before)
            others = others or holders.loop_devices_on(self._number)
        return pids, others

    def _is_free(self) -> bool | None:
        """Return whether the kernel considers the device free, or None if it has disappeared."""
        try:
            return is_free(self._disk.device)
        except OSError as error:
            return None if error.errno in _NO_DEVICE else False

    def _search(self, own: Sequence[Mount]) -> tuple[list[int], list[str]]:
        """Like ``_attempt``, for a disk that is still in use, and in all namespaces."""
        # This is the usual case, and cheaper than a search for namespaces.
        busy = [each for each in own if self._is_ours(each)]
        if busy and (pids := holders.file_system_users(self._identity(busy))):
            return pids, []
        tables = {OWN: own, **{each: run_in(each, self._unmount_all) or [] for each in other_namespaces()}}
        left = [(space, mount) for space, table in tables.items() for mount in table if self._is_ours(mount)]
        free = self._is_free()
        if free and not left:
            return [], []
        # The original mount may have been unmounted lazily, unless its id has been reused.
        listed = any(each.number == self._disk.mount_id for table in tables.values() for each in table)
        identity = self._identity([mount for _, mount in left], None if listed else self._disk.mount_id)
        if pids := holders.file_system_users(identity):
            return pids, []
        if any(space is not OWN and mount.point == self._disk.point for space, mount in left):
            locked_mounts.replace_directory(self._disk.point)
        else:
            locked_mounts.detach(tables[OWN], tables.values(), self._is_ours)
        others = holders.kernel_users(self._number) if self._number else []
        others += [f"the resource monitor itself, which has {path} open" for path in holders.own_files(identity)]
        others += [f"a mount at {mount.point} in {space.description}" for space, mount in left if space is not OWN]
        return [], others or ([_UNKNOWN_USER] if left or free is False else [])

    def _identity(self, left: Sequence[Mount], detached_id: int | None = None) -> holders.FileSystemIdentity:
        return holders.FileSystemIdentity(
            devices=frozenset(filter(None, (self._number, *(mount.device_number for mount in left)))),
            mount_ids=frozenset(filter(None, (detached_id, *(mount.number for mount in left)))),
            subvolumes="btrfs" in (self._disk.kind, *(mount.kind for mount in left)),
        )

    def _unmount_all(self, view: MountView) -> list[Mount]:
        """Unmount the disk wherever it is idle in one namespace. Returns the mount table that remains."""
        table = view.mounts()
        ours = {mount.number for mount in table if self._is_ours(mount) and mount.point != "/"}
        if not ours:
            return table
        on_top = [mount for mount in table if mount.parent in ours or mount.number in ours]
        for mount in table:
            if mount not in on_top and any((each.number, each.point) == (mount.parent, mount.point) for each in on_top):
                on_top.append(mount)  # It is stacked on one of them.
        for mount in sorted(on_top, key=lambda each: each.point)[::-1]:
            if view.mount_id(mount.point) != mount.number:
                continue  # It is gone, or another mount hides it.
            with contextlib.suppress(OSError):
                if mount.number in ours:
                    unmount(mount.point)
                else:
                    _detach(mount.point)
        return view.mounts()

    def _terminate(self, pids: Sequence[int], *, kill: bool) -> None:
        if new := [pid for pid in pids if pid not in self._signalled]:
            self._warn(f"{self._disk.point} is still used by {', '.join(map(describe_process, new))}; terminating them")
            self._signalled.update(new)
            _signal(new, signal.SIGTERM)
        if kill:
            _signal(pids, signal.SIGKILL)


def _sync_or_shut_down(point: str, limit_s: float) -> bool:
    """Sync the file system. On timeout, shut it down if it supports that, and return False."""
    try:
        directory = os.open(point, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError:
        return True  # It was already shut down.
    done = threading.Event()

    def sync() -> None:
        LIBC.syncfs(directory)
        os.close(directory)
        done.set()

    threading.Thread(target=sync, name="sync", daemon=True).start()
    if done.wait(limit_s):
        return True
    control_file_system(point, SHUTDOWN, WITHOUT_LOG)
    done.wait(STOPPED_S)
    return False


def control_file_system(point: str, request: int, argument: int) -> None:
    """Send an ioctl to a file system, which may not support it."""
    with contextlib.suppress(OSError):
        directory = os.open(point, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.ioctl(directory, request, struct.pack("=I", argument))
        finally:
            os.close(directory)


def unmount(point: str, flags: int = 0) -> None:
    """Unmount the topmost mount at a path, which flushes its writes. Raises OSError."""
    if LIBC.umount2(os.fsencode(point), _NOFOLLOW | flags):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), point)


def _detach(point: str) -> None:
    """Lazily unmount a file system that is mounted on a directory of the disk. Its users are not killed."""
    # Otherwise, removing a recursive bind mount of /dev would propagate and unmount the real /dev/pts.
    if LIBC.mount(None, os.fsencode(point), None, ctypes.c_ulong(_RECURSIVELY_PRIVATE), None) == 0:
        unmount(point, _DETACH)


def _signal(pids: Iterable[int], number: signal.Signals) -> None:
    """Signal each process that still exists, except init."""
    for pid in pids:
        if pid != 1:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, number)

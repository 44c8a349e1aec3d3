"""Suspension of a Physical Disk: the file system stays mounted, but nothing reaches the disk.

The file system is frozen, which leaves it consistent on the disk. Then a write barrier is put up, where the device has
one, and the lock of an image file is released. A SCSI reservation and the system ID of a volume group stay, since the
next owner takes them without this node's help.

A resume verifies that the disk is still this node's and is unchanged. Every other way out *discards* the file system:
it is shut down before it is thawed, and the barrier stays until it is unmounted.
"""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import os
import re
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import STILL_RUNNING
from clussvc.resources.types.disk import multipath_disks
from clussvc.system.storage import device_mapper, freezing, holders, loop_devices, mounts, reserved_disks, volumes
from clussvc.system.storage.file_systems import is_free, read_directly
from clussvc.system.storage.write_barriers import LOOP, MAPPER, PARTITION, WriteBarrier, block_bytes, sysfs_directory

KINDS: Final = ("ext4", "xfs")
"""The file systems that can be shut down without flushing."""
PASSIVE_TARGETS: Final = frozenset({"linear", "striped", "crypt", "multipath"})
"""The device mapper targets that only pass requests on, and keep no metadata on the disk."""
ENCRYPTED: Final = "a suspended LUKS device could block the LVM commands of other groups"
LUKS_MAGIC: Final = b"LUKS\xba\xbe"
PLAIN_DISK: Final = re.compile(r"(sd|vd|xvd)[a-z]+|nvme\d+n\d+|loop\d+")
"""Names of disks whose drivers neither write by themselves nor hold a lock or role, as RAID, DRBD and RBD do."""
EXT4_SUPERBLOCK_AT: Final = 1024
EXT4_JOURNAL_UUID: Final = slice(EXT4_SUPERBLOCK_AT + 0xD0, EXT4_SUPERBLOCK_AT + 0xE0)
"""It is zero unless the journal is on another device."""


def obstacle(values: Mapping[str, PropertyValue]) -> str:
    """Return why the disk cannot be suspended, as far as this node can tell from its mount or its properties."""
    disk = str(values["Disk"])
    # unguarded: the name is only compared with the table of mounts
    mount = mounts.mount_at(os.path.realpath(str(values["MountPoint"])))
    kind = mount.kind if mount else str(values["FileSystem"])
    if kind and kind not in KINDS:
        return f"{kind} cannot be stopped without writing to the disk"
    if values["Passphrase"]:
        return ENCRYPTED
    is_image, names = os.path.isfile(disk), volumes.split_name(disk)  # unguarded: only the type is used
    if mount is None and is_image:
        return ""
    device = mount.source if mount else volumes.device_of(*names) if names else disk
    try:
        if _is_luks_mapping(device) or (not names and not is_image and read_directly(disk).startswith(LUKS_MAGIC)):
            return ENCRYPTED
        _barrier_method(device, kind, is_image=is_image, is_mapped=bool(names))
    except ClusterError as error:
        return error.message
    except OSError:
        return ""  # The volume is inactive, or this node cannot access the disk, which another check reports.
    return ""


def _is_luks_mapping(device: str) -> bool:
    return device.startswith("/dev/mapper/clussvc-")


def _barrier_method(device: str, kind: str, *, is_image: bool, is_mapped: bool) -> str:
    """Return the device's kind of barrier, or "" if it needs none. Raises ClusterError for an obstacle, and OSError.

    ``is_mapped`` means that the resource creates the device mapper device itself. Any other one belongs to a program
    such as multipathd, which may resume or reload it at any time.
    """
    directory = sysfs_directory(device)
    _require_passive(directory)
    if is_mapped:
        return MAPPER
    if is_image:
        return LOOP
    if (directory / "partition").exists() and (kind != "ext4" or block_bytes(device) <= EXT4_SUPERBLOCK_AT):
        return PARTITION
    if kind == "ext4":
        raise ClusterError("not-suspended", f"ext4 writes to {device} when it is stopped; XFS would not")
    return ""


def _require_passive(directory: Path) -> None:
    """Raise ClusterError unless the device in this sysfs directory, and all below it, write only when asked to."""
    disk = directory.parent if (directory / "partition").exists() else directory
    if (disk / "dm").exists():
        major, minor = map(int, (disk / "dev").read_text().split(":"))
        if others := device_mapper.target_types(os.makedev(major, minor)) - PASSIVE_TARGETS:
            name = (disk / "dm" / "name").read_text().strip()
            raise ClusterError(
                "not-suspended", f"the device mapper target {min(others)} of {name} may write to the disk by itself"
            )
        for below in (disk / "slaves").iterdir():
            _require_passive(below.resolve())
    elif not PLAIN_DISK.fullmatch(disk.name):
        raise ClusterError("not-suspended", f"the driver of /dev/{disk.name} may write to the disk or keep it locked")


class DiskSuspension:
    """One suspension of a mounted disk. ``discard`` may be called at any time from another thread."""

    def __init__(self, record: Mapping[str, Any], image_lock: int) -> None:
        """``image_lock`` is the descriptor that locks the image file, or -1. Raises ClusterError and OSError."""
        device, kind = record["device"], record["kind"]
        if kind not in KINDS:
            raise ClusterError("not-suspended", f"{kind} cannot be stopped without writing to the disk")
        if record.get("crypt"):
            raise ClusterError("not-suspended", ENCRYPTED)
        is_mapped = bool(record.get("volume"))
        method = _barrier_method(device, kind, is_image=bool(record.get("file")), is_mapped=is_mapped)
        # Swap space bypasses a freeze.
        if users := holders.kernel_users(os.stat(device).st_rdev):  # unguarded: a block device
            raise ClusterError("not-suspended", f"the disk is used by {users[0]}")
        self._record = record
        self._image_lock = image_lock
        self._barrier = WriteBarrier.of(device, method) if method else None
        self._first_block = b""
        self._lock = threading.Lock()
        self._is_over = False
        self._freezer = freezing.Freezer(device)

    @property
    def undo_record(self) -> dict[str, Any]:
        """What the undo record needs in addition, before ``suspend`` is called."""
        return {"suspended": True, "barrier": dataclasses.asdict(self._barrier) if self._barrier else None}

    def suspend(self, limit_s: float) -> None:
        """Make the disk harmless. Raises ClusterError and OSError, after which ``discard`` must follow."""
        self._freezer.freeze(limit_s)
        self._first_block = read_directly(self._record["device"])
        if self._record["kind"] == "ext4" and any(self._first_block[EXT4_JOURNAL_UUID]):
            raise ClusterError("not-suspended", "the journal of the file system is on another device")
        with self._lock:
            self._require_not_over()
            if self._barrier is not None:
                self._barrier.put_up()
            if self._image_lock >= 0:
                fcntl.flock(self._image_lock, fcntl.LOCK_UN)

    def resume(self, may_serve: Callable[[], bool]) -> None:
        """Let the file system write again. Raises ClusterError and OSError, after which ``discard`` must follow."""
        record = self._record
        # These may wait for the disk, and must not delay a discard.
        if record.get("reserved"):
            reserved_disks.confirm_reservation(record["reserved"], record["key"])
        if name := multipath_disks.lost_reservation(record, alone=True):
            raise ClusterError("disk-lost", f"the reservation of {name} was taken or cleared during the suspension")
        if names := volumes.split_name(record.get("volume", "")):
            volumes.confirm_group(names[0])
        with self._lock:
            self._require_not_over()
            _require_lease(may_serve)
            if self._image_lock >= 0:
                loop_devices.take_lock(self._image_lock, record["file"])
            if self._barrier is not None:
                self._barrier.take_down()
            # A mount elsewhere changes the superblock, which is in the first block.
            if read_directly(record["device"]) != self._first_block:
                raise ClusterError("disk-lost", "the file system was changed by another machine during the suspension")
            _require_lease(may_serve)
            self._freezer.thaw()
            self._is_over = True

    def discard(self) -> None:
        """Stop the file system without writing, unless it has resumed. Raises ClusterError(``still-running``)."""
        with self._lock:
            if not self._is_over:
                # Writes that a failed freeze has left in progress would block the barrier. They are still allowed.
                _discard(self._record, self._barrier if self._first_block else None, self._freezer.discard)
                self._is_over = True

    def _require_not_over(self) -> None:
        if self._is_over:
            raise ClusterError("not-permitted", "the suspended file system has been discarded")


def _require_lease(may_serve: Callable[[], bool]) -> None:
    if not may_serve():
        raise ClusterError("not-permitted", "the node has lost its lease again")


def discard_after_crash(record: Mapping[str, Any]) -> None:
    """Discard the file system that a dead monitor suspended. Raises ClusterError(``still-running``)."""
    device, barrier = record["device"], _barrier_in(record)
    if not _is_still_mounted(record):
        return

    def stop_file_system() -> None:
        try:
            freezer = freezing.Freezer(device)
        except FileNotFoundError:
            if barrier is not None:
                freezing.discard_unmounted(device, record["kind"])
        except OSError as error:
            if not freezing.is_shut_down(error):
                raise
        else:
            freezer.discard()

    _discard(record, barrier, stop_file_system)


def remove_barrier(record: Mapping[str, Any]) -> None:
    """Give a partition its size back after the unmount. A loop device or a volume disappears with its barrier."""
    barrier = _barrier_in(record)
    if barrier is not None and barrier.method == PARTITION:
        with contextlib.suppress(FileNotFoundError):
            barrier.take_down()


def _is_still_mounted(record: Mapping[str, Any]) -> bool:
    device = record["device"]
    if record.get("file") and not loop_devices.is_attached(device, record["file"], record.get("attachment", "")):
        return False
    try:
        return not is_free(device)
    except OSError:
        return os.path.exists(device)  # unguarded: a block device


def _barrier_in(record: Mapping[str, Any]) -> WriteBarrier | None:
    return WriteBarrier(**record["barrier"]) if record.get("barrier") else None


def _discard(record: Mapping[str, Any], barrier: WriteBarrier | None, stop_file_system: Callable[[], None]) -> None:
    try:
        if barrier is not None:
            barrier.seal()  # A resume that failed may have taken it down.
        stop_file_system()
    except OSError as error:
        raise ClusterError(
            STILL_RUNNING, f"the suspended file system at {record['point']} cannot be stopped: {error.strerror}"
        ) from error

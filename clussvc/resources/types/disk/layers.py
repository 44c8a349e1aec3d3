"""Storage layers between a disk and its file system (loop device, SCSI reservation, LVM, LUKS).

Other nodes are kept from using the disk as follows:

- A plain file: the kernel holds a lock for as long as the file is attached to a loop device.
- A disk, or its only partition: a persistent reservation, if the disk supports them. Otherwise its failover
  waits for the fence.
- A logical volume (VG/LV): the system ID of the volume group, which does not stop a former owner.
- A multipath device, its only partition, or a logical volume on those: a persistent reservation on all paths.

An encrypted disk (LUKS) is opened on top of that. Each step is added to the undo record before it is taken, and
``release_layers`` undoes the steps in reverse order.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.suggestions import command
from clussvc.plugin.types.base import Resource, text_property
from clussvc.resources.types.disk import multipath_disks
from clussvc.resources.types.disk.suspension import remove_barrier
from clussvc.system import cancellation
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.process.procfs import describe_process
from clussvc.system.storage import holders, loop_devices, reserved_disks, volumes
from clussvc.system.storage.file_systems import (
    ENCRYPTED,
    FileSystem,
    Run,
    is_free,
    is_write_protected,
    read_directly,
    recognise,
    rescan_size,
    size_of,
)
from clussvc.system.storage.lock_protection import lock_protects
from clussvc.system.storage.mounts import mounts
from clussvc.system.storage.multipath import maps
from clussvc.system.storage.multipath.queueing import without_queueing
from clussvc.system.storage.unmounting import MountedDisk, release

LOCK_TIMEOUT_MS: Final = 100_000
"""Timeout for another node's lock. NFS keeps the lock of a dead node for up to 90 s."""

GROWTH_BYTES_MIN: Final = 1 << 20
"""Minimum increase in size that counts as growth. A smaller difference is due to rounding."""

SEARCH_S: Final = 2.0
"""How long a probe searches for processes that have the device open."""

RecordStep = Callable[..., None]
"""Adds keyword arguments to the undo record, before the step that they describe."""


@dataclass(slots=True)
class Handles:
    """The descriptors that ``acquire`` opens."""

    until_mounted: contextlib.ExitStack
    """Closes all of them."""
    multipath: multipath_disks.MultipathDisks
    image_lock: int = -1
    """The one that locks an image file, as the loop device does."""
    is_protected: bool = False
    """Whether a reservation or the lock keeps a paused former owner from writing."""


def acquire(
    resource: Resource, disk: str, run: Run, record_step: RecordStep, handles: Handles
) -> tuple[str, FileSystem]:
    """Acquire the disk exclusively. Return the device that holds the file system, and the file system's identity.

    Raises ClusterError: ``no-disk``, ``disk-in-use``, ``owned-elsewhere``, ``locked``, ``no-file-system``.
    """
    device = _device_of(resource, disk, record_step, handles)
    record_step(below=device)
    resource.report_disk_protection(handles.is_protected)
    handles.multipath.watch(device)
    if not is_free(device):
        raise ClusterError("disk-in-use", f"{disk} is already in use: {_use_of(device)}")
    if is_write_protected(device) and "ro" not in text_property(resource, "MountOptions").split(","):
        raise ClusterError("disk-read-only", f"{disk} is write-protected; set MountOptions=ro to mount it read-only")
    found = recognise(device, run)
    if found.kind == ENCRYPTED:
        name = f"clussvc-{resource.id}"
        record_step(crypt=name)
        device = volumes.unlock(device, name, text_property(resource, "Passphrase"))
        found = recognise(device, run)
    return device, found


def _device_of(resource: Resource, disk: str, record_step: RecordStep, handles: Handles) -> str:
    if names := volumes.split_name(disk):
        record_step(volume=disk)
        return _activate(resource, *names, record_step, handles)
    try:
        target = GuardedPath(disk).checked_target()
        kind = target.lstat().st_mode
        if stat.S_ISREG(kind):
            timeout_ms = min(LOCK_TIMEOUT_MS, resource.pending_timeout_ms)
            file = resource.wait_until(lambda: loop_devices.lock(disk), limit_ms=timeout_ms, retry_on=(ClusterError,))
            handles.until_mounted.callback(os.close, file)
            if os.readlink(f"/proc/self/fd/{file}") != str(target):
                raise UnsafePathError("it was replaced while it was being opened")
            device, descriptor = loop_devices.attach(file, disk)
            handles.until_mounted.callback(os.close, descriptor)
            handles.image_lock = file
            handles.is_protected = lock_protects(str(target))
            if others := [each for each in loop_devices.writers_of(disk) if each != device]:
                raise ClusterError("disk-in-use", f"{disk} is already in use: {_use_of(others[0])}")
            record_step(file=disk, attachment=loop_devices.attachment(device))
            return device
    except OSError as error:
        raise ClusterError(
            "no-disk", f"this node cannot access the disk {disk}: {error.strerror}{_renamed_disk_hint(resource)}"
        ) from error
    if not stat.S_ISBLK(kind):
        raise ClusterError("no-disk", f"{disk} is neither a block device nor a plain file")
    if problem := maps.single_path_problem(disk):
        raise ClusterError("no-disk", problem)
    handles.is_protected = _reserve(resource, disk, record_step, handles)
    return str(target)


def _activate(resource: Resource, group: str, volume: str, record_step: RecordStep, handles: Handles) -> str:
    with contextlib.ExitStack() as locks:

        def reserve() -> None:
            if maps.all_maps():
                key = reserved_disks.key_of(f"volume group {group}", resource.node_name)
                disks = sorted(volumes.disks_of(group))
                handles.is_protected = handles.multipath.reserve(disks, key, record_step, locks) and bool(disks)

        if warning := volumes.take_group(group, resource.id, reserve):
            resource.log_warning(warning)
        return volumes.activate(group, volume)


def _reserve(resource: Resource, disk: str, record_step: RecordStep, handles: Handles) -> bool:
    whole = reserved_disks.whole_disk(disk)
    key = reserved_disks.key_of(resource.id, resource.node_name)
    with contextlib.ExitStack() as locks:
        if handles.multipath.reserve([disk], key, record_step, locks):
            return True
    if whole:
        record_step(reserved=whole, key=key)
        if reserved_disks.reserve(whole, key):
            return True
        record_step(reserved="")
    record_step(shared=True)
    resource.log_information(f"{disk} has no SCSI reservation: only the cluster keeps other nodes from using it")
    return False


def would_be_protected(disk: str) -> bool:
    """Predict ``Handles.is_protected`` without writing. A disk that cannot list its registrants counts as not."""
    if names := volumes.split_name(disk):
        try:
            disks = volumes.disks_of(names[0]) if maps.all_maps() else set()
        except ClusterError:
            return False
        return bool(disks) and all(maps.whole_map(each) and reserved_disks.reports_reservations(each) for each in disks)
    return lock_protects(disk) or bool(reserved_disks.reports_reservations(disk))


def find_fault(resource: Resource, record: Mapping[str, Any], size_before: int) -> str:
    """Report a disk that has shrunk or lost its reservation; else return "". Raises OSError if it cannot be read."""
    read_directly(record["device"])
    size = size_of(record["below"])
    if file := record.get("file"):
        # A loop device keeps its size when its file is truncated, and returns zeros. The file may have been renamed.
        with contextlib.suppress(FileNotFoundError):
            size = min(size, os.stat(file).st_size)  # unguarded: only the size is used
    if size < size_before:
        return f"the disk has shrunk from {size_before} to {size} bytes"
    disk = record.get("reserved")
    if disk and _has_lost_reservation(resource, disk, record["key"]):
        return f"another machine has taken the reservation of {disk}"
    if name := multipath_disks.lost_reservation(record):
        return f"another machine has taken the reservation of the multipath device {name}"
    return ""


def _has_lost_reservation(resource: Resource, disk: str, key: int) -> bool:
    """Check the reservation. A disk that is too busy to report it still enforces it, so that is only a warning."""
    try:
        is_reserved = reserved_disks.is_reserved(disk, key)
    except ClusterError as error:
        resource.raise_warning("reservation", f"its reservation cannot be checked: {error.message}")
        return False
    resource.clear_warning("reservation")
    return not is_reserved


def follow_growth(resource: Resource, record: Mapping[str, Any], before: int) -> int:
    """Grow the layers below the file system if the disk has grown. Return the size of the disk.

    ``before`` is the previous result, or 0 on the first call. Raises OSError.
    """
    below = record["below"]
    # unguarded: only the size is used
    if (file := record.get("file")) and os.stat(file).st_size - size_of(below) >= GROWTH_BYTES_MIN:
        loop_devices.update_size(below)
    rescan_size(below)
    size = size_of(below)
    if before and size - before >= GROWTH_BYTES_MIN and (name := record.get("crypt")):
        try:
            volumes.update_size(below, name, text_property(resource, "Passphrase"))
        except ClusterError as error:
            resource.log_warning(error.message)
    return size


def release_layers(
    record: Mapping[str, Any], *, grace_s: float, sync_s: float | None, warn: Callable[[str], None]
) -> None:
    """Unmount the disk and undo every layer. Raises ClusterError(``still-running``) if anything remains."""
    # A clean stop waits for a path, up to the limit that applies while the disk is online.
    with without_queueing(maps.maps_under(record.get("below", "")) if sync_s is not None else ()):
        _close_layers(record, grace_s, sync_s, warn)
    # Only now can no write of this node be waiting in a queue.
    if reserved := record.get("reserved"):
        reserved_disks.release_reservation(reserved, record["key"])
    multipath_disks.release(record, sync_s)


def _close_layers(record: Mapping[str, Any], grace_s: float, sync_s: float | None, warn: Callable[[str], None]) -> None:
    if device := record.get("device"):
        disk = MountedDisk(
            device=device,
            point=record["point"],
            kind=record.get("kind", ""),
            mount_id=record.get("mount_id"),
            file="" if record.get("crypt") else record.get("file", ""),
            attachment=record.get("attachment", ""),
        )
        release(disk, grace_s=grace_s, sync_s=sync_s, warn=warn)
        remove_barrier(record)
    if name := record.get("crypt"):
        volumes.lock(name)
    if names := volumes.split_name(record.get("volume", "")):
        if record.get("suspended"):
            volumes.remove_mapping(volumes.device_of(*names))  # The disk may belong to another node by now.
        else:
            volumes.deactivate(*names)


def find_use(disk: str) -> str | Activity:
    """Return how this node uses the disk now; empty if it does not. The cluster never stops or adopts such a user."""
    names = volumes.split_name(disk)
    path = volumes.device_of(*names) if names else disk
    if not os.path.exists(path):  # unguarded: a probe only reports who uses the device
        return ""
    for device in loop_devices.writers_of(path) if os.path.isfile(path) else [path]:  # unguarded: the same probe
        if points := [mount.point for mount in mounts() if mount.source.startswith("/") and mount.shows(device)]:
            return Activity(text=f"{disk} is mounted at {points[0]}")
        number = os.stat(device).st_rdev  # unguarded: the same probe
        if users := [*holders.kernel_users(number), *map(describe_process, holders.raw_writers(number, SEARCH_S))]:
            return Activity(text=f"{disk} is used by {users[0]}")
        if _stays_claimed(device):
            text = f"{disk} is in use; it may be mounted in a container, or have been unmounted lazily"
            return Activity(text=text, evidence=Evidence.CLAIMED)
    return ""


def _stays_claimed(device: str) -> bool:
    """Return whether the device stays claimed over several tests. Each test claims the device briefly, so a single one
    could be fooled by a concurrent test.
    """
    for _ in range(3):
        if is_free(device):
            return False
        cancellation.sleep(0.02)
    return True


def _use_of(device: str) -> str:
    points = [mount.point for mount in mounts() if mount.shows(device)]
    if points:
        return f"it is mounted at {points[0]}"
    return "another device is stacked on it, or it is mounted in another mount namespace"


def _renamed_disk_hint(resource: Resource) -> str:
    """Return a hint if the file system of a missing disk exists under another device name."""
    known = text_property(resource, "Signature")
    found = f"/dev/disk/by-uuid/{known}"
    if not known or not os.path.exists(found):  # unguarded: a link of udev
        return ""
    device = os.path.realpath(found)  # unguarded: a link of udev
    return (
        f". But its file system is on {device}: if that is right, have the resource use that disk"
        f" ({command('resource', 'set', resource.name)} Disk=...)"
    )

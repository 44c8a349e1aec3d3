"""What lies between a disk and its file system, made so that one node at a time has it.

======================  ===============================================================================================
the disk is             other nodes are kept from it by
======================  ===============================================================================================
a plain file            a lock that the kernel holds as long as the file is shown as a device
a disk, or its only     a persistent reservation, where the disk knows them; else nothing but the cluster's own rules
partition
VG/LV                   the system ID of the volume group
======================  ===============================================================================================

An encrypted disk (LUKS) is opened on top of that. Each step is written down before it is taken, and ``give_back``
undoes them in the opposite order.
"""

from __future__ import annotations

import contextlib
import os
import stat
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

from clussvc.linux import holders, loops, reserved_disks, volumes
from clussvc.linux.file_systems import (
    ENCRYPTED,
    KINDS,
    NOTHING_KNOWN,
    FileSystem,
    Run,
    is_free,
    is_write_protected,
    look_for_growth,
    read_directly,
    recognise,
    size_of,
)
from clussvc.linux.mount_namespaces import describe_process
from clussvc.linux.mounts import mount_at, mounts
from clussvc.linux.unmounting import MountedDisk, release
from clussvc.model.errors import ClusterError
from clussvc.model.probes import Activity, Evidence
from clussvc.resources.types.base import Resource, text_property

LOCK_PATIENCE_MS: Final = 100_000
"""How long the lock of another node is waited for: NFS keeps that of a dead one for up to 90 s."""

GROWTH_BYTES_MIN: Final = 1 << 20
"""Less is rounding."""

SEARCH_S: Final = 2.0
"""How long a probe searches for processes that have the device open."""

Note = Callable[..., None]
"""Writes down what is about to be made, by name."""


def take(
    resource: Resource, disk: str, run: Run, note: Note, until_mounted: contextlib.ExitStack
) -> tuple[str, FileSystem]:
    """The device on which the file system lies, for this node alone, and what it is.

    Raises ClusterError: ``no-disk``, ``disk-in-use``, ``owned-elsewhere``, ``locked``, ``no-file-system``.
    """
    device = _device_of(resource, disk, note, until_mounted)
    note(below=device)
    if not is_free(device):
        raise ClusterError("disk-in-use", f"{disk} is in use on this node already: {_use_of(device)}")
    if is_write_protected(device) and "ro" not in text_property(resource, "MountOptions").split(","):
        raise ClusterError(
            "disk-read-only", f"{disk} is write-protected on this node; MountOptions=ro mounts it as it is"
        )
    found = recognise(device, run)
    if found.kind == ENCRYPTED:
        name = f"clussvc-{resource.id}"
        note(crypt=name)
        device = volumes.unlock(device, name, text_property(resource, "Passphrase"))
        found = recognise(device, run)
    return device, found


def _device_of(resource: Resource, disk: str, note: Note, until_mounted: contextlib.ExitStack) -> str:
    if names := volumes.split_name(disk):
        note(volume=disk)
        if warning := volumes.take_group(names[0], resource.id):
            resource.log_warning(warning)
        return volumes.activate(*names)
    try:
        kind = os.stat(disk).st_mode
        if stat.S_ISREG(kind):
            patience_ms = min(LOCK_PATIENCE_MS, resource.pending_timeout_ms)
            device, keeper = resource.wait_until(lambda: loops.attach(disk), limit_ms=patience_ms)
            until_mounted.callback(os.close, keeper)
            if others := [each for each in loops.devices_of(disk) if each != device]:
                raise ClusterError("disk-in-use", f"{disk} is in use on this node already: {_use_of(others[0])}")
            note(file=disk, attachment=loops.attachment(device))
            return device
    except OSError as error:
        raise ClusterError(
            "no-disk", f"this node does not reach the disk {disk}: {error.strerror}{_elsewhere(resource)}"
        ) from error
    if not stat.S_ISBLK(kind):
        raise ClusterError("no-disk", f"{disk} is neither a block device nor a plain file")
    _reserve(resource, disk, note)
    return os.path.realpath(disk)


def _reserve(resource: Resource, disk: str, note: Note) -> None:
    whole = reserved_disks.whole_disk(disk)
    key = reserved_disks.key_of(resource.id, resource.node_name)
    if whole:
        note(reserved=whole, key=key)
        if reserved_disks.reserve(whole, key):
            return
        note(reserved="")
    note(shared=True)
    resource.log_information(f"{disk} has no reservation of its own: the cluster alone keeps other nodes from it")


def trouble_with(record: Mapping[str, Any], size_before: int) -> str:
    """Whether the disk has shrunk or another machine has taken it; empty: no. Raises OSError if it cannot be read."""
    read_directly(record["device"])
    size = size_of(record["below"])
    if file := record.get("file"):
        # A loop device keeps its size when its file is truncated, and returns zeros. The file may have been renamed.
        with contextlib.suppress(FileNotFoundError):
            size = min(size, os.stat(file).st_size)
    if size < size_before:
        return f"the disk has shrunk from {size_before} to {size} bytes"
    disk = record.get("reserved")
    if disk and not reserved_disks.is_reserved(disk, record["key"]):
        return f"another machine has taken the reservation of {disk}"
    return ""


def follow_growth(resource: Resource, record: Mapping[str, Any], before: int) -> int:
    """When the disk has grown, have all layers and the file system grow as well, while it is used.

    ``before`` is what this returned last: the size of the disk; 0: it was never asked. Raises OSError.
    """
    below = record["below"]
    if (file := record.get("file")) and os.stat(file).st_size - size_of(below) >= GROWTH_BYTES_MIN:
        loops.follow_size(below)
    look_for_growth(below)
    size = size_of(below)
    if before and size - before >= GROWTH_BYTES_MIN:
        resource.log_information(f"the disk has grown to {size >> 20} MB; the file system follows")
        if name := record.get("crypt"):
            try:
                volumes.follow_size(below, name, text_property(resource, "Passphrase"))
            except ClusterError as error:
                resource.log_warning(error.message)
        mount = mount_at(record["point"])
        tools = KINDS.get(mount.kind if mount else "", NOTHING_KNOWN)
        if tools.grow:
            resource.start_process((*tools.grow, record[tools.grows_by]), essential=False)
    return size


def give_back(record: Mapping[str, Any], *, grace_s: float, sync_s: float | None, tell: Callable[[str], None]) -> None:
    """Unmount it and undo every layer. Raises ClusterError(``still-running``) when something is left."""
    if device := record.get("device"):
        disk = MountedDisk(
            device=device,
            point=record["point"],
            kind=record.get("kind", ""),
            mount_id=record.get("mount_id"),
            file="" if record.get("crypt") else record.get("file", ""),
            attachment=record.get("attachment", ""),
        )
        release(disk, grace_s=grace_s, sync_s=sync_s, tell=tell)
    if name := record.get("crypt"):
        volumes.lock(name)
    if names := volumes.split_name(record.get("volume", "")):
        volumes.deactivate(*names)
    if reserved := record.get("reserved"):
        reserved_disks.give_back(reserved, record["key"])


def find_use(disk: str) -> str | Activity:
    """How this node uses the disk now; empty if it does not. The cluster never ends or adopts such a use."""
    names = volumes.split_name(disk)
    path = volumes.device_of(*names) if names else disk
    if not os.path.exists(path):
        return ""
    for device in loops.devices_of(path) if os.path.isfile(path) else [path]:
        if points := [mount.point for mount in mounts() if mount.source.startswith("/") and mount.shows(device)]:
            return Activity(text=f"{disk} is mounted at {points[0]}")
        number = os.stat(device).st_rdev
        if users := [*holders.kernel_users(number), *map(describe_process, holders.raw_writers(number, SEARCH_S))]:
            return Activity(text=f"{disk} is used by {users[0]}")
        if _stays_claimed(device):
            text = f"{disk} is in use; it may be mounted in a container, or have been unmounted lazily"
            return Activity(text=text, evidence=Evidence.CLAIMED)
    return ""


def _stays_claimed(device: str) -> bool:
    """The test for a claim is itself a brief claim, so one refusal may come from a concurrent test."""
    for _ in range(3):
        if is_free(device):
            return False
        time.sleep(0.02)
    return True


def _use_of(device: str) -> str:
    points = [mount.point for mount in mounts() if mount.shows(device)]
    if points:
        return f"it is mounted at {points[0]}"
    return "something is built on it, or it is mounted in another mount namespace"


def _elsewhere(resource: Resource) -> str:
    """A disk that is missing may be there under another name."""
    known = text_property(resource, "Signature")
    found = os.path.join("/dev/disk/by-uuid", known)
    if not known or not os.path.exists(found):
        return ""
    return (
        f". But its file system is on {os.path.realpath(found)}: if that is right, have the resource use that disk"
        f' (cluster res "{resource.name}" /priv Disk=...)'
    )

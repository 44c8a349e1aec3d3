"""Quorum device factory: selects the adapter for a path or URL."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable

from clussvc.consensus.devices.block_device import BlockDevice, ExclusiveDevice
from clussvc.consensus.devices.iscsi import IscsiDevice
from clussvc.consensus.devices.multipath_device import MultipathDevice
from clussvc.consensus.devices.shared_file import SharedFile, device_error
from clussvc.consensus.devices.type_device import TypeDevice, TypeProcess
from clussvc.consensus.devices.type_protocol import parse_url
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import QuorumDevice
from clussvc.system.storage.multipath import maps
from clussvc.system.storage.multipath.paths import ScsiPath, paths_of

PREPARE_IDLE_MS = 60_000
"""Idle timeout of a quorum type's process while the quorum is being prepared."""


def names_quorum_type(spec: str) -> bool:
    """Return whether ``spec`` names a quorum-capable resource type. Raises ClusterError(``device-unsuitable``)."""
    return parse_url(spec) is not None


def device_opener(spec: str, *, initiator: str, timeout_ms: int) -> Callable[[], QuorumDevice]:
    """Return a function that opens the disk. For a quorum type, all calls share one helper process."""
    if not spec.startswith("iscsi:") and names_quorum_type(spec):
        process = TypeProcess(spec, timeout_ms=timeout_ms)
        return lambda: TypeDevice(process, owns_process=False)
    return lambda: open_device(spec, initiator=initiator, timeout_ms=timeout_ms)


def open_device(spec: str, *, initiator: str, timeout_ms: int) -> QuorumDevice:
    """Open a block device, a regular file, ``iscsi://HOST[:PORT]/TARGET/LUN`` or ``TYPE://ARGUMENT``.

    The last form names a quorum-capable resource type, and opening it arbitrates for it. ``initiator`` is this node's
    iSCSI initiator name. Raises ClusterError: ``device-lost``, ``device-unsuitable``, ``reservation-conflict`` (another
    node won the arbitration).
    """
    if spec.startswith("iscsi:"):
        return IscsiDevice(spec, initiator=initiator, timeout_ms=timeout_ms)
    if names_quorum_type(spec):
        return TypeDevice(TypeProcess(spec, timeout_ms=timeout_ms, silence_ms=PREPARE_IDLE_MS), owns_process=True)
    if not os.path.isabs(spec):
        raise ClusterError(
            "device-unsuitable",
            f"{spec!r} is not a quorum device; give the absolute path of a device or of a file on shared storage, "
            "iscsi://HOST/TARGET/LUN, or TYPE://ARGUMENT",
        )
    try:
        mode = os.stat(spec).st_mode
    except OSError as error:
        raise device_error(spec, error) from error
    if stat.S_ISBLK(mode):
        return _open_block_device(spec)
    if stat.S_ISREG(mode):
        return SharedFile(spec)
    raise ClusterError("device-unsuitable", f"{spec} is neither a file nor a block device")


def _open_block_device(path: str) -> QuorumDevice:
    if problem := maps.single_path_problem(path):
        raise ClusterError("device-unsuitable", problem)
    disk = maps.map_at(path)
    if disk is None:
        return BlockDevice(path)
    if not any(disk.directory.glob("slaves/*")):
        raise ClusterError("device-lost", f"quorum disk {path} has no path; check that this node can reach the storage")
    if not disk.is_scsi():
        return ExclusiveDevice(path)
    return MultipathDevice(path, lambda: paths_of(disk, writable=True), ScsiPath(disk.directory.name))

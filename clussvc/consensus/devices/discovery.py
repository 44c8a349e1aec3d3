"""Disk discovery: inspects a prospective quorum disk, and lists this machine's disks that could serve as one."""

from __future__ import annotations

import json
import os
import re
import stat
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clussvc.quorum.disk.layout import DISK_BYTES_MIN
from clussvc.system.storage.mounts import SHARED_FILE_SYSTEMS, mount_over, mounts, unescaped

TOOL_TIMEOUT_S = 10.0
SHARED_TRANSPORTS = ("iscsi", "fc", "fcoe", "srp")
"""Transports that indicate a shared disk. SAS is not included: most SAS disks are local and the shared ones cannot be
told apart, so they must be named explicitly.
"""
FABRICS = ("tcp", "rdma", "fc", "loop")
"""NVMe transports that indicate a shared disk. Other NVMe disks are local (pcie)."""
STABLE_NAMES = ("dm-uuid-mpath-", "wwn-", "nvme-eui.", "nvme-uuid.", "nvme-", "scsi-3", "scsi-")
"""Prefixes of device names that are stable across reboots and machines, best first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeviceFacts:
    """Facts about a device or file. An empty string means that no objection is known."""

    path: str
    size_bytes: int = 0
    used_by: str = ""
    """What currently uses it on this machine."""
    signature: str = ""
    """What it appears to contain, such as a file system, a partition table or another cluster's lock space."""
    hints: tuple[str, ...] = ()
    """Warnings about the storage, as sentences."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainingFileSystem:
    """The file system that contains a file."""

    kind: str = ""
    """The kernel's name for the file system type; empty if unknown."""
    options: tuple[str, ...] = ()

    @property
    def shared(self) -> bool:
        """Whether other machines can mount it at the same time."""
        return self.kind in SHARED_FILE_SYSTEMS


def file_system_of(path: str, mountinfo: str | None = None) -> ContainingFileSystem:
    """Return the file system of the longest mount point above ``path``. Of stacked mounts, the latest counts."""
    mount = mount_over(path, mountinfo)
    return ContainingFileSystem(kind=mount.kind, options=mount.options) if mount is not None else ContainingFileSystem()


def mount_source_of(path: str, mountinfo: str | None = None) -> str:
    """Return the source of the mount above ``path`` (a device, or a server and export), or an empty string."""
    mount = mount_over(path, mountinfo)
    return mount.source if mount is not None else ""


def storage_hints(system: ContainingFileSystem) -> tuple[str, ...]:
    """Return warnings about using a file on this file system as the quorum disk of several nodes."""
    if not system.kind:
        return ()
    if not system.shared:
        return (
            f"it is on {system.kind}, a local file system; other nodes must see the same file at that path, or they "
            "can never own the quorum",
        )
    hints = []
    if system.kind.startswith("nfs"):
        if "noac" not in system.options:
            hints.append("it is on NFS mounted without 'noac'; mount it with noac,hard")
        if "soft" in system.options:
            hints.append("it is on NFS mounted 'soft', so writes may be lost; mount it with noac,hard")
    if system.kind in ("cifs", "smb3") and "cache=none" not in system.options:
        hints.append("it is on an SMB share that may return stale data; mount it with cache=none")
    if system.kind in ("cifs", "smb3") and "echo_interval=1" not in system.options:
        hints.append("a failed SMB server is noticed only after minutes; mount the share with echo_interval=1")
    return tuple(hints)


def examine(path: str) -> DeviceFacts:
    """Inspect a device or file without writing to it. A path that does not exist locally yields no facts."""
    try:
        mode = os.stat(path)
    except OSError:
        return DeviceFacts(path=path)
    number = (os.major(mode.st_rdev), os.minor(mode.st_rdev)) if stat.S_ISBLK(mode.st_mode) else None
    sys, swaps = Path("/sys"), Path("/proc/swaps").read_text()
    used_by = loop_device_using(path, sys) or swap_using(path, swaps)
    hints: tuple[str, ...] = ()
    if number is not None:
        used_by = block_used_by(number, sys, None, swaps) or used_by
        size_bytes = _block_bytes(number, sys)
        if (stable := stable_name(path)) != path and re.fullmatch(r"/dev/(sd|nvme|vd|dm-)[^/]*", path):
            hints = (f"{path} may be a different disk after a reboot; {stable} is a stable name",)
    else:
        size_bytes, hints = mode.st_size, storage_hints(file_system_of(path))
    return DeviceFacts(path=path, size_bytes=size_bytes, used_by=used_by, signature=_signature(path), hints=hints)


def _block_bytes(number: tuple[int, int], sys: Path) -> int:
    """Return the size of a block device, or 0 if the kernel does not report it."""
    try:
        return int((sys / "dev" / "block" / "{}:{}".format(*number) / "size").read_text()) * 512
    except OSError, ValueError:
        return 0


def loop_device_using(path: str, sys: Path) -> str:
    """Describe the loop device that is backed by this file or device, or return an empty string."""
    wanted = os.path.realpath(path)
    for backing_file in sorted((sys / "block").glob("loop*/loop/backing_file")):
        try:
            if os.path.realpath(backing_file.read_text().rstrip("\n")) == wanted:
                return f"it backs the loop device /dev/{backing_file.parent.parent.name}"
        except OSError:
            continue
    return ""


def swap_using(path: str, swaps: str) -> str:
    """Describe the file's use as swap, or return an empty string."""
    wanted = os.path.realpath(path)
    names = [unescaped(line.split()[0]) for line in swaps.splitlines()[1:] if line.strip()]
    return "it is used as swap" if any(os.path.realpath(name) == wanted for name in names) else ""


def block_used_by(number: tuple[int, int], sys: Path, mountinfo: str | None, swaps: str) -> str:
    """Describe how a block device or one of its partitions is in use: mounted, as swap, or under another device."""
    directory = sys / "dev" / "block" / "{}:{}".format(*number)
    parts = [directory, *(entry.parent for entry in directory.glob("*/partition"))]
    mounted: dict[str, str] = {}
    for mount in mounts(mountinfo):
        mounted[mount.device] = mount.point
        # Btrfs and others use an anonymous device number, so only the source identifies the device.
        if mount.source.startswith("/dev/"):
            mounted[os.path.basename(os.path.realpath(mount.source))] = mount.point
    swapping = {Path(line.split()[0]).name for line in swaps.splitlines()[1:] if line.strip()}
    for part in parts:
        try:
            which, name = (part / "dev").read_text().strip(), part.resolve().name
        except OSError:
            continue
        if point := mounted.get(which) or mounted.get(name):
            return f"{name} is mounted at {point}"
        if name in swapping:
            return f"{name} is used as swap"
        holders = sorted(entry.name for entry in (part / "holders").glob("*"))
        if holders:
            return f"{name} is part of {', '.join(holders)}"
    return ""


def _signature(path: str) -> str:
    """Return what blkid finds, or an empty string if blkid is not installed."""
    try:
        found = subprocess.run(
            ["blkid", "-p", "-o", "export", path], capture_output=True, text=True, check=False, timeout=TOOL_TIMEOUT_S
        )
    except OSError, subprocess.TimeoutExpired:
        return ""
    return signature_of(found.stdout)


def signature_of(text: str) -> str:
    """Describe the output of blkid."""
    fields = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    if "TYPE" in fields:
        label = f" labeled {fields['LABEL']!r}" if fields.get("LABEL") else ""
        return f"a {fields['TYPE']} ({fields.get('USAGE', 'data')}){label}"
    if "PTTYPE" in fields:
        return f"a partition table ({fields['PTTYPE']})"
    return ""


def stable_name(path: str, directory: Path = Path("/dev/disk/by-id")) -> str:
    """Return a persistent name for the disk, or ``path`` if there is none. /dev/sdb can change with a reboot."""
    real = os.path.realpath(path)
    links = sorted(directory.iterdir()) if directory.is_dir() else []
    found = [str(link) for link in links if os.path.realpath(link) == real]
    for prefix in STABLE_NAMES:
        for name in found:
            if os.path.basename(name).startswith(prefix):
                return name
    return path


def over_fabric(name: str, sys: Path = Path("/sys")) -> bool:
    """Return whether an NVMe disk, such as nvme0n1, is attached over a network."""
    device = sys / "block" / name / "device"
    transports = [device / "transport", *device.glob("nvme*/transport")]
    return any(each.is_file() and each.read_text().strip() in FABRICS for each in transports)


def candidates() -> tuple[DeviceFacts, ...]:
    """Return the possible quorum disks, smallest first: shared, unused, empty and larger than 50 MB (as in MSCS)."""
    columns = "PATH,SIZE,TYPE,TRAN,RO,FSTYPE,PTTYPE,MOUNTPOINTS"
    try:
        found = subprocess.run(
            ["lsblk", "--json", "--bytes", "--output", columns],
            capture_output=True,
            text=True,
            check=False,
            timeout=TOOL_TIMEOUT_S,
        )
        listed = json.loads(found.stdout)["blockdevices"]
    except OSError, ValueError, KeyError, subprocess.TimeoutExpired:
        return ()
    free = [examine(stable_name(each.path)) for each in shared_disks(listed)]
    return tuple(each for each in free if not each.used_by and not each.signature)


def shared_disks(listed: Iterable[Mapping[str, Any]], sys: Path = Path("/sys")) -> list[DeviceFacts]:
    """Select the shared, apparently empty disks from the output of lsblk.

    A multipath device is listed under each of its paths, and the paths themselves must not be used.
    """
    found: dict[str, int] = {}
    for disk in listed:
        over = [child for child in disk.get("children") or () if child.get("type") == "mpath"]
        used = over or [disk]
        for each in used:
            shared = bool(over) or disk.get("tran") in SHARED_TRANSPORTS
            shared = shared or (disk.get("tran") == "nvme" and over_fabric(Path(str(disk["path"])).name, sys))
            mounted = any(each.get("mountpoints") or ())
            empty = not (each.get("children") or each.get("fstype") or each.get("pttype") or mounted)
            large = int(each.get("size") or 0) > DISK_BYTES_MIN
            if shared and empty and large and not each.get("ro") and each.get("type") in ("disk", "mpath"):
                found[str(each["path"])] = int(each["size"])
    return [DeviceFacts(path=path, size_bytes=size) for path, size in sorted(found.items(), key=lambda one: one[1])]

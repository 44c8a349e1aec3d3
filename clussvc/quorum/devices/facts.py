"""What this machine says of a disk before it becomes a quorum disk, and which of its disks could become one."""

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

from clussvc.linux.mounts import mount_over, unescaped
from clussvc.quorum_disk.layout import DISK_BYTES_MIN

TOOL_TIMEOUT_S = 10.0
SHARED_TRANSPORTS = ("iscsi", "fc", "fcoe", "srp")
"""Ways to a disk that several machines have. SAS is none of them: most of its disks belong to one machine, and nothing
tells those apart that do not, so they have to be named."""
FABRICS = ("tcp", "rdma", "fc", "loop")
"""The same for NVMe, whose disks are otherwise in the machine itself (pcie)."""
STABLE_NAMES = ("dm-uuid-mpath-", "wwn-", "nvme-eui.", "nvme-uuid.", "nvme-", "scsi-3", "scsi-")
"""How names of disks begin that mean the same disk after the next start and on other machines, the best first."""
SHARED_SYSTEMS = (
    "nfs", "nfs4", "gfs2", "ocfs2", "ceph", "lustre", "cifs", "smb3", "gpfs", "beegfs", "9p", "virtiofs", "afs",
    "fuse.glusterfs", "fuse.ceph", "fuse.moosefs",
)  # fmt: skip
"""File systems that several machines can have at the same time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeviceFacts:
    """What lies at a place. Empty texts mean that nothing is known against it."""

    place: str
    size_bytes: int = 0
    used_by: str = ""
    """Who works with it now on this machine."""
    signature: str = ""
    """What seems to lie on it: a file system, a table of partitions, another cluster's lock space."""
    hints: tuple[str, ...] = ()
    """What to mind about the storage itself, in sentences."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystem:
    """Where a file lies."""

    kind: str = ""
    """As the kernel calls it; empty: nobody knows."""
    options: tuple[str, ...] = ()

    @property
    def shared(self) -> bool:
        """Whether other machines can have it at the same time."""
        return self.kind in SHARED_SYSTEMS


def file_system_of(path: str, mountinfo: str | None = None) -> FileSystem:
    """The file system of the longest mount point above the path, the latest if several were made there."""
    mount = mount_over(path, mountinfo)
    return FileSystem(kind=mount.kind, options=mount.options) if mount is not None else FileSystem()


def mount_source_of(path: str, mountinfo: str | None = None) -> str:
    """What is mounted there, as the kernel calls it: a device, or a server and what it serves; empty: nobody knows."""
    mount = mount_over(path, mountinfo)
    return mount.source if mount is not None else ""


def storage_hints(system: FileSystem) -> tuple[str, ...]:
    """What an administrator should know about a file there that is to be the quorum disk of several nodes."""
    if not system.kind:
        return ()
    if not system.shared:
        return (
            f"it lies on {system.kind}, a file system of this machine alone; other nodes must find the same file under"
            " that name, or they can never own the quorum",
        )
    hints = []
    if system.kind.startswith("nfs"):
        if "noac" not in system.options:
            hints.append("it lies on NFS that is mounted without 'noac'; mount it with noac,hard")
        if "soft" in system.options:
            hints.append("it lies on NFS that is mounted 'soft', so writes may be lost; mount it with noac,hard")
    if system.kind in ("cifs", "smb3") and "cache=none" not in system.options:
        hints.append("it lies on a share of SMB that may show old content; mount it with cache=none")
    if system.kind in ("cifs", "smb3") and "echo_interval=1" not in system.options:
        hints.append("a server of SMB that is gone is noticed after minutes; mount it with echo_interval=1")
    return tuple(hints)


def examine(place: str) -> DeviceFacts:
    """Look at a device or file without writing; places that this machine has no node for tell nothing."""
    try:
        mode = os.stat(place)
    except OSError:
        return DeviceFacts(place=place)
    number = (os.major(mode.st_rdev), os.minor(mode.st_rdev)) if stat.S_ISBLK(mode.st_mode) else None
    sys, swaps = Path("/sys"), Path("/proc/swaps").read_text()
    used_by = loop_over(place, sys) or swap_at(place, swaps)
    hints: tuple[str, ...] = ()
    if number is not None:
        used_by = block_used_by(number, sys, Path("/proc/self/mountinfo").read_text(), swaps) or used_by
        size_bytes = _block_bytes(number, sys)
        if (stable := stable_name(place)) != place and re.fullmatch(r"/dev/(sd|nvme|vd|dm-)[^/]*", place):
            hints = (f"{place} may be another disk after the next start; {stable} never is",)
    else:
        size_bytes, hints = mode.st_size, storage_hints(file_system_of(place))
    return DeviceFacts(place=place, size_bytes=size_bytes, used_by=used_by, signature=_signature(place), hints=hints)


def _block_bytes(number: tuple[int, int], sys: Path) -> int:
    """The size of a block device; 0 if the kernel does not tell."""
    try:
        return int((sys / "dev" / "block" / "{}:{}".format(*number) / "size").read_text()) * 512
    except (OSError, ValueError):
        return 0


def loop_over(place: str, sys: Path) -> str:
    """Which loop device shows the content of that file or device as its own; empty: none."""
    wanted = os.path.realpath(place)
    for told in sorted((sys / "block").glob("loop*/loop/backing_file")):
        try:
            if os.path.realpath(told.read_text().rstrip("\n")) == wanted:
                return f"the loop device /dev/{told.parent.parent.name} is made of it"
        except OSError:
            continue
    return ""


def swap_at(place: str, swaps: str) -> str:
    """Whether a file is used as swap; empty: it is not."""
    wanted = os.path.realpath(place)
    names = [unescaped(line.split()[0]) for line in swaps.splitlines()[1:] if line.strip()]
    return "it is used as swap" if any(os.path.realpath(name) == wanted for name in names) else ""


def block_used_by(number: tuple[int, int], sys: Path, mountinfo: str, swaps: str) -> str:
    """Where a block device or one of its partitions is mounted or used as swap, or what is built on it."""
    folder = sys / "dev" / "block" / "{}:{}".format(*number)
    parts = [folder, *(entry.parent for entry in folder.glob("*/partition"))]
    mounted: dict[str, str] = {}
    for line in mountinfo.splitlines():
        fields = line.split()
        if len(fields) > 4:
            mounted[fields[2]] = fields[4]
            # Btrfs and others mount under a number that is no device's; the name behind the dash is.
            source = line.partition(" - ")[2].split()[1:2]
            mounted.update(
                (os.path.basename(os.path.realpath(name)), fields[4]) for name in source if name.startswith("/dev/")
            )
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
            return f"{name} is a part of {', '.join(holders)}"
    return ""


def _signature(place: str) -> str:
    """What blkid finds; nothing where that program is missing."""
    try:
        found = subprocess.run(
            ["blkid", "-p", "-o", "export", place], capture_output=True, text=True, check=False, timeout=TOOL_TIMEOUT_S
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return signature_of(found.stdout)


def signature_of(text: str) -> str:
    """The answer of blkid in words."""
    told = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    if "TYPE" in told:
        label = f" called {told['LABEL']!r}" if told.get("LABEL") else ""
        return f"a {told['TYPE']} ({told.get('USAGE', 'data')}){label}"
    if "PTTYPE" in told:
        return f"a table of partitions ({told['PTTYPE']})"
    return ""


def stable_name(place: str, folder: Path = Path("/dev/disk/by-id")) -> str:
    """A name that means this disk for ever: /dev/sdb may be another one after the next start. The same name if there is
    none."""
    real = os.path.realpath(place)
    links = sorted(folder.iterdir()) if folder.is_dir() else []
    found = [str(link) for link in links if os.path.realpath(link) == real]
    for beginning in STABLE_NAMES:
        for name in found:
            if os.path.basename(name).startswith(beginning):
                return name
    return place


def has_paths(place: str, sys: Path = Path("/sys")) -> bool:
    """Whether the kernel reaches the disk on several paths, each of which registers for itself. One that comes later is
    not registered, and a dead one keeps all from it, so no reservation is relied on there."""
    try:
        number = os.stat(place).st_rdev
        told = (sys / "dev" / "block" / f"{os.major(number)}:{os.minor(number)}" / "dm" / "uuid").read_text()
    except OSError:
        return False
    return told.startswith("mpath-")


def over_fabric(name: str, sys: Path = Path("/sys")) -> bool:
    """Whether an NVMe disk, such as nvme0n1, is reached over a network."""
    device = sys / "block" / name / "device"
    told = [device / "transport", *device.glob("nvme*/transport")]
    return any(each.is_file() and each.read_text().strip() in FABRICS for each in told)


def candidates() -> tuple[DeviceFacts, ...]:
    """The disks of this machine that could be the quorum disk: shared, free, empty, larger than 50 MB (MSCS); the
    smallest first."""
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
    except (OSError, ValueError, KeyError, subprocess.TimeoutExpired):
        return ()
    free = [examine(stable_name(each.place)) for each in shared_disks(listed)]
    return tuple(each for each in free if not each.used_by and not each.signature)


def shared_disks(listed: Iterable[Mapping[str, Any]], sys: Path = Path("/sys")) -> list[DeviceFacts]:
    """Of what lsblk lists, the disks that several machines can have and that nothing is known to lie on.

    A disk with several paths is listed below each of them; the paths themselves are not to be used then.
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
    return [DeviceFacts(place=place, size_bytes=size) for place, size in sorted(found.items(), key=lambda one: one[1])]

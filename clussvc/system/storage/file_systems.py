"""File system tools: identifies the file system on a disk, checks it (fsck), and grows it online.

Checking differs by type. ext2, ext3 and ext4 are meant to be checked before every mount, which is quick unless there is
damage. XFS and btrfs recover from a crash at mount time; their checkers are only for damage and read the whole file
system.
"""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError


class FsckResult(Enum):
    """The result of a file system check."""

    CLEAN = "clean"
    REPAIRED = "repaired"
    DAMAGED = "damaged"
    UNKNOWN = "not checked"
    """The checker could not run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystemTools:
    """The commands for one file system type. The device or mount point is appended to each."""

    package: str = ""
    """The Debian package with these programs."""
    quick: Sequence[str] = ()
    """The check to run before every mount; empty if there is none."""
    thorough: Sequence[str] = ()
    """A full check, with the repairs that cannot lose data."""
    read_only_check: Sequence[str] = ()
    """A full check that changes nothing."""
    replay: Sequence[str] = ()
    """Replays the journal after a crash. Until then, ``read_only_check`` mistakes unfinished changes for damage."""
    replays_by_mount: bool = False
    """Only a mount replays the journal."""
    repair: str = ""
    """The command with which an administrator repairs damage."""
    verdicts: Mapping[int, FsckResult] = field(default_factory=dict)
    grow: Sequence[str] = ()
    grows_by: str = "point"
    """The argument of ``grow``: the mount point or the device."""


_EXT: Final = FileSystemTools(
    package="e2fsprogs",
    quick=("e2fsck", "-p"),
    thorough=("e2fsck", "-f", "-p"),
    read_only_check=("e2fsck", "-f", "-n"),
    replay=("e2fsck", "-p", "-E", "journal_only"),
    repair="e2fsck -f",
    # The status is a bit mask; 2 only requests a reboot after the root file system was repaired.
    verdicts={0: FsckResult.CLEAN, 1: FsckResult.REPAIRED, 2: FsckResult.REPAIRED, 3: FsckResult.REPAIRED}
    | dict.fromkeys(range(4, 8), FsckResult.DAMAGED),
    grow=("resize2fs",),
    grows_by="device",
)
KINDS: Final[Mapping[str, FileSystemTools]] = {
    "ext2": _EXT,
    "ext3": _EXT,
    "ext4": _EXT,
    "xfs": FileSystemTools(
        package="xfsprogs",
        thorough=("xfs_repair", "-n"),
        read_only_check=("xfs_repair", "-n"),
        replays_by_mount=True,
        repair="xfs_repair; its option -L discards the latest changes",
        verdicts={0: FsckResult.CLEAN, 1: FsckResult.DAMAGED},
        grow=("xfs_growfs",),
    ),
    "btrfs": FileSystemTools(
        package="btrfs-progs",
        thorough=("btrfs", "check", "--readonly"),
        read_only_check=("btrfs", "check", "--readonly"),
        repair="btrfs scrub, or btrfs check",
        verdicts={0: FsckResult.CLEAN, 1: FsckResult.DAMAGED},
        grow=("btrfs", "filesystem", "resize", "max"),
    ),
}
ENCRYPTED: Final = "crypto_LUKS"
"""The type that blkid(8) reports for an encrypted disk."""
UNKNOWN_KIND: Final = FileSystemTools(repair="the checker of that file system")

Run = Callable[[Sequence[str]], tuple[int, str]]
"""Runs a command and returns its status and output."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystem:
    """The file system on a disk."""

    kind: str
    uuid: str = ""
    label: str = ""

    @property
    def tools(self) -> FileSystemTools:
        """The commands for this file system type."""
        return KINDS.get(self.kind, UNKNOWN_KIND)


def recognise(device: str, run: Run) -> FileSystem:
    """Identify the file system on a device. Raises ClusterError(``no-file-system``), which describes what is there
    instead.
    """
    status, output = run(("blkid", "-p", "-o", "export", device))
    facts = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
    if facts.get("TYPE") == ENCRYPTED or (facts.get("USAGE") == "filesystem" and facts.get("TYPE")):
        return FileSystem(kind=facts["TYPE"], uuid=facts.get("UUID", ""), label=facts.get("LABEL", ""))
    if "TYPE" in facts:
        what = f"it holds {facts['TYPE']}, which is not a file system"
    elif "PTTYPE" in facts:
        what = "it holds a partition table: name one of its partitions, such as /dev/disk/by-id/...-part1"
    elif status == 8:
        what = "it holds the signatures of several; remove the old ones with wipefs"
    else:
        what = "it is empty, damaged at its start, or unreadable: create one with mkfs if no data would be lost"
    raise ClusterError("no-file-system", f"{device} has no recognised file system: {what}")


def fsck_result(found: FileSystem, status: int) -> FsckResult:
    """Interpret the exit status of a checker."""
    return found.tools.verdicts.get(status, FsckResult.UNKNOWN)


def size_of(device: str) -> int:
    """Return the current size of a block device in bytes. Raises OSError."""
    file = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.lseek(file, 0, os.SEEK_END)
    finally:
        os.close(file)


def rescan_size(device: str) -> None:
    """Have the kernel re-read the size of a SCSI disk. Other disks report changes by themselves."""
    with contextlib.suppress(OSError):
        Path("/sys/class/block", os.path.basename(device), "device", "rescan").write_text("1")


def read_directly(device: str) -> bytes:
    """Read the first block from the device itself, bypassing the cache. Raises OSError if that fails."""
    file = os.open(device, os.O_RDONLY | os.O_CLOEXEC | os.O_DIRECT)
    try:
        # Direct I/O needs an aligned buffer.
        with mmap.mmap(-1, mmap.PAGESIZE) as buffer:
            if os.preadv(file, [buffer], 0) < mmap.PAGESIZE:
                raise OSError(errno.EIO, "its first block cannot be read")
            return buffer[:]
    finally:
        os.close(file)


def io_statistics(device: str) -> str:
    """Return the kernel's I/O counters for a device, which change with every read or write; empty if it is gone."""
    try:
        number = os.stat(device).st_rdev
        return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat").read_text()
    except OSError:
        return ""


def is_write_protected(device: str) -> bool:
    """Return whether the device is read-only. Raises OSError."""
    number = os.stat(device).st_rdev
    return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/ro").read_text().strip() == "1"


def is_free(device: str) -> bool:
    """Return whether the device is unclaimed on this machine: not mounted in any namespace, and with nothing stacked on
    it.

    Raises OSError.
    """
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_CLOEXEC | os.O_EXCL))
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        return False
    return True

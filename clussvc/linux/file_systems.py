"""File systems as a cluster needs them: what lies on a disk, whether it is whole, and how it grows while it is used.

Each kind has its own idea of a check. Those of ext2, ext3 and ext4 are meant to be checked before every mount, which
takes a moment unless there is damage. XFS and btrfs repair at the mount what a crash has left, and their checkers are
for damage alone; they read all of it.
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


class Verdict(Enum):
    """What a checker has found."""

    CLEAN = "clean"
    REPAIRED = "repaired"
    DAMAGED = "damaged"
    UNKNOWN = "not checked"
    """It could not look."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """One kind of file system; commands lack the device or the mount point at their end."""

    package: str = ""
    """Of Debian, with these programs."""
    quick: Sequence[str] = ()
    """The check that belongs before every mount; empty: there is none."""
    thorough: Sequence[str] = ()
    """All of it, and repairs where nothing can be lost by that."""
    look: Sequence[str] = ()
    """All of it, without changing anything."""
    replay: Sequence[str] = ()
    """Replays the journal after a crash. Until then, ``look`` mistakes unfinished changes for damage."""
    replays_by_mount: bool = False
    """Only a mount replays the journal."""
    repair: str = ""
    """What a person does about damage."""
    verdicts: Mapping[int, Verdict] = field(default_factory=dict)
    grow: Sequence[str] = ()
    grows_by: str = "point"
    """What ``grow`` is told: the mount point, or the device."""


_EXT: Final = Kind(
    package="e2fsprogs",
    quick=("e2fsck", "-p"),
    thorough=("e2fsck", "-f", "-p"),
    look=("e2fsck", "-f", "-n"),
    replay=("e2fsck", "-p", "-E", "journal_only"),
    repair="e2fsck -f",
    # The statuses are sums; 2 only asks for a restart of the machine whose root was repaired.
    verdicts={0: Verdict.CLEAN, 1: Verdict.REPAIRED, 2: Verdict.REPAIRED, 3: Verdict.REPAIRED}
    | dict.fromkeys(range(4, 8), Verdict.DAMAGED),
    grow=("resize2fs",),
    grows_by="device",
)
KINDS: Final[Mapping[str, Kind]] = {
    "ext2": _EXT,
    "ext3": _EXT,
    "ext4": _EXT,
    "xfs": Kind(
        package="xfsprogs",
        thorough=("xfs_repair", "-n"),
        look=("xfs_repair", "-n"),
        replays_by_mount=True,
        repair="xfs_repair; its option -L discards the latest changes",
        verdicts={0: Verdict.CLEAN, 1: Verdict.DAMAGED},
        grow=("xfs_growfs",),
    ),
    "btrfs": Kind(
        package="btrfs-progs",
        thorough=("btrfs", "check", "--readonly"),
        look=("btrfs", "check", "--readonly"),
        repair="btrfs scrub, or btrfs check",
        verdicts={0: Verdict.CLEAN, 1: Verdict.DAMAGED},
        grow=("btrfs", "filesystem", "resize", "max"),
    ),
}
ENCRYPTED: Final = "crypto_LUKS"
"""What lies on an encrypted disk, by the word of blkid(8)."""
NOTHING_KNOWN: Final = Kind(repair="the checker of that file system")

Run = Callable[[Sequence[str]], tuple[int, str]]
"""Runs a command to its end: status and output."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystem:
    """What lies on a disk."""

    kind: str
    uuid: str = ""
    label: str = ""

    @property
    def tools(self) -> Kind:
        """What there is for its kind."""
        return KINDS.get(self.kind, NOTHING_KNOWN)


def recognise(device: str, run: Run) -> FileSystem:
    """What lies on that device. Raises ClusterError(``no-file-system``), which says what is there instead."""
    status, output = run(("blkid", "-p", "-o", "export", device))
    told = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
    if told.get("TYPE") == ENCRYPTED or (told.get("USAGE") == "filesystem" and told.get("TYPE")):
        return FileSystem(kind=told["TYPE"], uuid=told.get("UUID", ""), label=told.get("LABEL", ""))
    if "TYPE" in told:
        what = f"it holds {told['TYPE']}, which is no file system"
    elif "PTTYPE" in told:
        what = "it holds a table of partitions: name one of its partitions, such as /dev/disk/by-id/...-part1"
    elif status == 8:
        what = "it holds traces of several; remove the old ones with wipefs"
    else:
        what = (
            "it is empty, damaged at its beginning, or cannot be read: make one with mkfs, if nothing is lost by that"
        )
    raise ClusterError("no-file-system", f"{device} has no file system that is known here: {what}")


def judge(found: FileSystem, status: int) -> Verdict:
    """What the exit status of a checker means."""
    return found.tools.verdicts.get(status, Verdict.UNKNOWN)


def size_of(device: str) -> int:
    """The bytes of a block device now. Raises OSError."""
    file = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.lseek(file, 0, os.SEEK_END)
    finally:
        os.close(file)


def look_for_growth(device: str) -> None:
    """Have the kernel ask a SCSI disk for its size, which it does not do by itself; others tell theirs."""
    with contextlib.suppress(OSError):
        Path("/sys/class/block", os.path.basename(device), "device", "rescan").write_text("1")


def sync_folder(point: str) -> None:
    """Raises OSError when the file system does not write any more."""
    folder = os.open(point, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def read_directly(device: str) -> None:
    """Read the first block from the device itself, bypassing the cache. Raises OSError if that fails."""
    file = os.open(device, os.O_RDONLY | os.O_CLOEXEC | os.O_DIRECT)
    try:
        # Direct I/O needs an aligned buffer.
        with mmap.mmap(-1, mmap.PAGESIZE) as buffer:
            if os.preadv(file, [buffer], 0) < mmap.PAGESIZE:
                raise OSError(errno.EIO, "its first block cannot be read")
    finally:
        os.close(file)


def work_done(device: str) -> str:
    """What the kernel counts of a device: it changes as long as something is read or written. Empty: it is gone."""
    try:
        number = os.stat(device).st_rdev
        return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat").read_text()
    except OSError:
        return ""


def is_write_protected(device: str) -> bool:
    """Whether nobody can write to the device at all. Raises OSError."""
    number = os.stat(device).st_rdev
    return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/ro").read_text().strip() == "1"


def is_free(device: str) -> bool:
    """Whether nothing of this machine has claimed the device: no mount in any namespace, nothing built on it.

    Raises OSError.
    """
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_CLOEXEC | os.O_EXCL))
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        return False
    return True

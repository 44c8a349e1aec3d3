"""What is mounted where on this machine, by the kernel's own table (proc_pid_mountinfo(5))."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True, kw_only=True)
class Mount:
    """One line of the table."""

    number: int
    """By which the kernel knows this mount, in this mount namespace alone."""
    parent: int
    """The number of the mount that it is attached to."""
    root: str
    """The directory of the file system that it shows; not ``/`` for the bind mount of a subdirectory."""
    device: str
    """MAJOR:MINOR of the file system; for btrfs a number of its own."""
    point: str
    kind: str
    """The file system as the kernel calls it."""
    source: str
    """What is mounted: a device, or a server and what it serves."""
    options: tuple[str, ...]
    """Those of the mount, then those of the file system, in which ``ro`` says that the kernel writes no more."""

    @property
    def read_only(self) -> bool:
        """Whether nothing can be written there. After an error, ext4 of newer kernels does not report ``ro``."""
        return not {"ro", "emergency_ro", "shutdown"}.isdisjoint(self.options)

    @property
    def device_number(self) -> int:
        """The device in the form of ``st_dev``."""
        major, minor = self.device.split(":")
        return os.makedev(int(major), int(minor))

    def shows(self, device: str) -> bool:
        """Whether that device is mounted there, whichever of its names the kernel was told."""
        return os.path.realpath(self.source) == os.path.realpath(device)


def mounts(mountinfo: str | None = None) -> list[Mount]:
    """All mounts, in the order in which they were made; ``mountinfo``: the text of such a table."""
    text = os.fsdecode(Path("/proc/self/mountinfo").read_bytes()) if mountinfo is None else mountinfo
    return list(_parsed(text))


def _parsed(text: str) -> Iterator[Mount]:
    for line in text.split("\n"):
        before, _, behind = line.partition(" - ")
        fields, rest = before.split(" "), behind.split(" ")
        if len(fields) < 6 or not behind:
            continue
        options = (*fields[5].split(","), *(rest[2].split(",") if len(rest) > 2 else ()))
        yield Mount(
            number=int(fields[0]),
            parent=int(fields[1]),
            root=unescaped(fields[3]),
            device=fields[2],
            point=unescaped(fields[4]),
            kind=rest[0],
            source=unescaped(rest[1]) if len(rest) > 1 else "",
            options=options,
        )


def unescaped(text: str) -> str:
    """A path of the kernel's tables, which write blanks and the like as \\040."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), text)


def mount_over(path: str, mountinfo: str | None = None) -> Mount | None:
    """The mount on which a path lies: the longest one above it, the latest if several were made there."""
    where = Path(path).resolve()
    best = None
    for mount in mounts(mountinfo):
        point = Path(mount.point)
        if where.is_relative_to(point) and (best is None or len(point.parts) >= len(Path(best.point).parts)):
            best = mount
    return best


def mount_at(point: str, source: str = "") -> Mount | None:
    """What is mounted at exactly that folder, the latest if there are several; of that source, if one is given."""
    found = [mount for mount in mounts() if mount.point == point and (not source or mount.shows(source))]
    return found[-1] if found else None

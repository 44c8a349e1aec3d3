"""Releases the locks of a frozen process on the files that it writes, and takes them again on its behalf.

QEMU protects its disk images with open file description (OFD) locks, which NFS and cluster file systems show to other
machines. Such a lock belongs to the open file and not to the process, so a duplicate of the descriptor can change it.
pidfd_getfd(2) provides the duplicate, since Linux 5.6.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import re
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.syscalls import pidfd_getfd, pidfd_open

_FLOCK: Final = struct.Struct("@hhqqi4x")
"""struct flock: type, whence, start, length and pid."""
_OFD_LOCK: Final = re.compile(r"^lock:\s+\d+: OFDLCK\s+\S+\s+(READ|WRITE)\s+\S+ \S+ (\d+) (\d+|EOF)$", re.MULTILINE)
_FLAGS: Final = re.compile(r"^flags:\s+([0-7]+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class LockedFile:
    """A file that a process has open for writing, with its locks."""

    descriptor: int
    """Its number in that process."""
    path: str
    ranges: tuple[tuple[int, int, int], ...]
    """The type, start and length of each lock, as in struct flock."""


def release_locks(pid: int) -> list[LockedFile]:
    """Release the locks of a process that cannot run, and return them. Raises OSError."""
    files = list(_locked_files(pid))
    for file in files:
        with duplicate_descriptor(pid, file.descriptor) as own:
            fcntl.fcntl(own, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_UNLCK, os.SEEK_SET, 0, 0, 0))
    return files


def restore_locks(pid: int, files: Sequence[LockedFile]) -> None:
    """Undo :func:`release_locks`. Raises OSError, and BlockingIOError if anyone else has locked one of the files."""
    for file in files:
        with duplicate_descriptor(pid, file.descriptor) as own:
            for kind, start, length in file.ranges:
                fcntl.fcntl(own, fcntl.F_OFD_SETLK, _FLOCK.pack(kind, os.SEEK_SET, start, length, 0))
            # QEMU's locks are shared ones, which exclude nobody unless each user looks for those of the others.
            other = fcntl.fcntl(own, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
            if _FLOCK.unpack(other)[0] != fcntl.F_UNLCK:
                raise BlockingIOError(errno.EAGAIN, f"{file.path} is locked by another program", file.path)


def _locked_files(pid: int) -> Iterator[LockedFile]:
    for entry in Path(f"/proc/{pid}/fdinfo").iterdir():
        text = entry.read_text()
        locks, flags = _OFD_LOCK.findall(text), _FLAGS.search(text)
        if locks and flags and int(flags[1], 8) & os.O_ACCMODE != os.O_RDONLY:
            ranges = tuple(
                (
                    fcntl.F_RDLCK if kind == "READ" else fcntl.F_WRLCK,
                    int(first),
                    0 if last == "EOF" else int(last) - int(first) + 1,
                )
                for kind, first, last in locks
            )
            path = os.readlink(f"/proc/{pid}/fd/{entry.name}")
            yield LockedFile(descriptor=int(entry.name), path=path, ranges=ranges)


@contextlib.contextmanager
def duplicate_descriptor(pid: int, descriptor: int) -> Iterator[int]:
    """Yield a descriptor of this process for a file that another process has open. Raises OSError."""
    process = pidfd_open(pid)
    try:
        own = pidfd_getfd(process, descriptor)
    finally:
        os.close(process)
    try:
        yield own
    finally:
        os.close(own)

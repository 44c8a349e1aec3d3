"""Spool file: the standard output and standard error of a resource's processes, until the monitor has collected them.

Collected output is overwritten with zeros, so every other byte in the file is new. That needs no stored offset, and
still holds after a crash of the monitor, or if a program opens /dev/stdout by name and truncates the file or writes at
an offset of its own.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import signal
import time
from pathlib import Path
from typing import Final, NamedTuple

from clussvc.linux.syscalls import punch_hole

ZEROS_BYTES_MAX: Final = 64 << 10
"""Beyond this, the blocks of collected output are given back to the file system."""
SIZE_BYTES_MAX: Final = 1 << 36
"""Beyond this apparent size, the sparse file is truncated."""
TAIL_BYTES: Final = 64 << 10
FILE_CLOCK_LAG_NS: Final = 10_000_000
"""The time of a file is that of the last timer tick."""
MODE: Final = 0o666
"""Any user may reopen the file as /dev/stdout. Its directory is private, so that needs an inherited descriptor."""


class Chunk(NamedTuple):
    """Output at an offset of the file. It may contain zeros."""

    offset: int
    data: bytes


class Taken(NamedTuple):
    """The result of one collection."""

    chunks: list[Chunk]
    skipped_bytes: int
    """About how much older output was discarded unread."""
    size: int
    modified_ms: int


class _Collected(NamedTuple):
    tail: bytes = b""
    total_bytes: int = 0
    erasing_to: int = 0
    """Output before this offset is in ``tail`` already, although it may still be in the file."""


class Spool:
    """The spool file of one resource. Only one thread may call ``take``; no method waits for another thread."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._collected = _Collected()

    def open(self) -> int:
        """Return a descriptor for a process, which the caller must close. Raises OSError."""
        self.path.parent.mkdir(mode=0o700, exist_ok=True)
        descriptor = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, MODE)
        with contextlib.suppress(OSError):
            if os.fstat(descriptor).st_mode & MODE != MODE:
                os.fchmod(descriptor, MODE)
        return descriptor

    def size(self) -> int:
        """Return the offset at which the next output is appended."""
        try:
            return self.path.stat().st_size
        except OSError:
            return 0

    def take(self, limit_bytes: int) -> Taken:
        """Return about that much of the newest output, and erase all of it from the file. Raises OSError."""
        with open(self.path, "rb+", buffering=0) as file:
            descriptor = file.fileno()
            status = os.fstat(descriptor)
            extents = _extents(descriptor, status.st_size)
            allocated = sum(map(len, extents))
            skipped = max(allocated - limit_bytes - ZEROS_BYTES_MAX, 0)
            chunks = _read(descriptor, extents, allocated - skipped)
            text = _text(chunks)
            tail = (self._collected.tail + text[-TAIL_BYTES:])[-TAIL_BYTES:]
            self._collected = _Collected(tail, self._collected.total_bytes + skipped + len(text), status.st_size)
            try:
                if skipped or status.st_size > SIZE_BYTES_MAX:
                    # This may lose what was written since the read, but keeps a flood from reaching the disk.
                    file.truncate(0)
                elif allocated > ZEROS_BYTES_MAX:
                    punch_hole(descriptor, status.st_size)
                else:
                    for offset, data in chunks:
                        os.pwrite(descriptor, bytes(len(data)), offset)
            except OSError:  # The file system has no holes, or no room.
                file.truncate(0)
            finally:
                self._collected = self._collected._replace(erasing_to=0)
        modified_ms = min(status.st_mtime_ns + FILE_CLOCK_LAG_NS, time.time_ns()) // 1_000_000
        return Taken(chunks, skipped, status.st_size, modified_ms)

    def is_in_use(self) -> bool:
        """Return whether a process has the file open for writing, in which case the kernel grants no file lease."""
        try:
            with open(self.path, "rb", buffering=0) as file:
                fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGCHLD)  # A broken lease would otherwise send a fatal SIGIO.
                fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
                fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        except OSError as error:
            return error.errno == errno.EAGAIN
        return False

    def recent(self) -> tuple[bytes, int]:
        """Return the end of the output, whether collected or not, and the length of all output so far."""
        for _ in range(3):
            collected, waiting = self._collected, b""
            with contextlib.suppress(OSError), open(self.path, "rb", buffering=0) as file:
                extents = _extents(file.fileno(), os.fstat(file.fileno()).st_size, collected.erasing_to)
                waiting = _text(_read(file.fileno(), extents, TAIL_BYTES + ZEROS_BYTES_MAX))
            if collected is self._collected:
                break
        return collected.tail + waiting, collected.total_bytes + len(waiting)


def _extents(descriptor: int, size: int, offset: int = 0) -> list[range]:
    """Return the parts of the file that are not holes."""
    extents = []
    try:
        while offset < size:
            start = os.lseek(descriptor, offset, os.SEEK_DATA)
            offset = os.lseek(descriptor, start, os.SEEK_HOLE)
            extents.append(range(start, min(offset, size)))
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
    return extents


def _read(descriptor: int, extents: list[range], limit_bytes: int) -> list[Chunk]:
    """Return the output in the last ``limit_bytes`` of the extents."""
    chunks = []
    for extent in reversed(extents):
        length = min(len(extent), limit_bytes)
        limit_bytes -= length
        start = extent.stop - length
        raw = os.pread(descriptor, length, start)
        if raw != bytes(len(raw)):
            data = raw.lstrip(b"\0")
            chunks.append(Chunk(start + len(raw) - len(data), data.rstrip(b"\0")))
    return chunks[::-1]


def _text(chunks: list[Chunk]) -> bytes:
    return b"".join(chunk.data for chunk in chunks).replace(b"\0", b"")

"""A log file that a server writes itself. A position is the file's inode, an offset and the time of that line.

A line has the time with which it begins, in UTC if it says so and otherwise in the node's time zone. A line without
one has that of the line before it, or of the line after it when the file is read backwards.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import BinaryIO, Final

from clussvc.model.service_log.resource_logs import LogEntry
from clussvc.system.guarded import GuardedPath
from clussvc.system.line_files import lines_backwards, lines_from

_TIME: Final = re.compile(rb"(\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:\.\d+)?) ?(UTC|GMT|Z|[+-]\d\d(?::?\d\d)?)?")


class LogFile:
    """The current file at a path. Rotated predecessors are not read."""

    def __init__(self, path: Path) -> None:
        self._path = GuardedPath(path)

    def backwards(self) -> Iterator[LogEntry]:
        """Yield the entries from the newest to the oldest. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), self._open() as file:
            status = os.fstat(file.fileno())
            at_ms = status.st_mtime_ns // 1_000_000
            for end, line in lines_backwards(file):
                at_ms = _time_of(line) or at_ms
                yield _entry(status.st_ino, end, at_ms, line)

    def after(self, position: str, since_ms: int) -> Iterator[LogEntry]:
        """Yield the entries after a position, or without one those since that time. Raises OSError, ValueError."""
        if since_ms and not position:
            position = next((entry.position for entry in self.backwards() if entry.at_ms < since_ms), "")
        inode, offset, at_ms = map(int, (position or "0:0:0").split(":"))
        with contextlib.suppress(FileNotFoundError), self._open() as file:
            status = os.fstat(file.fileno())
            is_rotated = inode != status.st_ino or offset > status.st_size
            for end, line in lines_from(file, 0 if is_rotated else offset):
                at_ms = _time_of(line) or at_ms or status.st_mtime_ns // 1_000_000
                yield _entry(status.st_ino, end, at_ms, line)

    def _open(self) -> BinaryIO:
        """Open the file. In a shared directory, a hard link could show any file to the roles that read logs."""
        descriptor = self._path.open_descriptor(os.O_RDONLY)
        if os.fstat(descriptor).st_nlink > 1:
            os.close(descriptor)
            raise OSError(f"{self._path} is a hard link. Replace it by a copy")
        return open(descriptor, "rb")


def _entry(inode: int, end: int, at_ms: int, line: bytes) -> LogEntry:
    return LogEntry(f"{inode}:{end}:{at_ms}", at_ms, "output", line.decode(errors="replace"))


def _time_of(line: bytes) -> int:
    written = _TIME.match(line)
    if written is None:
        return 0
    zone = (written[2] or b"").decode()
    try:
        return round(1000 * datetime.fromisoformat(written[1].decode() + ("Z" if zone.isalpha() else zone)).timestamp())
    except ValueError, OverflowError:
        return 0

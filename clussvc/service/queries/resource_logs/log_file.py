"""A log file that a server writes itself. A position is the file's inode, an offset and the time of that line.

A line has the time with which it begins, in UTC if it says so and otherwise in the node's time zone. A line without
one has that of the line before it, or of the line after it when the file is read backwards.
"""

from __future__ import annotations

import bisect
import contextlib
import itertools
import os
import re
import stat
import tempfile
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import BinaryIO, Final

from clussvc.model.service_log.resource_logs import LogEntry
from clussvc.service.queries.resource_logs import compressed
from clussvc.system.guarded import GuardedPath
from clussvc.system.line_files import BLOCK_BYTES, lines_backwards, lines_from

_TIME: Final = re.compile(rb"(\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:\.\d+)?) ?(UTC|GMT|Z|[+-]\d\d(?::?\d\d)?)?")
_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d(?:_\d{6})?|\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b")
"""The part of a name by which a server that rotates its own log tells the files apart."""
_ROTATION_SUFFIX: Final = rf"(?:\.\d{{1,4}}|-\d{{8,10}})?(?:{'|'.join(map(re.escape, compressed.SUFFIXES))})?"
"""What logrotate appends."""
UNDATED_LINES_MAX: Final = 2_000
"""How far the search for a time looks for a line that has one."""
DECOMPRESSED_BYTES_MAX: Final = 512 << 20

_File = tuple[GuardedPath, os.stat_result]


class LogFile:
    """The file at a path, and its predecessors in the same directory."""

    def __init__(self, path: Path) -> None:
        self._path = GuardedPath(path)
        self.problem = ""
        """Why a compressed file has been read only in part."""

    def backwards(self) -> Iterator[LogEntry]:
        """Yield the entries from the newest to the oldest. Raises OSError."""
        for path, _ in reversed(self._files()):
            with contextlib.suppress(FileNotFoundError), self._open_text(path) as (file, status):
                at_ms = _modified_ms(status)
                for end, line in lines_backwards(file):
                    at_ms = _time_of(line) or at_ms
                    yield _entry(status.st_ino, end, at_ms, line)

    def after(self, position: str, since_ms: int) -> Iterator[LogEntry]:
        """Yield the entries after a position, or without one those since that time. Raises OSError, ValueError."""
        inode, offset, at_ms = map(int, (position or "0:0:0").split(":"))
        files = self._files()
        if position:
            inodes = [status.st_ino for _, status in files]
            files = files[inodes.index(inode) :] if inode in inodes else files[-1:]
        else:
            files = [(path, status) for path, status in files[:-1] if _modified_ms(status) >= since_ms] + files[-1:]
        for path, _ in files:
            with contextlib.suppress(FileNotFoundError), self._open_text(path) as (file, status):
                if inode == status.st_ino and offset <= file.seek(0, os.SEEK_END):
                    start = _line_start(file, offset)
                else:
                    start = _offset_since(file, status, since_ms) if since_ms and not position else 0
                for end, line in lines_from(file, start):
                    at_ms = _time_of(line) or at_ms or _modified_ms(status)
                    yield _entry(status.st_ino, end, at_ms, line)

    @contextlib.contextmanager
    def _open_text(self, path: GuardedPath) -> Iterator[tuple[BinaryIO, os.stat_result]]:
        """Open a file, or a decompressed copy in which seeking is cheap. The status is that of the original."""
        with _open(path) as file:
            status = os.fstat(file.fileno())
            if path.suffix not in compressed.SUFFIXES:
                yield file, status
                return
            with tempfile.TemporaryFile() as copy:
                if cause := compressed.decompress(file, path.suffix, copy, DECOMPRESSED_BYTES_MAX):
                    self.problem = f"{path.name} is read only in part ({cause})"
                yield copy, status

    def _files(self) -> list[_File]:
        """Return the files, oldest first."""
        files = self._predecessors()
        with contextlib.suppress(FileNotFoundError):
            files.append((self._path, self._path.stat()))
        return files

    def _predecessors(self) -> list[_File]:
        """Return the files of the same owner whose names differ by a rotation's suffix or by a date, oldest first."""
        fixed_parts = map(re.escape, _DATE.split(self._path.name))
        names = re.compile(f"(?:{_DATE.pattern})".join(fixed_parts) + _ROTATION_SUFFIX)
        files = []
        with contextlib.suppress(OSError):
            owner = self._path.stat().st_uid
            for path in self._path.parent.iterdir():
                if path.name != self._path.name and names.fullmatch(path.name):
                    status = path.lstat()
                    if stat.S_ISREG(status.st_mode) and status.st_uid == owner:
                        files.append((path, status))
        return sorted(files, key=lambda file: file[1].st_mtime_ns)


def _open(path: GuardedPath) -> BinaryIO:
    """Open a file. In a shared directory, a hard link could show any file to the roles that read logs."""
    descriptor = path.open_descriptor(os.O_RDONLY)
    if os.fstat(descriptor).st_nlink > 1:
        os.close(descriptor)
        raise OSError(f"{path} is a hard link. Replace it by a copy")
    return open(descriptor, "rb")


def _modified_ms(status: os.stat_result) -> int:
    return status.st_mtime_ns // 1_000_000


def _line_start(file: BinaryIO, offset: int) -> int:
    """Return the first start of a line from an offset on. A secret is not recognised in the rest of a line."""
    if offset <= 0:
        return 0
    file.seek(offset - 1)
    while (rest := file.readline(BLOCK_BYTES)) and not rest.endswith(b"\n"):
        pass
    return file.tell()


def _offset_since(file: BinaryIO, status: os.stat_result, since_ms: int) -> int:
    """Return the offset of the first line from that time on. Lines without a time go with the line before them."""

    def next_dated(offset: int) -> tuple[int, int]:
        """Return the offset and the time of the next line with a time, or else the end of the search and 0."""
        start = _line_start(file, offset)
        for end, line in itertools.islice(lines_from(file, start), UNDATED_LINES_MAX):
            if at_ms := _time_of(line):
                return start, at_ms
            start = end
        return start, 0

    def is_in_period(offset: int) -> bool:
        return (next_dated(offset)[1] or _modified_ms(status)) >= since_ms

    offset = bisect.bisect_left(range(file.seek(0, os.SEEK_END)), True, key=is_in_period)
    return next_dated(offset)[0] if offset else 0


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

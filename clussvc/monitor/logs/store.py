"""Log storage: two rotated files for each resource, in one directory that the monitors of a node share.

A record is one line: ``NUMBER MILLISECONDS KIND TEXT``. The number is the reader's position. It rises with each record,
and is at least the time in microseconds, so that a number is not used again after a power loss has cut a file short.
"""

from __future__ import annotations

import bisect
import contextlib
import os
import re
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple, cast
from urllib.parse import quote, unquote

from clussvc.model.ids import ResourceId
from clussvc.model.service_log.resource_logs import LineKind, LogEntry
from clussvc.system.line_files import lines_backwards, lines_from

FILE_BYTES_MAX: Final = 4 << 20
NODE_BYTES_MAX: Final = 256 << 20
RETENTION_S: Final = 30 * 86_400
"""A file that was not written for this long is removed. That includes those of deleted resources."""
RECORD_OVERHEAD_BYTES: Final = 40
SUFFIX: Final = ".log"
_ROTATED_SUFFIX: Final = ".log.1"
_RECORD: Final = re.compile(rb"(\d{16,17}) (\d{1,14}) (output|info|warning|error|cluster) (.*)")


class Line(NamedTuple):
    """A line to store, without its line break."""

    at_ms: int
    kind: LineKind
    text: bytes


def store_directory(node_run_directory: Path) -> Path:
    """Return the directory of a node's resource logs."""
    return node_run_directory / "resource-logs"


def file_name(resource: ResourceId) -> str:
    """Return the name of a resource's current log file, and of its spool file."""
    return quote(resource, safe="") + SUFFIX


def resource_of(name: str) -> ResourceId:
    """Return the resource that a log file or spool file belongs to."""
    return ResourceId(unquote(name.removesuffix(_ROTATED_SUFFIX).removesuffix(SUFFIX)))


class StoredLog:
    """The log of one resource on this node. One thread may append, while any process reads."""

    def __init__(self, directory: Path, resource: ResourceId) -> None:
        self._current = directory / file_name(resource)
        self._rotated = self._current.with_suffix(_ROTATED_SUFFIX)
        self._number: int | None = None
        """The number of the last record; None if the end of the file is unknown."""

    def append(self, lines: Sequence[Line]) -> int:
        """Store the lines, and return the number of bytes written. Raises OSError."""
        number, self._number = self._number, None
        records = []
        if number is None:
            number = next((int(entry.position) for entry in self.backwards()), 0)
            records.append(b"\n" if number else b"")  # The last record may be torn.
        number = max(number, 10**15)
        for at_ms, kind, text in lines:
            number = max(number + 1, at_ms * 1_000)
            records.append(b"%d %d %b %b\n" % (number, at_ms, kind.encode(), text))
        data = b"".join(records)
        with contextlib.suppress(FileNotFoundError):
            if self._current.stat().st_size + len(data) > FILE_BYTES_MAX:
                self._current.replace(self._rotated)
        with open(os.open(self._current, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600), "wb") as file:
            file.write(data)
        self._number = number
        return len(data)

    def backwards(self) -> Iterator[LogEntry]:
        """Yield the entries from the newest to the oldest. Raises OSError."""
        with self._files() as files:
            for file in reversed(files):
                yield from _entries(lines_backwards(file))

    def after(self, position: str, since_ms: int) -> Iterator[LogEntry]:
        """Yield the entries after a position, or without one those since that time. Raises OSError, ValueError."""
        number = int(position) if position else since_ms * 1_000 - 1
        with self._files() as files:
            oldest = next((entry for file in files for entry in _entries(lines_from(file, 0))), None)
            if position and oldest is not None and int(oldest.position) > number:
                text = "lines are missing here: they were rotated away before they were read"
                yield LogEntry(position, oldest.at_ms, "cluster", text)
            for file in files:
                for entry in _entries(lines_from(file, _offset_after(file, number))):
                    if int(entry.position) > number and (position or entry.at_ms >= since_ms):
                        yield entry

    @contextlib.contextmanager
    def _files(self) -> Iterator[list[BinaryIO]]:
        """Open the files, oldest first. The current one is opened first, so that a rotation cannot hide it."""
        with contextlib.ExitStack() as stack:
            files: dict[int, BinaryIO] = {}
            for path in (self._current, self._rotated):
                with contextlib.suppress(FileNotFoundError):
                    file = stack.enter_context(path.open("rb"))
                    files[os.fstat(file.fileno()).st_ino] = file
            yield [*reversed(files.values())]


def _entries(lines: Iterable[tuple[int, bytes]]) -> Iterator[LogEntry]:
    for _, line in lines:
        record = _RECORD.fullmatch(line)
        if record is not None:
            kind = cast(LineKind, record[3].decode())
            yield LogEntry(record[1].decode(), int(record[2]), kind, record[4].decode(errors="replace"))


def _offset_after(file: BinaryIO, number: int) -> int:
    """Return the offset of the first record with a higher number."""

    def next_line_start(offset: int) -> int:
        return next((end for end, _ in lines_from(file, offset - 1)), offset) if offset else 0

    def is_later(offset: int) -> bool:
        entry = next(_entries(lines_from(file, next_line_start(offset))), None)
        return entry is None or int(entry.position) > number

    size = file.seek(0, os.SEEK_END)
    return next_line_start(bisect.bisect_left(range(size), True, key=is_later))


def prune(directory: Path, bytes_max: int = NODE_BYTES_MAX) -> None:
    """Remove expired files, and others until the rest fit: first rotated ones, then the largest. Raises OSError."""
    files = []
    for path in os.scandir(directory):
        with contextlib.suppress(FileNotFoundError):  # Another monitor has rotated or removed it.
            status = path.stat()
            is_expired = status.st_mtime < time.time() - RETENTION_S
            files.append((is_expired, path.name.endswith(_ROTATED_SUFFIX), status.st_size, path.path))
    total = sum(size for _, _, size, _ in files)
    for is_expired, _, size, name in sorted(files, reverse=True):
        if total <= bytes_max and not is_expired:
            break
        Path(name).unlink(missing_ok=True)
        total -= size

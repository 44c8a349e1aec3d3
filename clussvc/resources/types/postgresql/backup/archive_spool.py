"""The spool of WAL files that the archive may lack, and that PostgreSQL's own archiver would never send.

A server archives only what it has written as a primary. After a change of primary, the backlog of the old one is
therefore put into the directory ``unarchived``, where no checkpoint or rewind removes it. Both the former and the new
primary do that, because either may be lost. The *archive mark* tells the new primary where the backlog begins.
"""

from __future__ import annotations

import contextlib
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.resources.types.postgresql.server.data_directory import system_identifier
from clussvc.resources.types.postgresql.server.data_sets import make_directory
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import (
    history_name,
    newest_timeline,
    parse_history,
    read_history,
    segment_start,
    segment_suffix,
)
from clussvc.resources.types.postgresql.server.user_access import copy_file
from clussvc.system.guarded import GuardedPath

SEGMENT: Final = re.compile("[0-9A-F]{24}")
COPIED_BYTES_MAX: Final = 256 << 20
"""A larger backlog would delay the start. It stays in pg_wal, and is sent from there."""
UNMARKED_SEGMENTS: Final = 8
"""How many segments a new primary sends again if it has no archive mark."""
_PAGE_ADDRESS: Final = struct.Struct("=8xQ")


@dataclass(frozen=True, slots=True, kw_only=True)
class ArchiveMark:
    """The archive has all WAL before ``offset`` that leads to ``timeline``."""

    system: int
    timeline: int
    offset: int

    def __str__(self) -> str:
        return f"{self.system} {self.timeline} {self.offset}"

    @classmethod
    def parse(cls, text: str) -> ArchiveMark | None:
        """Return the mark in this text, if it is one."""
        found = re.fullmatch(r"(\d+) (\d+) (\d+)", text)
        return cls(system=int(found[1]), timeline=int(found[2]), offset=int(found[3])) if found else None


class ArchiveSpool:
    """The spool of one node."""

    def __init__(self, layout: ReplicaLayout) -> None:
        self._layout = layout
        self._wal = layout.data / "pg_wal"
        self._status = self._wal / "archive_status"
        self.directory = layout.directory / "unarchived"

    def files(self) -> list[GuardedPath]:
        """Return the spooled files in the order of sending: history files from the newest, then the others."""
        found = sorted(self.directory.glob("[0-9A-F]*"))
        histories = [each for each in found if each.suffix == ".history"]
        return [*reversed(histories), *(each for each in found if each.suffix != ".history")]

    def ready(self) -> list[GuardedPath]:
        """Return the status files of the WAL that waits for the server's archiver."""
        return sorted(self._status.glob("*.ready"))

    def waiting(self) -> list[GuardedPath]:
        """Return the WAL files that wait for the server's archiver."""
        return [path for each in self.ready() if (path := self._wal / each.stem).exists()]

    def take_ready(self, *, limit_bytes: int | None = None) -> bool:
        """Copy the backlog of a former primary, unless it exceeds the limit or half of the free space."""
        waiting = self.waiting()
        size = sum(each.stat().st_size for each in waiting)
        if size > min(self._layout.directory.free_bytes() // 2, limit_bytes or size):
            return False
        for path in waiting:
            self._add(path.name)
        return True

    def release(self, path: GuardedPath) -> None:
        """Record that a spooled or waiting file has been sent."""
        if path.parent == self.directory:
            path.unlink()
        else:
            self._mark_done(path.name)

    def forget_ready(self) -> None:
        """Drop the status files that a rewind has copied from the primary, which archives that WAL itself."""
        for path in self.ready():
            path.replace(path.with_suffix(".done"))

    def forget_promotion(self) -> None:
        """Keep the files of a promotion by hand out of the archive: its timeline, and the last partial segment."""
        prefix = f"{newest_timeline(self._layout.data):08X}"
        for path in self.ready():
            if path.name.startswith(prefix) or path.stem.endswith(".partial"):
                self._mark_done(path.stem)

    def take_unconfirmed(self, mark: ArchiveMark | None) -> list[str]:
        """After a promotion, spool the WAL of earlier timelines from the mark on. Return what this node lacks."""
        data, size = self._layout.data, self.segment_bytes()
        current = newest_timeline(data)
        ancestors = parse_history(read_history(data, current))
        if mark is not None and (mark.system != system_identifier(data) or mark.timeline not in {current, *ancestors}):
            mark = None
        start = mark.offset if mark else max(ancestors.values(), default=0) - UNMARKED_SEGMENTS * size
        lacking = []
        for name in _complete_segments(ancestors, start, size):
            if (self._status / f"{name}.ready").exists():
                continue
            if self._holds(name, size):
                self._add(name)
            elif mark and not (self.directory / name).exists():
                lacking.append(name)
        confirmed = max((each for each, end in ancestors.items() if end < start), default=1)
        for name in map(history_name, range(confirmed + 1, max(ancestors, default=0) + 1)):
            if (self._wal / name).exists():
                self._add(name)
        return lacking

    def current_mark(self) -> ArchiveMark:
        """Return the mark of the primary on this node."""
        data, size = self._layout.data, self.segment_bytes()
        timeline = newest_timeline(data)
        ends = parse_history(read_history(data, timeline))
        offset = max(max(ends.values(), default=0) // size * size, self.end_of_done(f"{timeline:08X}"))
        for name in (*(each.stem for each in self.ready()), *(each.name for each in self.files())):
            if SEGMENT.fullmatch(name):
                offset = min(offset, segment_start(name, size))
            elif name.endswith(".history"):
                offset = min(offset, ends.get(int(name[:8], 16), offset))
        return ArchiveMark(system=system_identifier(data), timeline=timeline, offset=offset)

    def end_of_done(self, prefix: str = "") -> int:
        """Return the end of the newest segment that this server has archived or has received completely."""
        names = [each.stem for each in self._status.glob(f"{prefix}*.done") if SEGMENT.fullmatch(each.stem)]
        return segment_start(max(names), size := self.segment_bytes()) + size if names else 0

    def segment_bytes(self) -> int:
        """Return the size of a WAL segment."""
        for path in self._wal.glob("[0-9A-F]" * 24):
            with contextlib.suppress(FileNotFoundError):
                if (size := path.stat().st_size) >= 1 << 20 and size.bit_count() == 1:
                    return size
        raise FileNotFoundError(f"{self._wal} has no WAL segment")

    def _holds(self, name: str, size: int) -> bool:
        """Return whether the file is that segment, and not an older one that was renamed for reuse."""
        try:
            with (self._wal / name).open("rb") as segment:
                return _PAGE_ADDRESS.unpack(segment.read(_PAGE_ADDRESS.size)) == (segment_start(name, size),)
        except FileNotFoundError, struct.error:
            return False

    def set_aside(self, path: GuardedPath) -> GuardedPath:
        """Copy a file to where it is kept but no longer sent, and return that directory."""
        make_directory(self._layout, self.directory)
        self._copy(path, directory := self.directory / "refused")
        return directory

    def _add(self, name: str) -> None:
        self._copy(self._wal / name, self.directory)
        self._mark_done(name)

    def _copy(self, source: GuardedPath, directory: GuardedPath) -> None:
        target = make_directory(self._layout, directory) / source.name
        if not target.exists():
            with source.open("rb") as file:
                copy_file(file, target, directory / "copying")

    def _mark_done(self, name: str) -> None:
        self._layout.write(f"data/pg_wal/archive_status/{name}.done", "")
        (self._status / f"{name}.ready").unlink(missing_ok=True)


def _complete_segments(ancestors: dict[int, int], start: int, size: int) -> Iterator[str]:
    """Yield the segments from ``start`` on that were completed on one of these timelines."""
    begin = 0
    for timeline, end in sorted(ancestors.items()):
        for number in range(max(begin, start) // size, end // size):
            yield f"{timeline:08X}{segment_suffix(number * size, size)}"
        begin = end

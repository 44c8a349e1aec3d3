"""PostgreSQL timelines: their history files, and whether one history contains another.

PostgreSQL finds the newest timeline by trying one number after the other, and a WAL receiver fetches the history file
of every number up to the primary's. A number that a promotion must skip therefore gets a placeholder file. It lists no
ancestors, so no server ever switches to it.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.resources.replicas import WalPosition
from clussvc.system.guarded import GuardedPath

PLACEHOLDER: Final = "# The cluster skipped this timeline number.\n"
_PAGE_ADDRESS_OFFSET: Final = 8
"""The position of xlp_pageaddr in the header of a WAL page."""
_ENTRY: Final = re.compile(r"^[ \t]*(\d+)\t([0-9A-Fa-f]+)/([0-9A-Fa-f]+).*\n?", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Lineage:
    """The end of a server's WAL and the timelines that lead to it."""

    end: WalPosition
    ancestors: Mapping[int, int]
    """The offset at which each earlier timeline was left."""

    @property
    def ends(self) -> dict[int, int]:
        """The offset at which this WAL ends on each of its timelines."""
        return {**self.ancestors, self.end.timeline: self.end.offset}

    def fork_from(self, other: Lineage) -> int:
        """Return the offset up to which both have the same WAL."""
        fork = 0
        for ours, theirs in zip(sorted(self.ends.items()), sorted(other.ends.items()), strict=False):
            if ours[0] != theirs[0]:
                break
            fork = min(ours[1], theirs[1])
            if ours != theirs:
                break
        return fork

    def reuses(self, timeline: int, ancestors: Mapping[int, int]) -> bool:
        """Return whether this WAL has a timeline with that number, but with other ancestors."""
        own = {earlier: offset for earlier, offset in self.ancestors.items() if earlier < timeline}
        return timeline in self.ends and own != ancestors

    def contains(self, position: WalPosition) -> bool:
        """Return whether this WAL includes everything up to ``position``."""
        if position.system != self.end.system:
            return False
        if position.timeline == self.end.timeline:
            return position.offset <= self.end.offset
        return position.offset <= self.ancestors.get(position.timeline, -1)

    def continues(self, other: Lineage) -> bool:
        """Return whether ``other`` is an earlier state of this WAL.

        The ancestors are compared too, because unrelated promotions can choose the same timeline number.
        """
        shared = {timeline: offset for timeline, offset in self.ancestors.items() if timeline < other.end.timeline}
        return self.contains(other.end) and shared == other.ancestors


def describe(position: WalPosition) -> str:
    """Format a position as PostgreSQL's own tools do."""
    return f"timeline {position.timeline}, WAL position {lsn_of(position.offset)}"


def offset_of(lsn: str) -> int:
    """Convert an LSN such as 0/3000060 to a number."""
    high, _, low = lsn.partition("/")
    return int(high, 16) << 32 | int(low, 16)


def lsn_of(offset: int) -> str:
    """Convert a number to an LSN."""
    return f"{offset >> 32:X}/{offset & 0xFFFFFFFF:X}"


def segment_suffix(offset: int, segment_bytes: int) -> str:
    """Return the name of the WAL segment that holds an offset, without its timeline."""
    high, low = divmod(offset, 1 << 32)
    return f"{high:08X}{low // segment_bytes:08X}"


def segment_start(name: str, segment_bytes: int) -> int:
    """Return the offset at which the WAL segment with this name begins."""
    return (int(name[8:16], 16) << 32) + int(name[16:24], 16) * segment_bytes


def history_name(timeline: int) -> str:
    """Return the name of a timeline's history file."""
    return f"{timeline:08X}.history"


def parse_history(text: str) -> dict[int, int]:
    """Return the ancestors that a history file lists."""
    return {int(entry[1]): int(entry[2], 16) << 32 | int(entry[3], 16) for entry in _ENTRY.finditer(text)}


def read_history(data: GuardedPath, timeline: int) -> str:
    """Return the text of a history file; empty if there is none."""
    try:
        return (data / "pg_wal" / history_name(timeline)).read_text(errors="replace")
    except FileNotFoundError:
        return ""


def newest_timeline(data: GuardedPath) -> int:
    """Return the highest timeline that has a real history file."""
    return next((each for each in reversed(_numbers(data)) if parse_history(read_history(data, each))), 1)


def lineage_at(data: GuardedPath, system: str, offset: int, segment_bytes: int) -> Lineage:
    """Return the lineage of a standby whose WAL ends at ``offset``.

    The timeline is taken from the WAL segment files, because a standby also fetches the history files of timelines that
    it cannot follow. A timeline without a history is the last choice: pg_resetwal creates such a timeline, but so does
    a rewind that leaves a segment of the abandoned one behind.
    """
    segments = (data / "pg_wal").glob("[0-9A-F]" * 8 + segment_suffix(offset - 1, segment_bytes))
    histories = {each: parse_history(read_history(data, each)) for each in map(_timeline_of, segments)}
    for timeline in sorted(histories, key=lambda each: (each == 1 or bool(histories[each]), each), reverse=True):
        ancestors = histories[timeline]
        if max(ancestors.values(), default=0) <= offset:
            return Lineage(end=WalPosition(system=system, timeline=timeline, offset=offset), ancestors=ancestors)
    return Lineage(end=WalPosition(system=system, timeline=0, offset=offset), ancestors={})


def fill_gaps(data: GuardedPath, wanted: int, write: Callable[[str, str], None]) -> list[int]:
    """Give every timeline number below ``wanted`` a history file, so that the next promotion takes ``wanted``.

    A base backup has only the newest history file; the history of each ancestor is a prefix of that file. ``write``
    takes the name and text of a file. Returns the numbers above the newest real timeline, which the promotion skips.
    """
    newest = newest_timeline(data)
    text = read_history(data, newest)
    prefixes = {int(entry[1]): text[: entry.start()].rstrip("\n") for entry in _ENTRY.finditer(text)}
    present = _nonempty_histories(data)
    for timeline in range(2, wanted):
        if history_name(timeline) not in present:
            write(history_name(timeline), f"{prefixes[timeline]}\n" if prefixes.get(timeline) else PLACEHOLDER)
    return list(range(newest + 1, wanted))


def _nonempty_histories(data: GuardedPath) -> set[str]:
    """Return the names of the history files that have contents. Each failover adds one, so none is opened."""
    # unguarded: the directory is pinned, and no link in it is followed
    with (data / "pg_wal").pinned() as directory, os.scandir(directory) as entries:
        histories = [entry for entry in entries if entry.name.endswith(".history")]
        return {entry.name for entry in histories if entry.stat(follow_symlinks=False).st_size}


def remove_unused_placeholders(data: GuardedPath) -> None:
    """Remove the placeholders of a promotion that did not finish. A standby cannot start if one is the newest file."""
    remove_histories_after(data, newest_timeline(data))


def remove_histories_after(data: GuardedPath, timeline: int) -> None:
    """Remove the history files of later timelines, which a standby has fetched but could not follow."""
    for number in _numbers(data):
        if number > timeline:
            (data / "pg_wal" / history_name(number)).unlink()


def remove_unfollowed_histories(data: GuardedPath) -> None:
    """Remove the history files of timelines that are later than all the WAL of a stopped server.

    At a start, PostgreSQL compares them only with the control file, which lags behind the WAL. It could then switch to
    a timeline that lacks its last commits. A history that it fetches later is compared with the end of its WAL. Data
    with a backup_label need the files.
    """
    timelines = [*map(_timeline_of, (data / "pg_wal").glob("[0-9A-F]" * 24))]
    if timelines and not (data / "backup_label").exists():
        remove_histories_after(data, max(timelines))


def remove_diverged_histories(data: GuardedPath, control: Mapping[str, str]) -> list[int]:
    """Remove the newest history files if they fork off before the stopped server's state, and return their timelines.

    A diverged standby fetches the primary's history file although it cannot follow that timeline, and PostgreSQL then
    refuses to start. No WAL is removed, and the standby fetches the file again. ``control`` is from pg_controldata.
    Other histories that it has not followed are removed too, but not returned.
    """
    if (data / "backup_label").exists():
        return []  # Recovery starts from the label, not from the control file.
    checkpoint = int(control["Latest checkpoint's TimeLineID"]), offset_of(control["Latest checkpoint location"]) + 1
    minimum = int(control["Min recovery ending loc's timeline"]), offset_of(control["Minimum recovery ending location"])
    reached = [(timeline, offset) for timeline, offset in (checkpoint, minimum) if offset]
    removed = []
    while (newest := newest_timeline(data)) > max(reached)[0]:
        ancestors = parse_history(read_history(data, newest))
        if all(offset <= ancestors.get(timeline, -1) for timeline, offset in reached):
            break
        (data / "pg_wal" / history_name(newest)).unlink()
        removed.append(newest)
    remove_unfollowed_histories(data)
    return removed


def remove_unfinished_copy(data: GuardedPath, control: Mapping[str, str]) -> None:
    """Remove the first segment of the newest timeline if it ends before the fork, and so has none of its own WAL.

    A standby receives that segment from its start. If it is killed early, PostgreSQL prefers the stub to the parent
    timeline's complete segment, and fails at every start.
    """
    timeline, segment_bytes = newest_timeline(data), int(control["Bytes per WAL segment"])
    ancestors = parse_history(read_history(data, timeline))
    fork, page_bytes = max(ancestors.values(), default=0), int(control["WAL block size"])
    if not fork % segment_bytes:
        return
    suffix = segment_suffix(fork, segment_bytes)
    copy = data / "pg_wal" / f"{timeline:08X}{suffix}"
    has_original = any((data / "pg_wal" / f"{ancestor:08X}{suffix}").exists() for ancestor in ancestors)
    if has_original and copy.exists() and not _has_pages_from(copy, fork - 1, segment_bytes, page_bytes):
        copy.unlink()


def _has_pages_from(segment: GuardedPath, offset: int, segment_bytes: int, page_bytes: int) -> bool:
    """Return whether the page at this WAL offset or a later one was written. A recycled file has older addresses."""
    start = offset - offset % segment_bytes
    with segment.open("rb") as file:
        for address in range(offset - offset % page_bytes, start + segment_bytes, page_bytes):
            file.seek(address - start + _PAGE_ADDRESS_OFFSET)
            if int.from_bytes(file.read(8), sys.byteorder) == address:
                return True
    return False


def remove_abandoned_segments(data: GuardedPath) -> None:
    """After a rewind, remove the WAL segments of timelines that are not part of the primary's history.

    pg_rewind keeps the segments between the last common checkpoint and the fork, under the number of the abandoned
    timeline. A later promotion can reuse that number, and recovery would then read the discarded changes.
    """
    newest = newest_timeline(data)
    kept = {newest, *parse_history(read_history(data, newest))}
    for path in list((data / "pg_wal").glob("[0-9A-F]" * 24)):
        if _timeline_of(path) not in kept:
            path.unlink()


def _timeline_of(segment: GuardedPath) -> int:
    return int(segment.name[:8], 16)


def _numbers(data: GuardedPath) -> list[int]:
    return sorted(int(path.stem, 16) for path in (data / "pg_wal").glob(f"{'[0-9A-F]' * 8}.history"))

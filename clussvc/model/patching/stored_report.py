"""The report of a run, as the operation's result stores it within its size limit.

Lists of packages and moves are shortened first. If that is not enough, the notes are compressed.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique
from typing import Any, Final

from clussvc.model.patching.packing import compress, decompress, size_of

ROWS_BYTES_MAX: Final = 10_500
OUTPUT_BYTES_MAX: Final = 2_000
GROUPS_BYTES_MAX: Final = 1_500
PACKED_NOTES_BYTES_MAX: Final = 1_200
NOTES_PACKED: Final = "For the warnings, run 'cluster patch report' on a node that is newer than 0.4.0."
"""A placeholder for the compressed notes in the reports that release 0.5.0 stores."""
NOTES_LOST: Final = (
    "Some of its warnings did not fit into the report. Check whether it needs a reboot, or runs a clustered server "
    "outside the cluster."
)


@unique
class Outcome(Enum):
    """What a run has achieved on one node."""

    NOT_STARTED = "not started"
    RUNNING = "running"
    PATCHED = "patched"
    UP_TO_DATE = "up to date"
    FAILED = "failed"
    CANCELLED = "cancelled"

    @property
    def is_done(self) -> bool:
        """Whether the node needs no further run."""
        return self in (Outcome.PATCHED, Outcome.UP_TO_DATE)


@dataclass(frozen=True)
class Move:
    """The move of a running failover group."""

    group: str
    source: str
    target: str


@dataclass(frozen=True, kw_only=True)
class NodeRow:
    """What a run has done to one node."""

    node: str
    outcome: Outcome = Outcome.NOT_STARTED
    package_count: int = 0
    packages: tuple[str, ...] = ()
    rebooted: bool = False
    reboot_started: bool = False
    duration_s: int = 0
    moves: tuple[Move, ...] = ()
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class OpenTurn:
    """What a later run needs to continue the turn of a node. Field names are JSON keys."""

    node: str
    since_ms: int | None = None
    """The start of the first run whose jobs count as done."""
    unready: str = ""
    """The digests of the resources for which the node was not ready before, separated by spaces."""


@dataclass(frozen=True, kw_only=True)
class StoredReport:
    """The result of a run."""

    nodes: tuple[NodeRow, ...] = ()
    groups: Mapping[str, str] = field(default_factory=dict)
    """The final node of the groups that have moved."""
    failed: tuple[tuple[str, str], ...] = ()
    """The first groups that have stopped the run, each with its node. The next run tries them first."""
    open_turn: OpenTurn | None = None
    output: str = ""
    remedy: str = ""
    shortened: bool = False


def read_report(result: str) -> StoredReport:
    """Parse an operation's result, which any release may have written."""
    stored = json.loads(result)
    rows = stored.get("nodes", [])
    notes = decompress(stored["packed_notes"]) if stored.get("packed_notes") else [[]] * len(rows)
    return StoredReport(
        nodes=tuple(map(_read_row, rows, notes, strict=True)),
        groups=stored.get("groups", {}),
        failed=tuple((group, node) for group, node in stored.get("failed", ())),
        open_turn=_read_turn(stored.get("open_turn")),
        output=stored.get("output", ""),
        remedy=stored.get("remedy", ""),
        shortened=stored.get("shortened", False),
    )


def row_to_json(row: NodeRow) -> dict[str, Any]:
    """Return a row as the result and the API have it."""
    return {
        "node": row.node,
        "outcome": row.outcome.value,
        "package_count": row.package_count,
        "packages": list(row.packages),
        "rebooted": row.rebooted,
        "reboot_started": row.reboot_started,
        "duration_s": row.duration_s,
        "moves": [dict(vars(move)) for move in row.moves],
        "notes": list(row.notes),
    }


def fit_report(report: StoredReport, bytes_max: int) -> dict[str, Any]:
    """Return the report as a result of at most that size."""
    rows = [row_to_json(row) for row in report.nodes]
    were_lists_cut = _shorten_lists(rows)
    groups = _first_groups(report.groups)
    result: dict[str, Any] = {
        "nodes": rows,
        "checksum": _checksum(rows),
        "packed_notes": "",
        "groups": groups,
        "failed": [list(failure) for failure in report.failed],
        "open_turn": dict(vars(report.open_turn)) if report.open_turn else None,
        "output": _end_of(report.output),
        "remedy": report.remedy,
        "shortened": report.shortened or were_lists_cut or len(groups) < len(report.groups),
    }
    if size_of(rows) > ROWS_BYTES_MAX and any(row.notes for row in report.nodes):
        result["packed_notes"] = _pack_notes(report)
        for row in rows:
            row["notes"] = []
    _make_room(result, bytes_max)
    return result


def _checksum(rows: list[dict[str, Any]]) -> int:
    """Return the value without which a coordinator of release 0.5.0 distrusts the moves in the run's state."""
    progress = [(row["outcome"], row["rebooted"], row["package_count"], len(row["moves"])) for row in rows]
    return zlib.crc32(json.dumps(progress).encode())


def _read_turn(stored: Mapping[str, Any] | None) -> OpenTurn | None:
    return OpenTurn(node=stored["node"], since_ms=stored["since_ms"], unready=stored["unready"]) if stored else None


def _read_row(stored: Mapping[str, Any], packed_notes: list[str]) -> NodeRow:
    notes = dict.fromkeys([*packed_notes, *stored["notes"]])
    notes.pop(NOTES_PACKED, None)
    return NodeRow(
        node=stored["node"],
        outcome=Outcome(stored["outcome"]),
        package_count=stored["package_count"],
        packages=tuple(stored["packages"]),
        rebooted=stored["rebooted"],
        reboot_started=stored["reboot_started"],
        duration_s=stored["duration_s"],
        moves=tuple(Move(move["group"], move["source"], move["target"]) for move in stored["moves"]),
        notes=tuple(notes),
    )


def _shorten_lists(rows: list[dict[str, Any]]) -> bool:
    """Cut the longest lists of packages and moves until the rows fit. Return whether any was cut."""
    lists = [row[name] for row in rows for name in ("packages", "moves") if row[name]]
    was_cut = False
    while size_of(rows) > ROWS_BYTES_MAX and any(lists):
        longest = max(lists, key=size_of)
        del longest[len(longest) * 9 // 10 :]
        was_cut = True
    return was_cut


def _first_groups(groups: Mapping[str, str]) -> dict[str, str]:
    first: dict[str, str] = {}
    for group, node in groups.items():
        if size_of(first | {group: node}) > GROUPS_BYTES_MAX:
            break
        first[group] = node
    return first


def _end_of(output: str) -> str:
    while size_of(output) > OUTPUT_BYTES_MAX:
        output = output[len(output) // 10 :]
    return output


def _pack_notes(report: StoredReport) -> str:
    """Compress the notes. If they still do not fit, the longest give way to a note that says so."""
    notes = [list(row.notes) for row in report.nodes]
    droppable = [(note, own) for own in notes for note in own if note != NOTES_LOST]
    droppable.sort(key=lambda candidate: size_of(candidate[0]))
    while len(compress(notes)) > PACKED_NOTES_BYTES_MAX:
        note, own = droppable.pop()
        own.remove(note)
        if NOTES_LOST not in own:
            own.append(NOTES_LOST)
    return compress(notes)


def _make_room(result: dict[str, Any], bytes_max: int) -> None:
    """Shorten the other parts, the least important first. Only very long names make that necessary."""
    while size_of(result) > bytes_max:
        result["shortened"] = True
        if result["groups"]:
            result["groups"].popitem()
        elif result["output"]:
            result["output"] = result["output"].partition("\n")[2]
        elif result["failed"]:
            result["failed"].pop()
        else:
            result["remedy"] = "To continue: cluster patch continue"
            return

"""Keeps the report of a patch run in the operation's result, within the size limit of that."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final, cast

from clussvc.operations.run import Run

if TYPE_CHECKING:
    from clussvc.patching.results import PatchedNode

ROWS_BYTES_MAX: Final = 10_500
"""The rest of the result is for the output of a failed job, the final nodes of the groups, and those that failed."""
OUTPUT_BYTES_MAX: Final = 2_000
GROUPS_BYTES_MAX: Final = 1_500


def rows_of(run: Run) -> list[PatchedNode]:
    """Return a row for each node of the run."""
    saved: list[PatchedNode] = json.loads(run.current().progress.result).get("nodes", [])
    return saved or [*map(_empty_row, run.state["order"])]


def row_of(run: Run, node: str) -> PatchedNode:
    """Return the row of a node."""
    return next(row for row in rows_of(run) if row["node"] == node)


def record(run: Run, node: str, **values: Any) -> None:
    """Set values in the row of a node."""
    rows = [{**row, **values} if row["node"] == node else {**row} for row in rows_of(run)]
    lists = [cast("list[object]", row[name]) for row in rows for name in ("packages", "moves", "notes")]
    while _size(rows) > ROWS_BYTES_MAX and any(lists):
        longest = max(lists, key=_size)
        del longest[len(longest) * 9 // 10 :]
    run.set_result(nodes=rows)


def add_note(run: Run, node: str, note: str) -> None:
    """Add a sentence to the row of a node, once."""
    notes = row_of(run, node)["notes"]
    if note not in notes:
        record(run, node, notes=[*notes, note])


def record_output(run: Run, output: str) -> None:
    """Keep the end of a failed job's output."""
    while _size(output) > OUTPUT_BYTES_MAX:
        output = output[len(output) // 10 :]
    run.set_result(output=output)


def record_groups(run: Run, owners: dict[str, str]) -> None:
    """Record where the groups that have moved are now."""
    moved = {move["group"] for row in rows_of(run) for move in row["moves"]}
    groups = {group: node for group, node in owners.items() if group in moved}
    while _size(groups) > GROUPS_BYTES_MAX:
        groups.popitem()
    run.set_result(groups=groups)


def _size(value: object) -> int:
    return len(json.dumps(value))


def _empty_row(node: str) -> PatchedNode:
    return {
        "node": node,
        "outcome": "not started",
        "package_count": 0,
        "packages": [],
        "rebooted": False,
        "reboot_started": False,
        "duration_s": 0,
        "moves": [],
        "notes": [],
    }

"""The record of each suite's last whole pass, and its table for readers.

The record has one line per suite. Git merges it by keeping the lines of both sides, and the newest line counts.
"""

from __future__ import annotations

import fcntl
import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.tiers.suites import SUITES

RECORD = "tests/passes.jsonl"
PAGE = "tests/passes.md"
_TABLE = re.compile(r"(?<=<!-- generated: passes -->\n).*?(?=<!-- end -->)", re.DOTALL)


@dataclass(frozen=True)
class Pass:
    suite: str
    commit: str
    date: str
    """The end of the run in UTC, in ISO 8601 format."""
    duration_s: int
    skipped: int | None = None
    """The number of skipped tests, if the suite reports single tests."""
    seed: int | None = None


def read(root: Path) -> dict[str, Pass]:
    """Return the last pass of each suite that has one."""
    entries = []
    for number, line in enumerate((root / RECORD).read_text().splitlines(), 1):
        try:
            entries.append(Pass(**json.loads(line)))
        except ValueError, TypeError:
            raise SystemExit(f"test: line {number} of {RECORD} is not a pass; delete that line") from None
    entries.sort(key=lambda entry: entry.date)
    return {entry.suite: entry for entry in entries}


def update(root: Path, *new: Pass) -> None:
    """Add passes to the record, drop superseded lines, and regenerate the table."""
    with (root / RECORD).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        passes = read(root) | {entry.suite: entry for entry in new}
        lines = [json.dumps(asdict(passes[name])) + "\n" for name in sorted(passes)]
        (root / RECORD).write_text("".join(lines))
        page = root / PAGE
        page.write_text(_TABLE.sub(f"\n{_table(passes)}\n\n", page.read_text()))


def format_duration(seconds: float) -> str:
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def _table(passes: dict[str, Pass]) -> str:
    lines = ["| Suite | Contents | Last pass | Commit | Minutes | Remark |", "|---|---|---|---|---|---|"]
    for suite in SUITES:
        cells = [f"`{suite.name}`", suite.contents, *_cells(passes.get(suite.name))]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def _cells(entry: Pass | None) -> list[str]:
    if entry is None:
        return ["None recorded", "", "", ""]
    remark = ""
    if entry.seed is not None:
        remark = f"Seed {entry.seed}"
    elif entry.skipped:
        remark = f"{entry.skipped} skipped"
    return [entry.date.partition("T")[0], entry.commit, format_duration(entry.duration_s), remark]

"""Markdown tables of the fault matrix: every fault for every contender, and a summary for each contender."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Collection, Sequence
from typing import Final

from benchmarks.faults.catalogue import FAULTS, LINKS, PARTIAL, STALL_S, STALLS, SYNC_MS
from benchmarks.faults.subjects import CONTENDERS
from benchmarks.faults.trial import Row

QUORUM: Final = 2
NETWORK_FAULTS: Final = (*PARTIAL, *LINKS)


def flaws(row: Row) -> list[str]:
    """Return what went wrong in a trial, apart from the length of its outage."""
    checks = {
        "not restored": not row["served"],
        "split brain": row["twice"],
        "commits lost": row.get("lost"),
        "restarted": row["fault"] in STALLS and row["restarted"],
        "changes blocked": row.get("commits", QUORUM) < QUORUM,
        "status ok": row.get("ok_on"),
        "link not named": row.get("unnamed_on"),
        "no recovery after healing": row.get("stuck"),
    }
    return [flaw for flaw, found in checks.items() if found]


def _of(rows: Sequence[Row], faults: Collection[str]) -> list[Row]:
    return [row for row in rows if row["fault"] in faults]


def _worst_s(rows: Sequence[Row]) -> float:
    return max(row["outage_s"] for row in rows)


def _bound(rows: Sequence[Row]) -> str:
    return "" if all(row["served"] for row in rows) else "> "


def _cell(rows: Sequence[Row]) -> str:
    notes = dict.fromkeys(flaw for row in rows for flaw in flaws(row))
    return ", ".join([f"{_bound(rows)}{_worst_s(rows):.2f}", *notes])


def _outages(rows: Sequence[Row]) -> dict[str, str]:
    lines = {f"`{fault}`": _of(rows, [fault]) for fault in FAULTS if fault not in LINKS} | {"`links`": _of(rows, LINKS)}
    return {label: _cell(trials) if trials else "" for label, trials in lines.items()}


def _summary(rows: Sequence[Row], pacemaker: Sequence[Row]) -> dict[str, str]:
    crashes, slow, stalls = _of(rows, ["crash"]), _of(rows, ["slow-crash"]), _of(rows, STALLS)
    partial, patterns = _of(rows, NETWORK_FAULTS), [row for row in rows if "ok_on" in row]
    tried, failed = {row["fault"] for row in patterns}, {row["fault"] for row in patterns if flaws(row)}
    crash_s = statistics.median(row["outage_s"] for row in crashes) if crashes else 0
    # An outage that never ended has no length to compare with.
    restored = [row for row in _of(pacemaker, NETWORK_FAULTS) if row["served"]]
    leases_ms = sorted({row["lease_ms"] for row in rows if row["lease_ms"]})

    def worst(unit_s: float) -> str:
        return f"{_bound(partial)}{_worst_s(partial) / unit_s:.2f}"

    cells = {
        "Link patterns that are served, commit and are reported": tried and f"{len(tried - failed)} of {len(tried)}",
        "Crash: median outage, s": crashes and f"{_bound(crashes)}{crash_s:.2f} (n = {len(crashes)})",
        "Partial network faults: worst outage, s": partial and f"{worst(1)} (n = {len(partial)})",
        "The same, divided by the crash outage": partial and crashes and worst(crash_s),
        "The same, divided by Pacemaker's worst that ended": partial and restored and worst(_worst_s(restored)),
        f"Crash with syncs of {SYNC_MS} ms: added outage, in syncs": (
            slow and crashes and f"{_bound(slow)}{(_worst_s(slow) - crash_s) * 1000 / SYNC_MS:.1f}"
        ),
        "Moves during one long fault": "; ".join(
            f"{row['moves']} in {row['hold_s']:g} s of `{row['fault']}`" for row in rows if row["hold_s"]
        ),
        f"Restarts in stalls of {STALL_S:g} s": stalls
        and f"{sum(row['restarted'] for row in stalls)} of {len(stalls)}",
        "Leases before the faults, ms": ", ".join(map(str, leases_ms)),
        "Load average, median": f"{statistics.median(row['load'] for row in rows):.1f}",
    }
    return {label: cell or "" for label, cell in cells.items()}


def tables(rows: Sequence[Row]) -> str:
    """Return both tables."""
    trials = {name: [row for row in rows if row["contender"] == name] for name in CONTENDERS}

    def table(title: str, column: Callable[[Sequence[Row]], dict[str, str]]) -> str:
        columns = {name: column(own) for name, own in trials.items() if own}
        lines = [[title, *columns], ["---"] * (len(columns) + 1)]
        for label in next(iter(columns.values()), ()):
            if any(cells := [cells[label] for cells in columns.values()]):
                lines.append([label, *cells])
        return "\n".join(f"| {' | '.join(line)} |" for line in lines)

    summary = table("Summary", lambda own: _summary(own, trials["pacemaker"]))
    return f"{table('Worst outage, s', _outages)}\n\n{summary}"

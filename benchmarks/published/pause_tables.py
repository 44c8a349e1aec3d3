"""The tables of pauses and crashes."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from typing import Final

from benchmarks.pauses.faults import CRASH, CRASH_AFTER_PAUSE, PAUSE, SILENCES, TRACE, Fault, Kind
from benchmarks.published.markdown import (
    NOT_MEASURED,
    Results,
    leases,
    markdown_table,
    median_of,
    seconds,
    select,
)
from benchmarks.published.results import Row

PRODUCTS: Final = ("clussvc", "Pacemaker", "keepalived")
SILENCE_LABELS: Final = {Kind.PAUSE: "Stall", Kind.MUTE: "All packets lost", Kind.CUT: "Link down"}
SERVICES: Final = {
    "light-clussvc": "Web service",
    "postgresql": "PostgreSQL",
    "mariadb": "MariaDB",
    "slow-clussvc": "Slow program",
}
TOLERANCE: Final = 0.25
TOLERANCE_S: Final = 0.3


def _trials(results: Results, subject: str, product: str, fault: Fault | None = None) -> list[Row]:
    if product == "keepalived":
        subject = subject.replace("slow", "light")  # It starts no server, so one measurement covers both.
    rows = select(results, f"{subject}-{product.lower()}")
    return [row for row in rows if fault in (None, Fault(Kind(row["fault"]), row.get("length_s", 0)))]


def _median(rows: Sequence[Row]) -> str:
    return seconds(median_of(rows)) if rows else NOT_MEASURED


def _spread(rows: Sequence[Row]) -> str:
    if not rows:
        return NOT_MEASURED
    outages_s = [row["outage_s"] for row in rows]
    return f"{_median(rows)} ({seconds(min(outages_s))} to {seconds(max(outages_s))}, n = {len(rows)})"


def _with_effect(rows: Sequence[Row]) -> str:
    """Return the outage, and what happened to the server if another process answered afterwards."""
    if any(row["from"] != row["to"] for row in rows):
        return f"{_median(rows)}, moved"
    return _median(rows) + ("" if all(row["same_process"] for row in rows) else ", restarted")


def _total(rows: Sequence[Row]) -> str:
    """Return the outage of the whole trace. An unfinished trace has none, because it would look better."""
    return seconds(sum(row["outage_s"] for row in rows)) if len(rows) == len(TRACE) else NOT_MEASURED


def silent_owner(results: Results) -> str:
    lines = []
    for fault in SILENCES:
        cells = [_with_effect(_trials(results, "silence", product, fault)) for product in PRODUCTS]
        lines.append([f"{SILENCE_LABELS[fault.kind]} for {fault.length_s} s", *cells])
    return markdown_table(("Outage of the slow program, s", *PRODUCTS), lines)


def stalls_and_crashes(results: Results) -> str:
    lines = []
    for label, subject, fault in (
        ("Slow program: node crashes", "slow", CRASH),
        (f"Slow program: node stalls for {PAUSE.length_s} s", "slow", PAUSE),
        (f"Web service: node stalls for {PAUSE.length_s} s", "light", PAUSE),
        (f"Web service: crash after all stalled for {CRASH_AFTER_PAUSE.length_s} s", "after-pause", CRASH_AFTER_PAUSE),
    ):
        columns = [_trials(results, subject, product, fault) for product in PRODUCTS]
        lines.append([label, *map(_spread, columns), leases(columns[0])])
    return markdown_table(("Median outage, s", *PRODUCTS, "Lease, ms"), lines)


def trace(results: Results) -> str:
    columns = {
        "Web: clussvc": _trials(results, "light-trace", "clussvc"),
        "Web: Pacemaker": _trials(results, "light-trace", "Pacemaker"),
        "Slow: clussvc": _trials(results, "slow-trace", "clussvc"),
        "Slow: Pacemaker": _trials(results, "slow-trace", "Pacemaker"),
        "keepalived": _trials(results, "light-trace", "keepalived"),
    }
    lines = []
    for index, fault in enumerate(TRACE):
        label = "Crash" if fault == CRASH else f"Stall for {fault.length_s:.2f} s"
        lines.append([label, *(_with_effect(rows[index : index + 1]) for rows in columns.values())])
    lines.append(["**Total**", *map(_total, columns.values())])
    lines.append(["Lease, ms", *map(leases, columns.values())])
    return markdown_table(("Outage, s", *columns), lines)


def predictions(results: Results) -> str:
    lines = []
    for part, label in SERVICES.items():
        lines.append([label, *_prediction_cells(select(results, part, fault="crash"))])
    within = f"Within {100 * TOLERANCE:.0f} % or {TOLERANCE_S} s"
    return markdown_table(("Group", "Predicted, median s", "Measured, median s", "Largest error, s", within), lines)


def _prediction_cells(crashes: Sequence[Row]) -> list[str]:
    """Compare each crash with its own prediction. A crash without one counts as a miss."""
    predictions_s = []
    errors_s = []
    hits = 0
    for crash in crashes:
        if not crash.get("predicted"):
            continue
        predicted_s = crash["predicted"]["total_ms"] / 1000
        error_s = predicted_s - crash["outage_s"]
        predictions_s.append(predicted_s)
        errors_s.append(error_s)
        hits += abs(error_s) <= max(TOLERANCE * crash["outage_s"], TOLERANCE_S)
    if not predictions_s:
        return [NOT_MEASURED]
    largest_error = f"{max(errors_s, key=abs):+.2f}"
    return [seconds(statistics.median(predictions_s)), _median(crashes), largest_error, f"{hits} of {len(crashes)}"]


TABLES: Final = (silent_owner, stalls_and_crashes, trace, predictions)

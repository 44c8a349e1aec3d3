"""The comparison that the README shows as a table, and docs/performance.md as a chart."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.pauses.faults import PAUSE
from benchmarks.pauses.trials import SLOW_START_S
from benchmarks.published.markdown import (
    NOT_MEASURED,
    Results,
    markdown_table,
    median_of,
    origin,
    paragraph,
    seconds,
    select,
    with_version,
)
from benchmarks.published.results import Row

SETUPS: Final = {
    "clussvc": "",
    "Patroni": "synchronous",
    "Pacemaker": "no fencing",
    "keepalived": "program runs on all nodes",
}
SERVICES: Final = {
    "PostgreSQL": {"clussvc": "postgresql", "Patroni": "patroni-sync"},
    "Web service": {"clussvc": "light-clussvc", "Pacemaker": "light-pacemaker", "keepalived": "light-keepalived"},
    f"Program that needs {SLOW_START_S} s to start": {
        "clussvc": "slow-clussvc",
        "Pacemaker": "slow-pacemaker",
        "keepalived": "light-keepalived",  # It starts no server, so one measurement covers both.
    },
}
"""For each service, the part that measures each product."""
FAULTS: Final = {"crash": "node crashes", "pause": f"node stalls for {PAUSE.length_s} s"}


@dataclass(frozen=True, slots=True)
class Comparison:
    """One fault of one service."""

    label: str
    trials: dict[str, list[Row]]
    """The rounds of each product that is compared."""


def comparisons(results: Results) -> list[Comparison]:
    """Return the rows of the table, which are the groups of bars in the chart."""
    compared = []
    for service, parts in SERVICES.items():
        for fault, label in FAULTS.items():
            trials = {product: select(results, part, fault=fault) for product, part in parts.items()}
            compared.append(Comparison(f"{service}: {label}", trials))
    return compared


def product_label(results: Results, product: str) -> str:
    """Return the name of a product, with its version and its setup."""
    return ", ".join(filter(None, (with_version(results, product), SETUPS[product])))


def outage_label(rows: Sequence[Row]) -> str:
    """Return the median outage, and any cost that the time does not show."""
    if not rows:
        return NOT_MEASURED
    notes = [f"{seconds(median_of(rows))} s"]
    failovers = sum(row["fault"] == "pause" and row["from"] != row["to"] for row in rows)
    if failovers:
        notes.append("fails over" if failovers == len(rows) else f"fails over in {failovers} of {len(rows)}")
    if any(row.get("lost") for row in rows):
        notes.append("commits lost")
    return ", ".join(notes)


def summary(results: Results) -> str:
    """Return the README's table. An empty cell is a job for which that product was not set up."""
    lines = []
    counts: set[int] = set()
    for comparison in comparisons(results):
        cells = {product: outage_label(rows) for product, rows in comparison.trials.items()}
        lines.append([comparison.label, *(cells.get(product, "") for product in SETUPS)])
        counts.update(len(rows) for rows in comparison.trials.values() if rows)
    table = markdown_table(["Outage", *(product_label(results, product) for product in SETUPS)], lines)
    rounds = " or ".join(map(str, sorted(counts))) or "0"
    note = (
        f"Medians of {rounds} rounds on three nodes with default timeouts, which for clussvc are those of a cluster"
        f" with a database. {origin(results)}"
    )
    return f"{table}\n\n{paragraph(note)}"

"""The results as Markdown, and the targets that they miss."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from benchmarks.published.markdown import markdown_table

Results = Mapping[str, Any]

BASE_ROUND: Final = 3
GROWTH_MAX: Final = 1.1
MIB: Final = 1 << 20


@dataclass(frozen=True)
class Store:
    """Files that may grow up to a documented limit."""

    name: str
    pattern: str
    limit: str


STORES: Final = (
    Store("Event history", r"/cluster\.db", "100,000 events, and the outage table"),
    Store("Raft log", r"^/var/lib/clussvc/log/", "compacted by 64 MiB"),
    Store("Service log", r"/service\.log", "16 MiB"),
    Store("Resources' logs", r"/resource-logs/", "256 MiB, 30 days"),
    Store("PostgreSQL's WAL", r"^/var/.*/pg_wal/", "`KeepMB`, 1 GiB"),
)
AREAS: Final = {
    "Backups": r"^/srv/shared/(PG|MARIA)/",
    "Databases": r"^/var/l../(postgresql|clussvc-mariadb)/|^/dev/shm/PostgreSQL",
    "All else": "",
}
LIMITS: Final = {f"{store.name}, {unit}": store.limit for store in STORES for unit in ("MiB", "files")}


def figures(footprint: Mapping[str, Mapping[str, int]]) -> Mapping[str, float]:
    """Return the figures of one node in one round, by their labels."""
    totals: Counter[str] = Counter()
    for key, value in footprint["processes"].items():
        program, unit = key.split()
        if unit == "KiB":
            totals[f"Memory of the {program}, MiB"] += value / 1024
        else:
            totals["Descriptors"] += value
    patterns = {store.name: store.pattern for store in STORES} | AREAS
    for path, size in footprint["files"].items():
        name = next(name for name, pattern in patterns.items() if re.search(pattern, path))
        totals[f"{name}, MiB"] += size / MIB
        totals[f"{name}, files"] += 1
    return totals


def _growth(results: Results, node: str) -> Iterator[tuple[str, float, float]]:
    rounds = results["rounds"]
    base = figures(rounds[:BASE_ROUND][-1]["nodes"][node])
    last = figures(rounds[-1]["nodes"][node])
    for label in sorted(last):
        yield label, base[label], last[label]


def misses(results: Results) -> Iterator[str]:
    """Describe each missed target."""
    for node in results["rounds"][-1]["nodes"]:
        for label, base, last in _growth(results, node):
            if last > base * GROWTH_MAX and label not in LIMITS:
                yield f"{node}: {label} grew from {base:.1f} to {last:.1f}."
    for year, measured in enumerate(results["rounds"], 1):
        for group, outages in measured["outages"].items():
            if outages["only_client"] or outages["only_history"]:
                yield (
                    f"Round {year}, {group}: only the client saw {outages['only_client']}, and only the history has "
                    f"{outages['only_history']}."
                )


def tables(results: Results) -> str:
    """Return the growth on NODE1, and the outages of all rounds."""
    count = len(results["rounds"])
    growth = [
        (label, f"{round(base, 1):,g}", f"{round(last, 1):,g}", LIMITS.get(label, ""))
        for label, base, last in _growth(results, "NODE1")
    ]
    outages = []
    for group in results["rounds"][0]["outages"]:
        rounds = [measured["outages"][group] for measured in results["rounds"]]
        counts = [sum(len(kinds[kind]) for kinds in rounds) for kind in ("both", "only_client", "only_history")]
        outages.append((group, *counts, results["rounds"][-1]["outages_kept"][group]))
    growth_header = ("NODE1", f"Round {min(BASE_ROUND, count)}", f"Round {count}", "Limit")
    outage_header = ("Outages", "Client and history", "Only client", "Only history", "Still in the history")
    return f"{markdown_table(growth_header, growth)}\n\n{markdown_table(outage_header, outages)}"

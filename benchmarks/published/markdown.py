"""What all generated tables share: the selection of rows, the format of figures, and their origin."""

from __future__ import annotations

import statistics
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from benchmarks.published.results import Result, Row
from benchmarks.published.runner import Stage

Results = Mapping[str, Result]

NOT_MEASURED: Final = "not measured"


def select(results: Results, *parts: str, **fields: object) -> list[Row]:
    """Return the rows of these parts that have these values."""
    rows = [row for part in parts if part in results for row in results[part].rows]
    return [row for row in rows if fields.items() <= row.items()]


def markdown_table(header: Sequence[str], lines: Iterable[Sequence[object]]) -> str:
    """Return a table. Short lines are filled with empty cells."""
    filled = [[*line, *[""] * (len(header) - len(line))] for line in (header, ["---"] * len(header), *lines)]
    return "\n".join(f"| {' | '.join(map(str, line))} |" for line in filled)


def paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)


def seconds(value_s: float) -> str:
    return f"{value_s:.2f}" if value_s < 10 else f"{value_s:.1f}"


def median_of(rows: Sequence[Row], key: str = "outage_s") -> float:
    return statistics.median(row[key] for row in rows)


def leases(rows: Sequence[Row]) -> str:
    leases_ms = sorted({row["lease_ms"] for row in rows if row.get("lease_ms")})
    return " to ".join(map(str, dict.fromkeys(leases_ms[:1] + leases_ms[-1:])))


def with_version(results: Results, product: str) -> str:
    """Return the name of a product, and every version of it that ran."""
    versions = {result.versions[product] for result in results.values() if product in result.versions}
    return f"{product} {' and '.join(sorted(versions))}".strip()


def origin(results: Results) -> str:
    """Return a sentence with the date, the commit and the machine."""
    measured = [result for result in results.values() if result.rows]
    (revision,) = {result.revision for result in measured}
    commit, dirty, _ = revision.partition("-dirty")
    dates = sorted({result.machine["date"] for result in measured})
    machines = {"{cores} cores ({processor}, {memory_gib} GiB)".format(**result.machine) for result in measured}
    return (
        f"Measured on {' and '.join(dates)} at commit {commit}{' with uncommitted changes' if dirty else ''},"
        f" with all nodes on one machine with {' or '.join(sorted(machines))}."
    )


def conditions_of(results: Results, plan: Sequence[Stage]) -> str:
    """Return the origin of the figures, the versions, the load, and the parts that did not finish."""
    measured = [result for result in results.values() if result.rows]
    machine = measured[0].machine
    products = sorted({product for result in measured for product in result.versions}, key=str.lower)
    versions = [machine["system"], f"Linux {machine['kernel']}", f"Python {machine['python']}"]
    versions += [with_version(results, product) for product in products]
    sentences = [origin(results), f"Versions: {', '.join(versions)}."]
    for alone, words in ((True, "alone"), (False, "side by side")):
        if loads := [result.load for result in measured if result.alone == alone]:
            sentences.append(
                f"After the parts that ran {words}, the load average was {statistics.median(loads):.1f} (median;"
                f" at most {max(loads):.1f})."
            )
    names = [part.name for stage in plan for part in stage]
    problems = {name: results[name].problem if name in results else "not run" for name in names}
    if unfinished := [f"`{name}` ({problem})" for name, problem in problems.items() if problem]:
        sentences.append(f"These parts are incomplete or missing: {', '.join(unfinished)}.")
    return paragraph(" ".join(sentences))

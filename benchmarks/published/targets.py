"""The tables that compare two figures of one run, and show the ratio beside its target.

Each states its own conditions, because ``--subject`` can measure it again without the rest of the page.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.bulk.steps import BUSY_PROCESSES
from benchmarks.filter.tables import drop_ratios, frame_times, refusals, request_rates
from benchmarks.published.markdown import (
    NOT_MEASURED,
    Results,
    conditions_of,
    leases,
    markdown_table,
    median_of,
    seconds,
    select,
)
from benchmarks.published.plan import SUBJECTS, parts_of
from benchmarks.published.results import Row
from tests.releases.released import PREVIOUS

BULK_PARTS: Final = {"clussvc": "bulk-clussvc", "Pacemaker": "bulk-pacemaker"}
RATIO: Final = ("Ratio", "Target, at most")


@dataclass(frozen=True, slots=True)
class Figure:
    """A measured value."""

    value: float
    finished: bool = True
    """False if a time limit ended the measurement, so that the value is a lower bound."""

    def __str__(self) -> str:
        return f"{'' if self.finished else 'more than '}{seconds(self.value)}"


def ratio(figure: Figure | None, base: Figure | None) -> str:
    """Return the ratio of two figures, as a bound if one of them is a bound."""
    if figure is None or base is None or not base.value or not (figure.finished or base.finished):
        return NOT_MEASURED
    bound = "more than " if not figure.finished else "less than " if not base.finished else ""
    return f"{bound}{figure.value / base.value:.2f}"


def _figure(rows: Sequence[Row], key: str, summarize: Callable[[list[float]], float] = statistics.median):
    """Return a summary of a field, which holds a number or a list of them, or None without rows."""
    values = [value for row in rows for value in (row[key] if isinstance(row[key], list) else [row[key]])]
    return Figure(summarize(values), all(row.get("finished", True) for row in rows)) if values else None


def _comparison(label: str, figure: Figure | None, base: Figure | None, target: str = "") -> list[object]:
    return [label, figure or NOT_MEASURED, base or NOT_MEASURED, ratio(figure, base), target]


def _total(rows: Sequence[Row], key: str) -> object:
    return sum(row[key] for row in rows) if rows else NOT_MEASURED


def _with_conditions(results: Results, subject: str, *tables: str) -> str:
    own = {name: results[name] for name in parts_of(subject) if name in results}
    if not any(result.rows for result in own.values()):
        return f"{NOT_MEASURED.capitalize()}."
    return "\n\n".join([*filter(None, tables), conditions_of(own, SUBJECTS[subject])])


def _steps(results: Results, *steps: str) -> list[list[Row]]:
    """Return the rows of some steps, for clussvc and for Pacemaker."""
    return [[row for row in select(results, part) if row["step"] in steps] for part in BULK_PARTS.values()]


def _planned_moves(results: Results) -> str:
    singles, drains = _steps(results, "move"), _steps(results, "drain")
    if not any(singles + drains):
        return ""
    alone = [_figure(rows, "outages_s") for rows in singles]
    lines = [_comparison("Single move: median outage, s", *alone)]
    for step, target, factor in (("drain", "0.5", "3"), ("resume", "", "")):
        ours, theirs = _steps(results, step)
        medians = [_figure(rows, "outages_s") for rows in (ours, theirs)]
        name = step.capitalize()
        lines += [
            _comparison(f"{name}: median outage, s", *medians, target),
            [f"{name}: median outage against a single move", *map(ratio, medians, alone, strict=True), "", factor],
            _comparison(
                f"{name}: longest outage, s", _figure(ours, "outages_s", max), _figure(theirs, "outages_s", max)
            ),
            _comparison(f"{name}: until all have moved, s", _figure(ours, "took_s"), _figure(theirs, "took_s")),
        ]
    lost = [_total(rows, "lost_addresses") for rows in _steps(results, "drain", "resume")]
    lines.append(["Addresses lost by running groups", *lost, "", "0"])
    counts = sorted({len(row["outages_s"]) for rows in drains for row in rows})
    title = f"{' or '.join(map(str, counts)) or 'All'} groups of a node"
    return markdown_table((title, *BULK_PARTS, *RATIO), lines)


def _cold_start(results: Results) -> str:
    starts, troubles = _steps(results, "cold start"), _steps(results, "troubles")
    if not any(starts):
        return ""
    first = [_figure([{"first_s": row["first_s"]} for row in rows if row["first_s"]], "first_s") for rows in starts]
    lines = [
        _comparison("Until all programs run, s", *(_figure(rows, "took_s") for rows in starts), "0.5"),
        _comparison("Until the first program runs, s", *first),
        ["Groups running at the end", *(_total(rows, "running") for rows in starts)],
        ["Programs that exited", *(_total(rows, "exits") for rows in starts), "", "0"],
        ["Addresses lost by running groups", *(_total(rows, "lost_addresses") for rows in starts), "", "0"],
        ["Resource failures", *(_total(rows, "failures") for rows in troubles), "", "0"],
        ["Monitors that died or were killed", _total(troubles[0], "dead_monitors"), "", "", "0"],
        ["Problems in `cluster status`", _total(troubles[0], "problem_count"), "", "", "0"],
    ]
    groups = (starts[0] or starts[1])[0]["groups"]
    title = f"Cold start of {groups} groups beside {BUSY_PROCESSES} busy processes"
    return markdown_table((title, *BULK_PARTS, *RATIO), lines)


def _command_costs(results: Results) -> str:
    rows = {row["step"]: row for row in select(results, "bulk-clussvc") if "cpu_s" in row}
    if not rows:
        return ""
    cpu = {step: Figure(row["cpu_s"]) for step, row in rows.items()}
    output = f" of {rows['logs']['output_bytes'] / 1e6:.1f} MB" if "logs" in rows else ""
    logs = f" in {rows['log show']['log_bytes'] / 1e6:.1f} MB of logs" if "log show" in rows else ""
    lines = [
        _comparison("`group stop --all`, against `group start --all`", cpu.get("stop"), cpu.get("start"), "1"),
        _comparison(f"`logs`{output}, against `version`", cpu.get("logs"), cpu.get("version"), "12"),
        _comparison(f"`log show GROUP`{logs}, against `version`", cpu.get("log show"), cpu.get("version"), "4"),
        _comparison("`explain`, against `version`", cpu.get("explain"), cpu.get("version"), "7"),
    ]
    groups = next(iter(rows.values()))["groups"]
    return markdown_table(
        (f"Processor time with {groups} groups and secrets", "Command, s", "Against, s", *RATIO), lines
    )


def many_groups(results: Results) -> str:
    return _with_conditions(results, "bulk", _planned_moves(results), _cold_start(results), _command_costs(results))


def _by_size(rows: Sequence[Row], size: str, key: str, label: str, unit: str, target: str) -> str:
    """Return a table that compares the largest size with the smallest."""
    sizes = sorted({row[size] for row in rows})
    if not sizes:
        return ""
    small, large = (_figure([row for row in rows if row[size] == count], key) for count in (sizes[0], sizes[-1]))
    both = len(sizes) > 1
    header = ("", f"{sizes[-1]:,} {size}" if both else f"More {size}", f"{sizes[0]:,} {size}", *RATIO)
    return markdown_table(header, [_comparison(f"{label}, {unit}", large if both else None, small, target)])


def recovery(results: Results) -> str:
    rows = select(results, "recovery")
    kind = "scripts" if any(row["scripts"] for row in rows) else "programs"
    table = _by_size(rows, "resources", "took_s", f"Recovery of {kind} after detection", "s", "12")
    return _with_conditions(results, "recovery", table)


def idle_node(results: Results) -> str:
    lines: list[list[object]] = []
    for product in ("clussvc", "Pacemaker", "keepalived"):
        if rows := select(results, f"idle-{product.lower()}"):
            usage = f"{median_of(rows, 'cpu_percent'):.2f}", f"{median_of(rows, 'pss_mib'):.0f}"
            lines.append([f"{product}, defaults", *usage, len(rows), leases(rows)])
        else:
            lines.append([f"{product}, defaults", NOT_MEASURED])
    products = markdown_table(("Idle node", "CPU, % of a core", "Memory, MiB", "n", "Lease, ms"), lines)
    samples = select(results, "idle-addresses")
    addresses = _by_size(samples, "addresses", "cpu_percent", "CPU of their idle owner", "% of a core", "3")
    return _with_conditions(results, "idle", products if any(len(line) > 2 for line in lines) else "", addresses)


def _outages(label: str, ours: Sequence[Row], theirs: Sequence[Row], target: str) -> list[object]:
    def cell(rows: Sequence[Row]) -> str:
        outages_s = [row["outage_s"] for row in rows]
        if not rows:
            return NOT_MEASURED
        return f"{seconds(median_of(rows))} ({seconds(min(outages_s))} to {seconds(max(outages_s))}, n = {len(rows)})"

    return [label, cell(ours), cell(theirs), ratio(_figure(ours, "outage_s"), _figure(theirs, "outage_s")), target]


def standby_program(results: Results) -> str:
    lines = []
    for fault, label, target in (("crash", "Its node crashes", "0.33"), ("server", "The program is killed", "")):
        ours, theirs = (select(results, f"standby-{product}", fault=fault) for product in ("clussvc", "keepalived"))
        lines.append([*_outages(label, ours, theirs, target), leases(ours)])
    table = markdown_table(
        ("Median outage, s", "clussvc, defaults", "keepalived, defaults", *RATIO, "Lease, ms"), lines
    )
    return _with_conditions(results, "standby", table)


def previous_release(results: Results) -> str:
    cases = (
        ("Web service: its node crashes", "program", "crash"),
        ("Scripted resource: its node crashes", "script", "crash"),
        ("Scripted resource: the server is killed", "script", "server"),
        ("PostgreSQL: the primary's node crashes", "postgresql", "crash"),
    )
    lines = []
    for label, service, fault in cases:
        ours, theirs = (select(results, f"release-{service}-{age}", fault=fault) for age in ("current", "previous"))
        lines.append(_outages(label, ours, theirs, "1"))
    table = markdown_table(("Median outage, s", "This release", PREVIOUS.version, *RATIO), lines)
    return _with_conditions(results, "release", table)


def packet_filter(results: Results) -> str:
    tables = frame_times(results), drop_ratios(results), refusals(results), request_rates(results)
    return _with_conditions(results, "filter", *tables)


TABLES: Final = {
    "bulk": many_groups,
    "recovery": recovery,
    "idle": idle_node,
    "standby": standby_program,
    "release": previous_release,
    "filter": packet_filter,
}
"""The table of each subject."""

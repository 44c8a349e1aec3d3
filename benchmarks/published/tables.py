"""The generated parts of the pages, as Markdown. Whatever has no result is shown as not measured."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from benchmarks.applications.tables import requests_table
from benchmarks.faults.subjects import CONTENDERS
from benchmarks.faults.tables import flaws
from benchmarks.pauses.faults import PAUSE
from benchmarks.peers.patroni import TUNED
from benchmarks.planning.placement import NODES, RESOURCES
from benchmarks.published import pause_tables, targets
from benchmarks.published.chart import description, svg
from benchmarks.published.markdown import (
    NOT_MEASURED,
    Results,
    conditions_of,
    leases,
    markdown_table,
    median_of,
    paragraph,
    seconds,
    select,
)
from benchmarks.published.plan import PLAN, SUBJECTS, WEB_FAULTS, parts_of
from benchmarks.published.results import CHART, CHART_LINK, PAGES, Row, load_figures
from benchmarks.published.summary import summary
from clussvc.model.settings import AUTO_START_MS

GENERATED: Final = re.compile(r"(<!-- generated: ([^\n]*) -->\n).*?(?=<!-- end -->)", re.DOTALL)
PARTIAL_PARTS: Final = {
    "clussvc": ("partial", "partial-coordinator"),
    "Pacemaker": ("partial-pacemaker",),
    "keepalived": ("partial-keepalived",),
    "clussvc, PostgreSQL": ("partial-postgresql",),
    "Patroni, synchronous": ("partial-patroni-sync",),
    "Patroni, asynchronous": ("partial-patroni-async",),
}
FLAW_CONDITIONS: Final = {
    ("Pacemaker", "split brain"): "no fencing",
    ("keepalived", "split brain"): "no quorum",
    ("Patroni, synchronous", "split brain"): "no watchdog",
    ("Patroni, synchronous", "commits lost"): "not strict",
    ("Patroni, asynchronous", "split brain"): "no watchdog",
    ("Patroni, asynchronous", "commits lost"): "asynchronous",
}
"""The protection that a product lacked in this setup. A cell names it beside the flaw."""


def _worst(product: str, rows: Sequence[Row]) -> str:
    """Return the longest outage of some trials, and whatever else went wrong in any of them."""
    notes = []
    if rows and all(row["served"] for row in rows):
        notes.append(seconds(max(row["outage_s"] for row in rows)))
    for flaw in dict.fromkeys(flaw for row in rows for flaw in flaws(row)):
        condition = FLAW_CONDITIONS.get((product, flaw))
        notes.append(f"{flaw} ({condition})" if condition else flaw)
    return ", ".join(notes)


def chart(results: Results) -> str:
    return paragraph(f"![{description(results)}]({CHART_LINK})")


def method(_results: Results) -> str:
    """Return the part of the method that depends on the plan."""
    lease = (
        f"A cluster with a database or a disk has a lease of at least {AUTO_START_MS} ms. In the chart and in"
        f" [Stalls and crashes](#stalls-and-crashes), `MinimumLease={AUTO_START_MS}` gives clussvc that timing without"
        " a database."
    )
    load = (
        "Every measurement in the chart runs alone. For the partial faults and the crash after a stall, all products"
        " run side by side, up to four clusters at a time."
        " Four failovers that mostly wait for timeouts also run together: asynchronous and tuned Patroni, and Pacemaker"
        " with MariaDB or qdevice. The rest runs alone, unless its section says otherwise."
    )
    return f"{paragraph(lease)}\n\n{paragraph(load)}"


def conditions(results: Results) -> str:
    return conditions_of(results, [stage for stage in PLAN if stage[0].name not in parts_of(*SUBJECTS)])


def _outage_cells(rows: Sequence[Row]) -> list[object]:
    if not rows:
        return [NOT_MEASURED]
    outages_s = [row["outage_s"] for row in rows]
    cells = [seconds(median_of(rows)), f"{seconds(min(outages_s))} to {seconds(max(outages_s))}", len(rows)]
    cells.append(leases(rows))
    if "lost" in rows[0]:
        cells.append(f"{sum(row['lost'] for row in rows):,} of {sum(row['acknowledged'] for row in rows):,}")
    return cells


def _outages(results: Results, lines: Iterable[tuple[str, str, str]], *more: str) -> str:
    """Return a table with one line for each label, part and fault."""
    cells = [[label, *_outage_cells(select(results, part, fault=fault))] for label, part, fault in lines]
    return markdown_table(("Product and settings", "Median, s", "Range, s", "n", "Lease, ms", *more), cells)


def crashes(results: Results) -> str:
    parts = {
        "clussvc, timing of a cluster with a database †": "light-clussvc",
        "clussvc, defaults, after five quiet minutes": "web",
        "Pacemaker, defaults †": "light-pacemaker",
        "keepalived, defaults †": "light-keepalived",
        "Two nodes: clussvc with a witness, defaults": "witness",
        "Two nodes: clussvc with an iSCSI quorum disk, profile `lan`": "quorum-disk",
        "Two nodes: Pacemaker with qdevice, defaults": "pacemaker-qdevice",
        "Tuned: clussvc, profile `fast`": "web-fast",
        "Tuned: clussvc, profile `fast`, address alone": "address-fast",
        "Tuned: Pacemaker, token of 300 ms": "pacemaker-tuned",
        "Tuned: keepalived, `advert_int 0.1`": "keepalived-tuned",
    }
    table = _outages(results, [(label, part, "crash") for label, part in parts.items()])
    return f"{table}\n\n† Measured with the client of [Stalls and crashes](#stalls-and-crashes)."


def moves(results: Results) -> str:
    parts = {"clussvc": "web", "Pacemaker": "pacemaker-move", "keepalived": "keepalived-move"}
    return _outages(results, [(f"{product}, defaults", part, "move") for product, part in parts.items()])


def databases(results: Results) -> str:
    pause = f"PostgreSQL, primary stalls for {PAUSE.length_s} s"
    lines = [
        ("PostgreSQL failover: clussvc, defaults", "postgresql", "crash"),
        ("PostgreSQL failover: Patroni, synchronous", "patroni-sync", "crash"),
        ("PostgreSQL failover: Patroni, asynchronous", "patroni-async", "crash"),
        (f"PostgreSQL failover: Patroni, synchronous, shortest `ttl` ({TUNED['ttl']} s)", "patroni-tuned", "crash"),
        ("PostgreSQL switchover: clussvc, defaults", "postgresql", "move"),
        ("PostgreSQL switchover: Patroni, synchronous", "patroni-sync", "move"),
        (f"{pause}: clussvc, defaults", "postgresql", "pause"),
        (f"{pause}: Patroni, synchronous", "patroni-sync", "pause"),
        ("MariaDB failover: clussvc, defaults", "mariadb", "crash"),
        ("MariaDB failover: Pacemaker, no fencing", "mariadb-pacemaker", "crash"),
        ("MariaDB switchover: clussvc, defaults", "mariadb", "move"),
    ]
    return _outages(results, lines, "Commits lost")


def partial_faults(results: Results) -> str:
    columns = [select(results, *parts) for parts in PARTIAL_PARTS.values()]
    lines = []
    for fault in WEB_FAULTS:
        trials = [[row for row in rows if row["fault"] == fault] for rows in columns]
        lines.append([f"`{fault}`", *map(_worst, PARTIAL_PARTS, trials, strict=True)])
    lines.append(["n, all faults", *(len(rows) or NOT_MEASURED for rows in columns)])
    lines.append(["Lease, ms", *map(leases, columns)])
    table = markdown_table(("Worst outage, s", *PARTIAL_PARTS), lines)
    limits = f"{CONTENDERS['clussvc'].limit_s:g} s (Patroni: {CONTENDERS['patroni'].limit_s:g} s)"
    return f"{table}\n\n*Not restored* means that the service was still down or unstable after {limits}."


def stalls(results: Results) -> str:
    lines = []
    for fault, label in (("network", "The network stalls"), ("machines", "All machines stall")):
        for product, part in (("clussvc, profile `lan`", "stalls"), ("Pacemaker, defaults", "stalls-pacemaker")):
            rows = select(results, part, fault=fault)
            lines.append([label, product, *(_stall_cells(rows) if rows else [NOT_MEASURED])])
    header = ("Fault", "Product", "n", "Longest, s", "Restarts", "Connections broke", "Back after: median, s", "Max, s")
    return markdown_table(header, lines)


def _stall_cells(rows: Sequence[Row]) -> list[object]:
    return [
        len(rows),
        seconds(max(row["length_s"] for row in rows)),
        sum(row["restarted"] for row in rows),
        sum(row["broken"] for row in rows),
        seconds(median_of(rows, "resumed_s")),
        seconds(max(row["resumed_s"] for row in rows)),
    ]


def deployments(results: Results) -> str:
    scenarios = {row["scenario"]: row for row in select(results, "deployment", "patching")}
    return requests_table(scenarios) if scenarios else f"{NOT_MEASURED.capitalize()}."


def lost_host(results: Results) -> str:
    rows = select(results, "lost-host")
    if not rows:
        return f"{NOT_MEASURED.capitalize()}."
    return paragraph(
        f"In {len(rows)} crashes, the clients of the lost host had an outage of"
        f" {seconds(median_of(rows, 'outage_median_s'))} s (median; at most"
        f" {seconds(max(row['outage_max_s'] for row in rows))} s). Of the other clients' requests,"
        f" {sum(row['unaffected_attempts_lost'] for row in rows)} failed and"
        f" {sum(row['unaffected_attempts_late'] for row in rows)} took 0.2 s or more."
    )


def updates(results: Results) -> str:
    lines = []
    for clients in (1, 16):
        ours, etcd = (select(results, "updates", contender=name, clients=clients) for name in ("clussvc", "etcd"))
        for product, rows in (("clussvc", ours), ("etcd", etcd)):
            cells = [NOT_MEASURED]
            for row in rows:
                cells = [f"{row['updates']:,}", f"{row['per_second']:,.0f}", f"{row['median_ms']:.1f}"]
                cells.append(f"{row['p99_ms']:.1f}")
            lines.append([clients, product, *cells])
        if ours and etcd:
            rate, median, p99 = (ours[0][key] / etcd[0][key] for key in ("per_second", "median_ms", "p99_ms"))
            lines.append([clients, "clussvc relative to etcd", "", f"{rate:.2f}", f"{median:.2f}", f"{p99:.2f}"])
    return markdown_table(("Clients", "Product", "n", "Updates per second", "Median, ms", "99th percentile, ms"), lines)


def planner(results: Results) -> str:
    lines = []
    for situation in ("first placement", "at rest", "one node lost"):
        cells = [situation.capitalize()]
        for contender in ("clussvc", "crm_simulate"):
            rows = select(results, "planner", contender=contender, situation=situation)
            cells.append(f"{rows[0]['median_ms']:,.1f} (n = {rows[0]['n']})" if rows else NOT_MEASURED)
        lines.append(cells)
    return markdown_table(
        (f"{RESOURCES:,} resources on {NODES} nodes", "clussvc, median ms", "`crm_simulate`, median ms"), lines
    )


RENDERERS: Final[dict[str, Callable[[Results], str]]] = {
    renderer.__name__.replace("_", " "): renderer
    for renderer in (
        *(summary, chart, conditions, method, crashes, moves, databases, partial_faults, stalls, deployments),
        *(lost_host, updates, planner),
        *targets.TABLES.values(),
        *pause_tables.TABLES,
    )
}


def _common(results: Results) -> Results:
    """Return the results without those of the subjects, which can be from other revisions."""
    return {name: result for name, result in results.items() if name not in parts_of(*SUBJECTS)}


def render(name: str, results: Results) -> str:
    """Return the content of a generated part, or an empty string if nothing was measured."""
    renderer = RENDERERS[name]
    if renderer not in targets.TABLES.values():
        results = _common(results)
    return renderer(results) if any(result.rows for result in results.values()) else ""


def fill(page: str, results: Results) -> str:
    """Return a page with all figures replaced, so that no table mixes two runs."""

    def replacement(match: re.Match[str]) -> str:
        content = render(match[2], results) if match[2] in RENDERERS else ""
        return f"{match[1]}\n{content}\n\n" if content else match[0]

    return GENERATED.sub(replacement, page)


def generated_files(root: Path) -> dict[str, str]:
    """Return the contents that the pages and the chart of a checkout should have, by their paths."""
    results = load_figures(root)
    pages = {page: fill((root / page).read_text(), results) for page in PAGES}
    return pages | {CHART: svg(_common(results))}

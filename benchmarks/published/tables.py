"""The generated parts of the pages, as Markdown. Whatever has no result is shown as not measured."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from benchmarks.applications.tables import requests_table
from benchmarks.faults.tables import flaws
from benchmarks.planning.placement import NODES, RESOURCES
from benchmarks.published import measurements, pause_tables
from benchmarks.published.markdown import (
    NOT_MEASURED,
    Results,
    conditions_of,
    leases,
    markdown_table,
    median_of,
    origin,
    paragraph,
    seconds,
    select,
)
from benchmarks.published.plan import DATABASE_FAULTS, GENERAL_PLAN, PAUSE_PREFIX, ROUNDS, WEB_FAULTS
from benchmarks.published.results import Row

GENERATED: Final = re.compile(r"(<!-- generated: ([^\n]*) -->\n).*?(?=<!-- end -->)", re.DOTALL)
PARTIAL_PARTS: Final = {
    "clussvc": ("partial", "partial-coordinator"),
    "Pacemaker": ("partial-pacemaker",),
    "keepalived": ("partial-keepalived",),
    "clussvc, PostgreSQL": ("partial-postgresql",),
    "Patroni": ("partial-patroni",),
}


def _worst(rows: Sequence[Row], unit: str = "") -> str:
    """Return the longest outage of some trials, and whatever else went wrong in any of them."""
    notes = list(dict.fromkeys(flaw for row in rows for flaw in flaws(row)))
    if all(row["served"] for row in rows):
        notes.insert(0, seconds(max(row["outage_s"] for row in rows)) + unit)
    return ", ".join(notes)


# --- README.md --------------------------------------------------------------------------------------------------------


def summary(results: Results) -> str:
    """Return the comparison with default settings. An empty cell is a job for which that product was not set up."""

    def median(part: str, fault: str = "crash") -> str:
        rows = select(results, part, fault=fault)
        if not rows:
            return NOT_MEASURED
        lost = ", commits lost" if any(row.get("lost") for row in rows) else ""
        return f"{seconds(median_of(rows))} s{lost}" + (f" (n = {len(rows)})" if len(rows) != ROUNDS else "")

    def worst(product: str, faults: Sequence[str]) -> str:
        rows = select(results, *PARTIAL_PARTS[product])
        tried = len({row["fault"] for row in rows})
        return _worst(rows, " s") + (f" (n = {tried})" if tried < len(faults) else "") if rows else NOT_MEASURED

    lines = [
        ["Web service: node crash", median("web"), median("pacemaker-crash"), median("keepalived-crash")],
        ["… in a cluster's first five minutes", median("web-new")],
        ["… with two nodes and a witness", median("witness"), median("pacemaker-qdevice")],
        [
            f"Web service: worst of {len(WEB_FAULTS)} partial network faults",
            *(worst(product, WEB_FAULTS) for product in ("clussvc", "Pacemaker", "keepalived")),
        ],
        ["Web service: planned move", *(median(part, "move") for part in ("web", "pacemaker-move", "keepalived-move"))],
        ["PostgreSQL: failover", median("postgresql"), "", "", median("patroni-crash")],
        ["PostgreSQL: switchover", median("postgresql", "move"), "", "", median("patroni-move", "move")],
        [
            f"PostgreSQL: worst of {len(DATABASE_FAULTS)} partial network faults",
            *(worst("clussvc, PostgreSQL", DATABASE_FAULTS), "", "", worst("Patroni", DATABASE_FAULTS)),
        ],
        ["MariaDB: failover", median("mariadb"), median("mariadb-pacemaker")],
        ["MariaDB: switchover", median("mariadb", "move")],
        ["Rolling deployment to three instances", _deployment_summary(results), *["no such feature"] * 3],
    ]
    table = markdown_table(("Outage with default settings", "clussvc", "Pacemaker", "keepalived", "Patroni"), lines)
    note = (
        f"Times are medians of {ROUNDS} rounds on three nodes, unless stated otherwise. Each partial fault was tried"
        " once, and twice on clussvc's web service. Except in the second row, clussvc had the timing that it"
        f" reaches after five quiet minutes. Empty cells were not compared. {origin(results)}"
    )
    return f"{table}\n\n{paragraph(note)}"


def _deployment_summary(results: Results) -> str:
    for good in select(results, "deployment"):
        requests = f"{sum(good['failed'].values()):,} of {sum(good['sent'].values()):,} requests failed"
        return f"{requests}; takes {median_of(good['rounds'], 'took_s'):.0f} s (n = {len(good['rounds'])})"
    return NOT_MEASURED


# --- docs/performance.md ----------------------------------------------------------------------------------------------


def conditions(results: Results) -> str:
    return conditions_of(results, GENERAL_PLAN)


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
        "clussvc, defaults, after five quiet minutes": "web",
        "clussvc, defaults, in the first five minutes": "web-new",
        "Pacemaker, defaults": "pacemaker-crash",
        "keepalived, defaults": "keepalived-crash",
        "Two nodes: clussvc with a witness, defaults": "witness",
        "Two nodes: clussvc with an iSCSI quorum disk, profile `lan`": "quorum-disk",
        "Two nodes: Pacemaker with qdevice, defaults": "pacemaker-qdevice",
        "Tuned: clussvc, profile `fast`": "web-fast",
        "Tuned: clussvc, profile `fast`, address alone": "address-fast",
        "Tuned: Pacemaker, token of 300 ms": "pacemaker-tuned",
        "Tuned: keepalived, `advert_int 0.1`": "keepalived-tuned",
    }
    return _outages(results, [(label, part, "crash") for label, part in parts.items()])


def moves(results: Results) -> str:
    parts = {"clussvc": "web", "Pacemaker": "pacemaker-move", "keepalived": "keepalived-move"}
    return _outages(results, [(f"{product}, defaults", part, "move") for product, part in parts.items()])


def databases(results: Results) -> str:
    lines = [
        ("PostgreSQL failover: clussvc, defaults", "postgresql", "crash"),
        ("PostgreSQL failover: Patroni, defaults", "patroni-crash", "crash"),
        ("PostgreSQL failover: Patroni, tuned", "patroni-tuned", "crash"),
        ("PostgreSQL switchover: clussvc, defaults", "postgresql", "move"),
        ("PostgreSQL switchover: Patroni, defaults", "patroni-move", "move"),
        ("MariaDB failover: clussvc, defaults", "mariadb", "crash"),
        ("MariaDB failover: Pacemaker, defaults", "mariadb-pacemaker", "crash"),
        ("MariaDB switchover: clussvc, defaults", "mariadb", "move"),
    ]
    return _outages(results, lines, "Commits lost")


def crash_ratios(results: Results) -> str:
    """Return the crash outages of other configurations, divided by that of the web service on three nodes."""
    best = select(results, "web", fault="crash")
    lines = []
    for label, part in (("Two nodes with a witness", "witness"), ("PostgreSQL", "postgresql"), ("MariaDB", "mariadb")):
        rows = select(results, part, fault="crash")
        lines.append([label, f"{median_of(rows) / median_of(best):.2f}" if rows and best else NOT_MEASURED])
    return markdown_table(
        ("Node crash, clussvc with defaults", "Median relative to the web service on three nodes"), lines
    )


def partial_faults(results: Results) -> str:
    columns = [select(results, *parts) for parts in PARTIAL_PARTS.values()]
    lines = []
    for fault in WEB_FAULTS:
        trials = [[row for row in rows if row["fault"] == fault] for rows in columns]
        lines.append([f"`{fault}`", *(_worst(rows) if rows else "" for rows in trials)])
    lines.append(["n, all faults", *(len(rows) or NOT_MEASURED for rows in columns)])
    lines.append(["Lease, ms", *map(leases, columns)])
    return markdown_table(("Worst outage, s", *PARTIAL_PARTS), lines)


def stalls(results: Results) -> str:
    lines = []
    for fault, label in (("network", "The network stalls"), ("machines", "All machines pause")):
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


def idle_node(results: Results) -> str:
    rows = select(results, "idle")
    if not rows:
        return f"{NOT_MEASURED.capitalize()}."
    return paragraph(
        f"With a lease of {leases(rows)} ms, a node uses {median_of(rows, 'cpu_percent'):.1f} % of a core and"
        f" {median_of(rows, 'pss_mib'):.0f} MiB of memory (medians of {len(rows)} samples of"
        f" {measurements.IDLE_SAMPLE_S} s)."
    )


def many_resources(results: Results) -> str:
    rows = select(results, "many-resources")
    steps = (
        ("Create them", "create", "answered_s"),
        ("Bring all online", "online", "online_s"),
        ("Move all groups off one node", "move", "online_s"),
        ("Recover from a node crash", "crash", "online_s"),
    )
    lines = []
    for label, step, key in steps:
        times = [row[step] for row in rows]
        lines.append([label, seconds(median_of(times, key)), len(times)] if times else [label, NOT_MEASURED])
    title = f"{measurements.RESOURCES} resources in {measurements.GROUPS} groups on three nodes"
    return markdown_table((title, "Time, s", "n"), lines)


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
        *(summary, conditions, crashes, moves, databases, crash_ratios, partial_faults, stalls, deployments),
        *(lost_host, updates, idle_node, many_resources, planner),
        *pause_tables.TABLES,
    )
}


def render(name: str, results: Results) -> str:
    """Return the content of a generated part, or an empty string if nothing of its series was measured."""
    renderer = RENDERERS[name]
    of_pauses = renderer in pause_tables.TABLES
    series = {part: result for part, result in results.items() if part.startswith(PAUSE_PREFIX) == of_pauses}
    return renderer(series) if any(result.rows for result in series.values()) else ""


def fill(page: str, results: Results) -> str:
    """Return a page with all figures of each measured series replaced, so that a series never mixes two runs."""

    def replacement(match: re.Match[str]) -> str:
        content = render(match[2], results) if match[2] in RENDERERS else ""
        return f"{match[1]}\n{content}\n\n" if content else match[0]

    return GENERATED.sub(replacement, page)

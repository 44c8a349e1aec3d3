"""The generated parts of the pages, as Markdown. Whatever has no result is shown as not measured."""

from __future__ import annotations

import re
import statistics
import textwrap
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from benchmarks.applications.tables import requests_table
from benchmarks.faults.tables import flaws
from benchmarks.peers.clussvc import PAUSE_S
from benchmarks.planning.placement import NODES, RESOURCES
from benchmarks.published import measurements
from benchmarks.published.plan import DATABASE_FAULTS, PLAN, ROUNDS, WEB_FAULTS
from benchmarks.published.results import Result, Row

Results = Mapping[str, Result]

NOT_MEASURED: Final = "not measured"
NOTHING_MEASURED: Final = "Nothing has been measured yet."
GENERATED: Final = re.compile(r"(<!-- generated: ([^\n]*) -->\n).*?(?=<!-- end -->)", re.DOTALL)
PARTIAL_PARTS: Final = {
    "clussvc": ("partial", "partial-coordinator"),
    "Pacemaker": ("partial-pacemaker",),
    "keepalived": ("partial-keepalived",),
    "clussvc, PostgreSQL": ("partial-postgresql",),
    "Patroni": ("partial-patroni",),
}


def _rows(results: Results, *parts: str, **fields: object) -> list[Row]:
    """Return the rows of these parts that have these values."""
    rows = [row for part in parts if part in results for row in results[part].rows]
    return [row for row in rows if fields.items() <= row.items()]


def _table(header: Sequence[str], lines: Iterable[Sequence[object]]) -> str:
    """Return a table. Short lines are filled with empty cells."""
    filled = [[*line, *[""] * (len(header) - len(line))] for line in (header, ["---"] * len(header), *lines)]
    return "\n".join(f"| {' | '.join(map(str, line))} |" for line in filled)


def _paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)


def _seconds(value_s: float) -> str:
    return f"{value_s:.2f}" if value_s < 10 else f"{value_s:.1f}"


def _median(rows: Sequence[Row], key: str = "outage_s") -> float:
    return statistics.median(row[key] for row in rows)


def _leases(rows: Sequence[Row]) -> str:
    leases_ms = sorted({row["lease_ms"] for row in rows if row.get("lease_ms")})
    return " to ".join(map(str, dict.fromkeys(leases_ms[:1] + leases_ms[-1:])))


def _worst(rows: Sequence[Row], unit: str = "") -> str:
    """Return the longest outage of some trials, and whatever else went wrong in any of them."""
    notes = list(dict.fromkeys(flaw for row in rows for flaw in flaws(row)))
    if all(row["served"] for row in rows):
        notes.insert(0, _seconds(max(row["outage_s"] for row in rows)) + unit)
    return ", ".join(notes)


# --- README.md --------------------------------------------------------------------------------------------------------


def summary(results: Results) -> str:
    """Return the comparison with default settings. An empty cell is a job for which that product was not set up."""

    def median(part: str, fault: str = "crash") -> str:
        rows = _rows(results, part, fault=fault)
        if not rows:
            return NOT_MEASURED
        lost = ", commits lost" if any(row.get("lost") for row in rows) else ""
        return f"{_seconds(_median(rows))} s{lost}" + (f" (n = {len(rows)})" if len(rows) != ROUNDS else "")

    def worst(product: str, faults: Sequence[str]) -> str:
        rows = _rows(results, *PARTIAL_PARTS[product])
        tried = len({row["fault"] for row in rows})
        return _worst(rows, " s") + (f" (n = {tried})" if tried < len(faults) else "") if rows else NOT_MEASURED

    lines = [
        ["Web service: node crash", median("web"), median("pacemaker-crash"), median("keepalived-crash")],
        ["… in a cluster's first five minutes", median("web-new")],
        [f"… soon after all machines paused for {PAUSE_S} s", median("web-paused")],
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
    table = _table(("Outage with default settings", "clussvc", "Pacemaker", "keepalived", "Patroni"), lines)
    note = (
        f"Times are medians of {ROUNDS} rounds on three nodes, unless stated otherwise. Each partial fault was tried"
        " once, and twice on clussvc's web service. Except in the second and third row, clussvc had the timing that it"
        f" reaches after five quiet minutes. Empty cells were not compared. {_origin(results)}"
    )
    return f"{table}\n\n{_paragraph(note)}"


def _deployment_summary(results: Results) -> str:
    for good in _rows(results, "deployment"):
        requests = f"{sum(good['failed'].values()):,} of {sum(good['sent'].values()):,} requests failed"
        return f"{requests}; takes {_median(good['rounds'], 'took_s'):.0f} s (n = {len(good['rounds'])})"
    return NOT_MEASURED


def _origin(results: Results) -> str:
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


# --- docs/performance.md ----------------------------------------------------------------------------------------------


def conditions(results: Results) -> str:
    """Return the origin of the figures, the versions, the load, and the parts that did not finish."""
    measured = [result for result in results.values() if result.rows]
    versions = {"Linux": measured[0].machine["kernel"], "Python": measured[0].machine["python"]}
    for result in measured:
        versions |= result.versions
    sentences = [_origin(results), f"Versions: {', '.join(f'{name} {number}' for name, number in versions.items())}."]
    for alone, words in ((True, "alone"), (False, "side by side")):
        if loads := [result.load for result in measured if result.alone == alone]:
            sentences.append(
                f"After the parts that ran {words}, the load average was {statistics.median(loads):.1f} (median;"
                f" at most {max(loads):.1f})."
            )
    names = [part.name for stage in PLAN for part in stage]
    problems = {name: results[name].problem if name in results else "not run" for name in names}
    if unfinished := [f"`{name}` ({problem})" for name, problem in problems.items() if problem]:
        sentences.append(f"These parts are incomplete or missing: {', '.join(unfinished)}.")
    return _paragraph(" ".join(sentences))


def _outage_cells(rows: Sequence[Row]) -> list[object]:
    if not rows:
        return [NOT_MEASURED]
    outages_s = [row["outage_s"] for row in rows]
    cells = [_seconds(_median(rows)), f"{_seconds(min(outages_s))} to {_seconds(max(outages_s))}", len(rows)]
    cells.append(_leases(rows))
    if "lost" in rows[0]:
        cells.append(f"{sum(row['lost'] for row in rows):,} of {sum(row['acknowledged'] for row in rows):,}")
    return cells


def _outages(results: Results, lines: Iterable[tuple[str, str, str]], *more: str) -> str:
    """Return a table with one line for each label, part and fault."""
    cells = [[label, *_outage_cells(_rows(results, part, fault=fault))] for label, part, fault in lines]
    return _table(("Product and settings", "Median, s", "Range, s", "n", "Lease, ms", *more), cells)


def crashes(results: Results) -> str:
    parts = {
        "clussvc, defaults, after five quiet minutes": "web",
        "clussvc, defaults, in the first five minutes": "web-new",
        f"clussvc, defaults, after all machines paused for {PAUSE_S} s": "web-paused",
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
    best = _rows(results, "web", fault="crash")
    lines = []
    for label, part in (("Two nodes with a witness", "witness"), ("PostgreSQL", "postgresql"), ("MariaDB", "mariadb")):
        rows = _rows(results, part, fault="crash")
        lines.append([label, f"{_median(rows) / _median(best):.2f}" if rows and best else NOT_MEASURED])
    return _table(("Node crash, clussvc with defaults", "Median relative to the web service on three nodes"), lines)


def partial_faults(results: Results) -> str:
    columns = [_rows(results, *parts) for parts in PARTIAL_PARTS.values()]
    lines = []
    for fault in WEB_FAULTS:
        trials = [[row for row in rows if row["fault"] == fault] for rows in columns]
        lines.append([f"`{fault}`", *(_worst(rows) if rows else "" for rows in trials)])
    lines.append(["n, all faults", *(len(rows) or NOT_MEASURED for rows in columns)])
    lines.append(["Lease, ms", *map(_leases, columns)])
    return _table(("Worst outage, s", *PARTIAL_PARTS), lines)


def stalls(results: Results) -> str:
    lines = []
    for fault, label in (("network", "The network stalls"), ("machines", "All machines pause")):
        for product, part in (("clussvc, profile `lan`", "stalls"), ("Pacemaker, defaults", "stalls-pacemaker")):
            rows = _rows(results, part, fault=fault)
            lines.append([label, product, *(_stall_cells(rows) if rows else [NOT_MEASURED])])
    header = ("Fault", "Product", "n", "Longest, s", "Restarts", "Connections broke", "Back after: median, s", "Max, s")
    return _table(header, lines)


def _stall_cells(rows: Sequence[Row]) -> list[object]:
    return [
        len(rows),
        _seconds(max(row["length_s"] for row in rows)),
        sum(row["restarted"] for row in rows),
        sum(row["broken"] for row in rows),
        _seconds(_median(rows, "resumed_s")),
        _seconds(max(row["resumed_s"] for row in rows)),
    ]


def deployments(results: Results) -> str:
    scenarios = {row["scenario"]: row for row in _rows(results, "deployment", "patching")}
    return requests_table(scenarios) if scenarios else f"{NOT_MEASURED.capitalize()}."


def lost_host(results: Results) -> str:
    rows = _rows(results, "lost-host")
    if not rows:
        return f"{NOT_MEASURED.capitalize()}."
    return _paragraph(
        f"In {len(rows)} crashes, the clients of the lost host had an outage of"
        f" {_seconds(_median(rows, 'outage_median_s'))} s (median; at most"
        f" {_seconds(max(row['outage_max_s'] for row in rows))} s). Of the other clients' requests,"
        f" {sum(row['unaffected_attempts_lost'] for row in rows)} failed and"
        f" {sum(row['unaffected_attempts_late'] for row in rows)} took 0.2 s or more."
    )


def updates(results: Results) -> str:
    lines = []
    for clients in (1, 16):
        ours, etcd = (_rows(results, "updates", contender=name, clients=clients) for name in ("clussvc", "etcd"))
        for product, rows in (("clussvc", ours), ("etcd", etcd)):
            cells = [NOT_MEASURED]
            for row in rows:
                cells = [f"{row['updates']:,}", f"{row['per_second']:,.0f}", f"{row['median_ms']:.1f}"]
                cells.append(f"{row['p99_ms']:.1f}")
            lines.append([clients, product, *cells])
        if ours and etcd:
            rate, median, p99 = (ours[0][key] / etcd[0][key] for key in ("per_second", "median_ms", "p99_ms"))
            lines.append([clients, "clussvc relative to etcd", "", f"{rate:.2f}", f"{median:.2f}", f"{p99:.2f}"])
    return _table(("Clients", "Product", "n", "Updates per second", "Median, ms", "99th percentile, ms"), lines)


def idle_node(results: Results) -> str:
    rows = _rows(results, "idle")
    if not rows:
        return f"{NOT_MEASURED.capitalize()}."
    return _paragraph(
        f"With a lease of {_leases(rows)} ms, a node uses {_median(rows, 'cpu_percent'):.1f} % of a core and"
        f" {_median(rows, 'pss_mib'):.0f} MiB of memory (medians of {len(rows)} samples of"
        f" {measurements.IDLE_SAMPLE_S} s)."
    )


def many_resources(results: Results) -> str:
    rows = _rows(results, "many-resources")
    steps = (
        ("Create them", "create", "answered_s"),
        ("Bring all online", "online", "online_s"),
        ("Move all groups off one node", "move", "online_s"),
        ("Recover from a node crash", "crash", "online_s"),
    )
    lines = []
    for label, step, key in steps:
        times = [row[step] for row in rows]
        lines.append([label, _seconds(_median(times, key)), len(times)] if times else [label, NOT_MEASURED])
    title = f"{measurements.RESOURCES} resources in {measurements.GROUPS} groups on three nodes"
    return _table((title, "Time, s", "n"), lines)


def planner(results: Results) -> str:
    lines = []
    for situation in ("first placement", "at rest", "one node lost"):
        cells = [situation.capitalize()]
        for contender in ("clussvc", "crm_simulate"):
            rows = _rows(results, "planner", contender=contender, situation=situation)
            cells.append(f"{rows[0]['median_ms']:,.1f} (n = {rows[0]['n']})" if rows else NOT_MEASURED)
        lines.append(cells)
    return _table(
        (f"{RESOURCES:,} resources on {NODES} nodes", "clussvc, median ms", "`crm_simulate`, median ms"), lines
    )


RENDERERS: Final[dict[str, Callable[[Results], str]]] = {
    renderer.__name__.replace("_", " "): renderer
    for renderer in (
        *(summary, conditions, crashes, moves, databases, crash_ratios, partial_faults, stalls, deployments),
        *(lost_host, updates, idle_node, many_resources, planner),
    )
}


def render(name: str, results: Results) -> str:
    """Return the content of a generated part."""
    return RENDERERS[name](results) if any(result.rows for result in results.values()) else NOTHING_MEASURED


def fill(page: str, results: Results) -> str:
    """Return a page in which all parts that hold figures are replaced, so that none remains from another run."""

    def replacement(match: re.Match[str]) -> str:
        return f"{match[1]}\n{render(match[2], results)}\n\n" if match[2] in RENDERERS else match[0]

    return GENERATED.sub(replacement, page)

"""The screens of ``cluster status`` and ``cluster group show``, formatted from the health that the service reports.

The overview fits a given number of lines and columns. Each section gets a share of the lines, shows its worst entries
first, and counts those that it leaves out. A cause or a next step is shown whole or not at all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from clussvc.model.quorum import QuorumKind
from clussvc.model.user_input import units
from clussvc.model.user_input.text import width
from clussvc.plugin.commands.output import databases, layout, restore_tests
from clussvc.plugin.commands.output.health import (
    UNLIMITED,
    Data,
    age_of,
    problem_lines,
    problem_section,
    problem_title,
    state_of,
    wrapped,
)
from clussvc.plugin.commands.output.layout import Paint, cell, shortened
from clussvc.plugin.commands.preview import data_locations

LINES_MIN: Final = 20
NODE_ROWS_MAX: Final = 5
"""With more nodes, a screen that is too short for everything has a summary of them instead of a table."""
GROUP_LINES_MIN: Final = 3
"""The heading, the worst group, and the count of the others."""
DESCRIPTION_COLUMNS: Final = 40


def overview(health: Data, paint: Paint, size: tuple[int, int] | None) -> list[str]:
    """Format the health of the cluster for a screen of that many columns and lines, or in full for None.

    One line is left for the shell's prompt. The worst problem is shown whole, even if it needs more lines than that.
    """
    columns, lines = (size[0], max(size[1], LINES_MIN) - 1) if size else (None, UNLIMITED)
    head = _head(health, paint, columns)
    nodes = _node_table(health["nodes"], paint, columns)
    wanted = [section(health, paint, columns, UNLIMITED) for section in (_groups, _replication, _problems)]
    if len(head) + sum(len(part) + 1 for part in (nodes, *wanted) if part) > lines:
        least = [
            min(len(wanted[0]), GROUP_LINES_MIN),
            min(len(wanted[1]), 1),
            len(_problems(health, paint, columns, 0)),
        ]
        room = lines - len(head) - 1 - sum(map(bool, wanted))
        if len(health["nodes"]) > NODE_ROWS_MAX or len(nodes) + sum(least) > room:
            nodes = [_node_summary(health["nodes"], columns)]
        if 0 < len(nodes) + sum(least) - room < least[0]:
            least[0] = 1  # Counting the groups instead of listing one makes it fit.
        shares = _shares(least, [len(part) for part in wanted], room - len(nodes))
        sections = zip((_groups, _replication, _problems), shares, strict=True)
        wanted = [section(health, paint, columns, share) if share else [] for section, share in sections]
    return [*head, *(line for part in (nodes, *wanted) if part for line in ("", *part))]


def _shares(least: Sequence[int], wanted: Sequence[int], room: int) -> list[int]:
    """Hand out the remaining lines to the groups, replication and problems in turns; replication gets the fewest."""
    shares = [*least]
    for at in (0, 2, 1, 0, 2, 0, 2) * room:
        if sum(shares) < room and shares[at] < wanted[at]:
            shares[at] += 1
    return shares


def _votes(quorum: Data) -> str:
    """Return the votes of a majority node set, or else the kind of quorum. Release 0.5.0 reports no total."""
    if quorum["type"] != QuorumKind.MAJORITY.value:
        return str(quorum["type"])
    total = f" of {quorum['total']}" if "total" in quorum else ""
    noun = "vote" if quorum.get("total", quorum["votes"]) == 1 else "votes"
    return f"{quorum['votes']}{total} {noun}, {quorum['needed']} needed"


def _head(health: Data, paint: Paint, columns: int | None) -> list[str]:
    quorum, level = health["quorum"], health["health"]
    tolerance = "; tolerates a node failure" if quorum["tolerates_node_failure"] else ""
    # Without quorum, or with a group that is not online, the headline already has the reason.
    risk = health.get("node_failure_risk") if quorum["held"] and not health["counts"]["failed"] else ""
    name = shortened(cell(health["cluster"]), None if columns is None else max(columns - 50, 10))
    answered = shortened(f" (reported by {cell(health['answered_by'])})", None if columns is None else 32)
    held = f"{_votes(quorum)}{tolerance}" if quorum["held"] else f"NOT HELD ({_votes(quorum)})"
    if any(each["code"] == "quorum-expires" for each in health["problems"]):
        held = f"EXPIRING ({quorum['needed']} votes needed)"
    window, due = health.get("next_patch_window"), health.get("due_patch_window")
    lengthened = health.get("lengthened_lease") if quorum["held"] else ""
    running = [
        shortened(
            cell(f"Operation {one['number']}: {one['description']} ({one['progress'] or one['status']})"), columns
        )
        for one in health.get("operations", ())
    ]
    return [
        f"Cluster {paint(name, 'heading')}: {paint(level, level)}{answered}",
        *wrapped(cell(health["headline"]), columns, 3),
        *running,
        *([shortened(f"Patch window: open until {due['end']}; its run has not started", columns)] if due else ()),
        *([shortened(f"Next patch window: {window['start']}", columns)] if window else ()),
        paint(shortened(f"Quorum: {held}", columns), "" if quorum["held"] else "failed"),
        *(wrapped(cell(f"At risk: {risk}"), columns) if risk else ()),
        *(wrapped(cell(f"Timing: {lengthened}"), columns) if lengthened else ()),
    ]


def _node_table(nodes: Sequence[Data], paint: Paint, columns: int | None) -> list[str]:
    rows = [
        (one["name"], one["health"], _node_state(one), one["groups"], layout.text(one["addresses"])) for one in nodes
    ]
    header = ("NODE", "HEALTH", "STATE", "GROUPS", "ADDRESSES")
    with_sites = _with_column(header, rows, "SITE", [one.get("site", "") for one in nodes])
    return layout.table(*_with_column(*with_sites, "USED", [_used(one) for one in nodes]), paint, columns)


def _node_state(node: Data) -> str:
    if node.get("avoided") and node["state"] == "Up":
        return "Up (avoided)"
    return "Excluded" if node.get("excluded") else str(node["state"])


def _used(node: Data) -> str:
    limited = (each for each in node.get("capacity", ()) if each["limit"] is not None)
    return ", ".join(f"{each['name']} {each['used']}/{each['limit']}" for each in limited)


def _with_column(
    header: Sequence[str], rows: Sequence[Sequence[object]], title: str, cells: Sequence[str]
) -> tuple[Sequence[str], Sequence[Sequence[object]]]:
    """Add a column to a table, unless it would be empty."""
    if not any(cells):
        return header, rows
    return (*header, title), [(*row, last) for row, last in zip(rows, cells, strict=True)]


def _node_summary(nodes: Sequence[Data], columns: int | None) -> str:
    counts = ", ".join(f"{count} {state}" for state, count in Counter(map(_node_state, nodes)).items())
    unwell = ", ".join(cell(one["name"]) for one in nodes if one["health"] != "ok")
    return shortened(f"Nodes: {counts}" + (f"; not ok: {unwell}" if unwell else ""), columns)


def _groups(health: Data, paint: Paint, columns: int | None, lines: int) -> list[str]:
    groups, total = health["groups"], health["group_count"]
    if not total:
        return []
    shown = groups if len(groups) == total < lines else groups[: max(lines - 2, 0)]
    rows = [(one["name"], one["health"], state_of(one), _nodes_of(one), layout.text(_addresses(one))) for one in shown]
    header = ("GROUP", "HEALTH", "STATE", "NODE", "ADDRESSES")
    providers = [layout.text(one.get("depends_on")) for one in shown]
    content = _with_column(header, rows, "DEPENDS ON", providers)
    for title, describe in (("LOSS IN A CRASH", _crash_loss), ("DESCRIPTION", _short_description)):
        wider = _with_column(*content, title, [describe(one) for one in shown])
        if columns is None or max(map(width, layout.table(*wider, layout.plain))) <= columns:
            content = wider
    table = layout.table(*content, paint, columns) if shown else []
    if len(shown) == total:
        return table
    left: Counter[str] = Counter(health["counts"]) - Counter(one["health"] for one in shown)
    counts = ", ".join(f"{left[level]} {level}" for level in ("failed", "unknown", "degraded", "ok") if left[level])
    remedy = "cluster group list" if columns is None else "--full"
    return [*table, shortened(f"... and {total - len(shown)} more ({counts}); see {remedy}", columns)]


def _crash_loss(group: Data) -> str:
    worst = group.get("crash_loss")
    return f"{worst['loss']} ({', '.join(worst['kinds'])})".replace("-", " ") if worst else ""


def _short_description(one: Data) -> str:
    return shortened(cell(one.get("description")), DESCRIPTION_COLUMNS)


def _addresses(group: Data) -> list[str]:
    return [*group["addresses"], *(f"pending {each}" for each in group.get("pending_addresses", ()))]


def _providers_of(resource: Data) -> str:
    return layout.text([*resource["depends_on"], *resource.get("implied_dependencies", ())])


def _nodes_of(group: Data) -> str:
    return ",".join(each["node"] for each in group["instances"] if each["node"]) if group["parallel"] else group["node"]


def _replication(health: Data, paint: Paint, columns: int | None, lines: int) -> list[str]:
    """Return a line for each group of replicas."""
    described = ((cell(group["name"]), replication_of(group)) for group in health["groups"])
    found = [f"Replication in {name}: {text}" for name, text in described if text]
    tested = (group for group in health["groups"] if "restore_test" in group and not group["parallel"])
    found += [f"Restore test of {cell(group['name'])}: {cell(restore_tests.describe(group))}" for group in tested]
    whole = [line for each in found for line in wrapped(each, columns, 3)]
    if len(whole) <= lines:
        return whole
    if len(found) > lines > 1:
        found[lines - 1 :] = [f"... and {len(found) - lines + 1} more replicated groups; see --full"]
    return [shortened(line, columns) for line in found[:lines]]


def replication_of(group: Data) -> str:
    """Describe the primary and the replicas of a group, or return an empty string if it has none."""

    def described(one: Data) -> str:
        if one.get("role") == "primary":
            return f"{one['node']} primary"
        if not one.get("role"):
            return f"{one['node']} not running" if one["node"] else "a replica has no node"
        lag = f" (lag {units.rounded(one['lag_bytes'], 'B')})" if one.get("lag_bytes") else ""
        if one["in_sync"] is None:
            known = {True: " (candidate)", False: " (not a candidate)", None: ""}[one.get("candidate")]
            return f"{one['node']} replica{known}{lag}"
        excluded = one.get("exclusion_label")
        return f"{one['node']} {'in sync' if one['in_sync'] else excluded or 'out of sync'}{lag}"

    if "database" in group and group["parallel"]:
        return cell(databases.summary(group["database"]))
    members = [*group["instances"]]
    if not any(each.get("role") for each in members):
        return ""
    if lacking := group.get("nodes_without_replica"):
        members = [*(each for each in members if each["node"]), *({"node": node} for node in lacking)]
    members.sort(key=lambda each: (each.get("role") != "primary", bool(each.get("role") and each["in_sync"])))
    return cell(", ".join(map(described, members)))


def _problems(health: Data, paint: Paint, columns: int | None, lines: int) -> list[str]:
    """List the worst problem with its cause and next step, and as many others as fit, if necessary without those."""
    problems, total = health["problems"], health["problem_count"]
    if not total:
        return []
    whole = [problem_lines(each, health["at_ms"], paint, columns) for each in problems]
    if len(whole) == total and (total == 1 or sum(map(len, whole)) < lines):
        return [paint("Problems:", "heading"), *(line for each in whole for line in each)]
    # More problems are listed before any of them gets its details.
    body = [whole[0]]
    for each in problems[1 : max(lines - len(whole[0]), 0)]:
        body.append(
            [paint("*", each["health"]) + shortened(cell(f"* {problem_title(each, health['at_ms'])}."), columns)[1:]]
        )
    for at in range(1, len(body)):
        if sum(map(len, body)) + len(whole[at]) - 1 < lines:
            body[at] = whole[at]
    remedy = "'cluster status GROUP' shows those of a group" if columns is None else "--full shows the details"
    heading = f"Problems ({len(body)} of {total}; {remedy}):"
    return [paint(shortened(heading, columns), "heading"), *(line for each in body for line in each)]


def group_details(group: Data, owners: Sequence[str], now_ms: int, paint: Paint) -> list[str]:
    """Format one group with its resources and problems."""
    since = f" for {age_of(group, now_ms)}" if group["since_ms"] else ""
    lines = layout.facts(
        [
            ("Group", group["name"]),
            ("Description", group.get("description")),
            ("Health", group["health"]),
            ("State", f"{state_of(group)}{since}"),
            ("Desired state", group["desired"]),
            ("Node", _nodes_of(group)),
            ("Addresses", _addresses(group)),
            ("Preferred owners", list(owners)),
            *_constraints(group),
            ("Replication", replication_of(group) or group.get("replication", "")),
        ],
        paint,
    )
    rows = [
        (one["name"], one["health"], state_of(one), one["node"], one["type_name"], _providers_of(one))
        for one in group["resources"]
    ]
    if rows:
        header = ("RESOURCE", "HEALTH", "STATE", "NODE", "TYPE", "DEPENDS ON")
        descriptions = [one.get("description", "") for one in group["resources"]]
        lines += ["", *layout.table(*_with_column(header, rows, "DESCRIPTION", descriptions), paint)]
    title, locations = data_locations("Data:", group, of_group=group["name"])
    if locations:
        lines += ["", paint(title, "heading"), *(f"  {location}" for location in locations)]
    return [*lines, *problem_section(group["problems"], now_ms, paint)]


def _constraints(group: Data) -> list[tuple[str, object]]:
    own, effective = group.get("priority"), group.get("effective_priority")
    return [
        ("Depends on", [f"{each['name']} ({each['kind']})" for each in group.get("providers", ())]),
        ("Needed by", [f"{each['name']} ({each['kind']})" for each in group.get("dependents", ())]),
        ("Node conditions", group.get("node_conditions")),
        ("Priority", own if own == effective else f"{effective} (from a dependent; its own is {own})"),
        ("Uses", [f"{name}={amount}" for name, amount in group.get("uses", {}).items()]),
    ]

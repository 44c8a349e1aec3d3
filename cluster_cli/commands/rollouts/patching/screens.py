"""The screens of ``cluster patch``."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from clussvc.model.service_log.lines import format_duration
from clussvc.model.user_input.phrases import abbreviated
from clussvc.plugin.commands.output import layout, screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.output import render

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview
    from clussvc.api.results.patching import PatchedNode, PatchMove, PatchReport, PatchStatus, PlannedNode

PENDING_SHOWN_MAX: Final = 30
GROUPS_SHOWN_MAX: Final = 30
_PURPOSES: Final = {"before": "Pre-update hook", "update": "Update", "after": "Post-update hook"}


def preview(session: Session, planned: OperationPreview) -> Screen:
    """Show what a run would do."""
    details = planned["details"]
    rows: list[PlannedNode] = details["nodes"]
    cells = [(row["node"], _pending_count(row), _planned_moves(row), ", ".join(row["stops"]) or "-") for row in rows]
    lines = [f"The nodes would be patched in this order (reboot: {details['reboot']}):"]
    lines += layout.table(("NODE", "UPDATES", "MOVES", "STOPS"), cells, session.paint)
    for row in rows:
        pending = row["host"].get("pending")
        if pending:
            lines.append(f"{row['node']} would update: {abbreviated(pending, PENDING_SHOWN_MAX)}")
    for entry in details.get("commands", ()):
        lines.append(f"{_PURPOSES[entry['purpose']]} on {', '.join(entry['nodes'])}, as root: {entry['command']}")
    lines += _final_nodes(details["groups"], "would end up")
    lines += planned["notes"]
    lines += [f"Warning: {warning}" for warning in (*planned["risks"], *planned["warnings"])]
    if planned["risks"]:
        lines.append(f"The run would be refused without {session.option('force')}.")
    text = screen.printable("\n".join([*lines, "Nothing was changed."]))
    return Screen(text=text, data={**planned, **details, "done": text})


def report(session: Session, run: PatchReport, *, with_error: bool = False) -> str:
    """Show the report of a run."""
    cells = [_cells(row) for row in run["nodes"]]
    lines = [_headline(run)]
    if cells:
        lines += layout.table(("NODE", "OUTCOME", "PACKAGES", "REBOOTED", "DURATION", "MOVED"), cells, session.paint)
    details = [run["progress"]] if run["progress"] else []
    for row in run["nodes"]:
        if row["packages"]:
            changed = abbreviated(row["packages"], len(row["packages"]), row["package_count"])
            details.append(f"{row['node']} changed: {changed}")
        details += [f"{row['node']}: {note}" for note in row["notes"]]
    details += _final_nodes(run["groups"], "ended up")
    if run.get("shortened"):
        details.append("This report is shortened: it does not list every package, move and group.")
    if run["output"]:
        details += ["Last output:", textwrap.indent(run["output"], "  ")]
    if with_error:
        details += filter(None, (run["error"], run["remedy"]))
    return "\n".join([*lines, *map(screen.printable, details)])


def status(session: Session, patching: PatchStatus, overrides: Mapping[str, str] | None) -> str:
    """Show the settings, the next window and the latest run.

    ``overrides`` has the options of the run that is under way. It is None if they were not kept.
    """
    settings = patching["settings"] | {"PatchCommand": patching["settings"]["PatchCommand"] or "(apt, dnf or zypper)"}
    settings |= {name: f"{text or 'the default'} (only in this run)" for name, text in (overrides or {}).items()}
    window = patching["next_window"]
    due = patching["due_window"]
    run = patching["last_run"]
    left = patching.get("continuation")
    current = run if run and not run["ended_ms"] else None
    turns = [f"{row['node']} {row['outcome']}" for row in current["nodes"]] if current else []
    facts = [
        *settings.items(),
        ("Waiting to start", due and f"the run of {due['start']}, until {due['end']}"),
        ("Blocked, because", patching["obstacle"] or None),
        ("Next window", f"{window['start']} to {window['end']}" if window else "none"),
        ("Latest run", _headline(run) if run else "none"),
        ("Its options", "too long to show; the settings above are the stored ones" if overrides is None else None),
        ("Nodes", ", ".join(turns) or None),
        ("Current step", screen.printable(current["progress"]) if current and current["progress"] else None),
        ("Unfinished", left and f"{', '.join(left['nodes'])}. To continue: cluster patch continue"),
    ]
    return "\n".join(layout.facts(facts, session.paint))


def _headline(run: PatchReport) -> str:
    started = f"{render.utc(run['started_ms'])[:19]} UTC"
    return f"Patch run {run['operation']}, started {started} by {layout.cell(run['author'])}: {run['status']}."


def _cells(row: PatchedNode) -> tuple[object, ...]:
    if row["outcome"] == "not started":
        return row["node"], row["outcome"], "-", "-", "-", "-"
    duration = "-" if row["outcome"] == "running" else format_duration(1_000 * row["duration_s"])
    rebooted = "yes" if row["rebooted"] else "started" if row.get("reboot_started") else "no"
    return row["node"], row["outcome"], str(row["package_count"]), rebooted, duration, _moves(row["moves"])


def _pending_count(row: PlannedNode) -> str:
    pending = row["host"].get("pending")
    return "unknown" if pending is None else str(len(pending))


def _planned_moves(row: PlannedNode) -> str:
    return _moves(row["moves"]) if row.get("simulated", True) else "unknown"


def _moves(moves: Sequence[PatchMove]) -> str:
    return abbreviated([f"{move['group']} to {move['target']}" for move in moves], GROUPS_SHOWN_MAX) or "-"


def _final_nodes(groups: Mapping[str, str], verb: str) -> list[str]:
    places = abbreviated([f"{group} on {node}" for group, node in groups.items()], GROUPS_SHOWN_MAX)
    return [f"The moved groups {verb} here: {places}."] if places else []

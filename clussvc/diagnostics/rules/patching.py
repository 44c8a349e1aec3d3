"""The public view of patching: the report of a run, and the windows of the schedule."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final, cast

from clussvc.diagnostics.rules.operation_problems import incomplete_operation
from clussvc.diagnostics.rules.subjects import of_cluster
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.groups.patching.abandoned import is_abandoned, leftovers
from clussvc.groups.patching.checks import service_obstacles
from clussvc.groups.patching.moves import is_left_over
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.operations import CANCELLED, Operation, running
from clussvc.model.patching.runs import due_window, patch_runs
from clussvc.model.patching.schedule import Window
from clussvc.model.patching.sentences import listed
from clussvc.model.patching.settings import patch_schedule
from clussvc.model.patching.stored_report import NodeRow, Outcome, read_report, row_to_json
from clussvc.model.problems import Problem
from clussvc.model.suggestions import advice

if TYPE_CHECKING:
    from clussvc.api.results.patching import PatchedNode, PatchReport, PatchWindow

START_MS: Final = 30_000
"""A run that has not started this long after its window has opened is overdue."""


def patch_report(run: Operation) -> PatchReport:
    """Describe a run."""
    progress = run.progress
    stored = read_report(progress.result)
    return {
        "operation": run.number,
        "status": run.status.value,
        "author": run.author.who,
        "started_ms": run.started_ms,
        "ended_ms": run.ended_ms,
        "progress": progress.lines[-1] if progress.lines and not run.ended else "",
        "nodes": [_public_row(run, row) for row in stored.nodes],
        "groups": dict(stored.groups),
        "error": _error(run, stored.nodes),
        "remedy": progress.left_behind or stored.remedy,
        "output": stored.output,
        "shortened": stored.shortened,
    }


def _error(run: Operation, rows: Sequence[NodeRow]) -> str:
    """Return why the run has stopped. The stored text of a cancellation names all nodes, even the patched ones."""
    error = run.progress.error
    if error is None:
        return ""
    if error.code != CANCELLED or not run.cancelled_by:
        return error.message
    cancelled = f"Patch run {run.number} was cancelled by {run.cancelled_by}."
    unfinished = [row.node for row in rows if not row.outcome.is_done]
    return f"{cancelled} Unfinished: {listed(unfinished)}." if unfinished and run.ended else cancelled


def _public_row(run: Operation, row: NodeRow) -> PatchedNode:
    if run.ended and row.outcome is Outcome.RUNNING:
        note = "The run ended in its turn without a clean-up, so a reboot or the post-update hook may be missing."
        row = replace(row, outcome=Outcome.FAILED, notes=(*row.notes, note))
    return cast("PatchedNode", row_to_json(row))


def patch_advice(config: Config, node: Node) -> str:
    """Return the next step for a node that a run has taken out of service and still works on, or an empty string."""
    is_running = any(not run.ended for run in patch_runs(config))
    if is_running and is_left_over(node):
        return advice(f"{node.name} is being patched. Follow the run:", "patch wait")
    return ""


def paused_advice(config: Config, node: Node) -> str:
    """Return the next step for a node that a run has paused, or an empty string."""
    if not node.paused_by_patch:
        return patch_advice(config, node)
    intro = "A patch run has left it paused. Before you resume it, see what has to be repaired:"
    return patch_advice(config, node) or advice(intro, "patch report")


def window_obstacle(config: Config, now_ms: int) -> str:
    """Return why the run of the window that is due has not started, or an empty string if none is due or overdue."""
    window = due_window(config, now_ms)
    if window is None:
        return ""
    operations = running(config.operations)
    if operations:
        return f"operation {operations[0].number} ({operations[0].description}) is running"
    for node in config.nodes.values():
        if not node.up:
            return f"{node.name} is down, and a scheduled run needs every node"
    if now_ms - window.start_ms < START_MS:
        return ""
    for node in config.nodes.values():
        obstacle = next(service_obstacles(config, node, {}), None)
        if obstacle is not None:
            return f"{node.name} cannot be taken out of service. {obstacle.text.rstrip('.')}"
    return "its start is refused"


def patch_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Yield the failure of the latest run, and a window that is open but blocked."""
    config = snapshot.config
    runs = patch_runs(config)
    if runs and runs[-1].needs_attention:
        yield _run_problem(config, runs[-1])
    window = open_window(config, snapshot.now_ms)
    if window is None:
        return
    obstacle = window_obstacle(config, snapshot.now_ms)
    if obstacle:
        yield of_cluster(config)(
            code="patch-window-blocked",
            summary="the patch window is open, but its run cannot start",
            cause=obstacle,
            next_step=advice(f"It is retried until {window['end']}. For details:", "patch run", {"dry-run": True}),
            since_ms=window["start_ms"],
        )


def _run_problem(config: Config, run: Operation) -> Problem:
    error = run.progress.error
    if is_abandoned(run):
        summary = f"patch run {run.number} was abandoned"
        run = replace(run, progress=replace(run.progress, left_behind=leftovers(config, run)))
    elif error is not None and error.code == "window-missed":
        summary = "the scheduled patch run did not start"
    else:
        summary = f"patch run {run.number} has failed"
    dismiss = "The next run clears this problem. To dismiss it sooner:"
    return replace(incomplete_operation(config, run, dismiss), summary=summary)


def open_window(config: Config, now_ms: int) -> PatchWindow | None:
    """Describe the window that is open and has not had its run, if there is one."""
    window = due_window(config, now_ms)
    return window_row(config, window) if window and now_ms < window.end_ms else None


def next_window(config: Config, now_ms: int) -> PatchWindow | None:
    """Describe the next window of the schedule, if there is one."""
    schedule = patch_schedule(config)
    return window_row(config, schedule.next_window(now_ms) if schedule else None)


def window_row(config: Config, window: Window | None) -> PatchWindow | None:
    """Describe a window of the schedule."""
    schedule = patch_schedule(config)
    if schedule is None or window is None:
        return None
    start, end = map(schedule.local_text, window)
    return {"start_ms": window.start_ms, "end_ms": window.end_ms, "start": start, "end": end}

"""The end of a patch run. If it is cut short, the current node returns to service unless its state is doubtful."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.model.operations import CANCELLED, Failure
from clussvc.model.suggestions import command
from clussvc.operations.cluster import Failed
from clussvc.operations.run import Run
from clussvc.patching.operations import report, steps, trials
from clussvc.patching.operations.jobs import run_job
from clussvc.patching.values.settings import option_of

LINE_LENGTH_MAX: Final = 600
"""A longer command to continue with is not shown, because the remedy would be cut off."""


def clean_up(run: Run) -> None:
    """Deal with the groups that have failed and the node whose turn was cut short, and complete the report."""
    error, node = run.current().progress.error, run.state.get("node")
    if node is None:
        if error is not None:
            _conclude(run, error, "", f"To patch now: {command('patch')}" if "end_ms" in run.arguments else "")
        return
    if error is not None:
        trials.record_failed(run)
        _note_cause(run, node)
        trials.move_back(run, lambda target: _resume_untouched(run, target))
        paused = "" if run.state["finished"] else _wind_down(run, node, error)
        if not run.state["finished"]:
            trials.move_back(run)
        left = " ".join(filter(None, (trials.describe_failed(run), paused)))
        _conclude(run, error, left, f"{left or 'No node was left paused.'} {_how_to_continue(run)}".strip())
    report.record_groups(run, run.call(api.patch.node_state(node))["owners"])


def _note_cause(run: Run, current: str) -> None:
    """Say in the report where groups have failed, since the run may have stopped in the turn of another node."""
    failed = run.state["failed"][: trials.FAILED_MAX]
    for group, node in failed:
        if node in run.state["order"]:
            report.add_note(run, node, f"{group} has failed there.")
    if failed and "update" not in run.state["done"] and not run.state["finished"]:
        report.add_note(run, current, "It was not updated.")


def _conclude(run: Run, error: Failure, left: str, remedy: str) -> None:
    # Nobody watches a scheduled run, so status must report its failure.
    if left or ("end_ms" in run.arguments and error.code != CANCELLED):
        run.leave_behind(remedy)
    else:
        run.set_result(remedy=remedy)


def _resume_untouched(run: Run, node: str) -> None:
    """Resume the drained node at once if nothing has run on it, so that a failed group need not wait for it."""
    state = run.state
    is_untouched = not (state["job"] or state["doubtful"] or {"before", "update"} & {*state["done"]})
    if node == state["node"] and is_untouched and run.call(api.patch.node_state(node))["paused_by_patch"]:
        run.change(api.node.resume(node))


def _wind_down(run: Run, node: str, error: Failure) -> str:
    """Return the node to service, or else return the sentences that say in what state it is left."""
    run.attempts_left, problem = 1, ""
    is_cancelled = error.code == CANCELLED
    try:
        if run.state["drained"] and is_cancelled:
            _finish_job(run, node)
        if run.state["drained"] and _may_return(run, is_cancelled=is_cancelled):
            run.save(returning=True)
            steps.return_to_service(run, node)
    except Failed as failed:
        problem = f"{failed.message} "
    present = run.call(api.patch.node_state(node))
    stays_out = present["left_over"] or (present["paused"] and run.state["drained"])
    # An operation that leaves something behind has failed, even if it was cancelled.
    outcome = "cancelled" if is_cancelled and not stays_out else "failed"
    report.record(run, node, outcome=outcome, duration_s=steps.duration_s(run, node))
    if not stays_out:
        return ""
    stopped = f", and these stay stopped there: {', '.join(present['withheld'][:10])}" if present["withheld"] else ""
    return (
        f"{problem}{node} stays paused{stopped}. To return it to service as it is: {command('node', 'resume', node)}."
    )


def _may_return(run: Run, *, is_cancelled: bool) -> bool:
    """Return whether the node is sound, or was on its way back when the run was cancelled or interrupted."""
    state, operation = run.state, run.current()
    was_resuming = operation.steps[operation.progress.position].name == steps.resume_node.__name__
    if state.get("returning") or (is_cancelled and was_resuming):
        return True
    return not state["job"] and not state["doubtful"]


def _finish_job(run: Run, node: str) -> None:
    """Wait for the job that was under way, because neither a package manager nor a reboot can be stopped safely."""
    action = run.state["job"]
    if action == "update":
        steps.finish_update(run, node)
    elif action:
        run_job(run, node, action)


def _how_to_continue(run: Run) -> str:
    rows, failed_on = report.rows_of(run), {node for _, node in run.state["failed"]}
    left = [row["node"] for row in rows if row["outcome"] not in ("patched", "up to date") or row["node"] in failed_on]
    if not left:
        return ""
    nodes = ("--nodes", ",".join(left)) if len(left) < len(rows) or run.arguments.get("nodes") else ()
    settings = run.arguments.get("settings", {})
    options = [word for name, text in settings.items() for word in (option_of(name), text)]
    line = command("patch", *options, *(["--force"] if run.arguments.get("force") else []), *nodes)
    if len(line) > LINE_LENGTH_MAX or not line.isprintable() or run.clean(line) != line:
        return f"To continue, repeat the command{' with ' + ' '.join(nodes) if nodes else ''}."
    return f"To continue: {line}"

"""``cluster task``: list scheduled tasks, show their runs, and run one now."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from clussvc.model.programs.task_runs import Outcome
from clussvc.model.service_log.lines import format_duration
from clussvc.model.suggestions import advice, command
from clussvc.model.user_input.time_zones import find_zone
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.declaration import argument, change, query
from clussvc.plugin.commands.kinds import RESOURCE
from clussvc.plugin.commands.output.layout import facts, table
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, WaitState
from clussvc.resources.types.task import requests

Row = Mapping[str, Any]

console_actions("Task", Action("Run now", "task run"))


@query("task list")
def list_(session: Session) -> Screen:
    """List scheduled tasks with their last and next run."""
    tasks = session.call(requests.status())
    header = ("TASK", "GROUP", "STATE", "SCHEDULE", "LAST RUN", "NEXT RUN")
    lines = table(header, [_summary(task) for task in tasks], session.paint)
    return Screen(text="\n".join(lines) if tasks else "There are no scheduled tasks.", data=tasks)


@query("task show")
@argument("resource", RESOURCE)
def show(session: Session, resource: str) -> Screen:
    """Show a task's schedule, next run and recent runs."""
    tasks = session.call(requests.status(resource))
    text = "\n\n".join(_details(session, task) for task in tasks)
    return Screen(text=text or f"Group '{resource}' has no scheduled tasks.", data=tasks)


@change("task run", needs=requests.run)
@argument("resource", RESOURCE)
def run_now(session: Session, resource: str) -> Screen:
    """Run a task now, in addition to its schedule.

    If the command waits, it fails unless the run succeeds.
    """
    session.change(requests.run(resource))
    if session.whatif:
        return outcomes.done("")
    request = session.call(requests.status(resource))[0]["request"]
    if not session.waits:
        text = f"A run of '{resource}' was requested. For its result: {command('task', 'show', resource)}"
        return outcomes.done(text, {"request": request})
    session.progress(f"Running task '{resource}'...\n")
    return _await_run(session, resource, request)


def _await_run(session: Session, name: str, request: int) -> Screen:
    run: dict[str, Any] = {"request": request}

    def poll() -> WaitState:
        task = session.call(requests.status(name))[0]
        run.update(next((recent for recent in task["runs"] if recent["request"] == request), {}))
        if "outcome" not in run:
            return WaitState.FAILED if task["state"] in ("Offline", "Failed") else WaitState.PENDING
        states = {Outcome.RUNNING: WaitState.PENDING, Outcome.SUCCEEDED: WaitState.DONE}
        return states.get(run["outcome"], WaitState.FAILED)

    state = session.wait(poll, session.limit_s())
    screen = Screen(text="", data=run)
    if "outcome" not in run:
        return outcomes.with_outcome(
            state, f"The run of '{name}' has not begun. It will when the task is online.", screen
        )
    endings = {
        Outcome.RUNNING: "has not finished",
        Outcome.SUCCEEDED: f"succeeded after {_duration(run)}",
        Outcome.FAILED: f"failed: {run['detail']}",
        Outcome.INTERRUPTED: "was interrupted",
    }
    text = f"The run of '{name}' on {run['node']} {endings[run['outcome']]}."
    session.advise(advice("For its output:", "resource logs", resource=name))
    return replace(screen, text=text) if state is WaitState.DONE else outcomes.with_outcome(state, text, screen)


def _summary(task: Row) -> tuple[str, ...]:
    outcome = task["runs"][0]["outcome"] if task["runs"] else ""
    return task["name"], task["group"], task["state"], task["schedule"], outcome, _time(task, task["next_run_ms"])


def _details(session: Session, task: Row) -> str:
    pairs = (
        ("Task", task["name"]),
        ("Group", task["group"]),
        ("State", task["state"]),
        ("Schedule", f"{task['schedule']} ({task['time_zone']})"),
        ("Next run", "requested" if task["requested"] else _time(task, task["next_run_ms"])),
        ("Last success", _time(task, task["last_success_ms"])),
    )
    header = ("STARTED", "NODE", "TRIGGER", "DURATION", "RESULT")
    rows = [_run_cells(task, run) for run in task["runs"]]
    runs = table(header, rows, session.paint) if rows else ["It has not run yet."]
    return "\n".join([*facts(pairs, session.paint), "", *runs])


def _run_cells(task: Row, run: Row) -> tuple[str, ...]:
    trigger = "request" if run["request"] else "schedule"
    result = f"{run['outcome']}: {run['detail']}" if run["detail"] else run["outcome"]
    return _time(task, run["started_ms"]), run["node"], trigger, _duration(run), result


def _duration(run: Row) -> str:
    return "" if run["ended_ms"] is None else format_duration(run["ended_ms"] - run["started_ms"])


def _time(task: Row, at_ms: int | None) -> str:
    """Format a time in the task's time zone, or in UTC if this machine does not know that."""
    if at_ms is None:
        return ""
    zone = find_zone(task["time_zone"]) or UTC
    return f"{datetime.fromtimestamp(at_ms / 1_000, zone):%Y-%m-%d %H:%M:%S %Z}"

"""``cluster operation``, and how other commands start and follow an operation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.operations import client
from clussvc.model.operations import SUPERSEDED
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import preview
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import SECONDS, Number
from clussvc.plugin.commands.operations import outcome_of, step_titles
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session
from cluster_cli.output import render

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow


ABANDON_ATTEMPTS: Final = 20
_NUMBER: Final = argument("number", Number("operation", 1))


@query("operation list")
def list_(session: Session) -> Screen:
    """List the running and the latest finished operations."""
    rows = session.call(api.operation.list())
    cells = [
        (
            row["number"],
            row["status"],
            _steps(row),
            render.utc(row["started_ms"])[:19],
            row["author"],
            row["description"],
        )
        for row in rows
    ]
    lines = layout.table(("NUMBER", "STATUS", "STEPS", "STARTED (UTC)", "BY", "OPERATION"), cells, session.paint)
    return Screen(text="\n".join(lines) if rows else "There are no operations.", data=rows)


def _steps(row: OperationRow) -> str:
    return f"{row['steps_done']}/{len(row['steps'])}"


@query("operation show")
@_NUMBER
def show(session: Session, number: int) -> Screen:
    """Show an operation with its progress and its outcome."""
    return _details(session, session.call(api.operation.show(number)))


def _details(session: Session, row: OperationRow) -> Screen:
    progress_ms = row["last_progress_ms"]
    facts = [
        ("Operation", f"{row['number']}: {row['description']}"),
        ("Status", row["status"]),
        ("Started", f"{render.utc(row['started_ms'])} UTC by {row['author']}"),
        ("Reason", row["reason"]),
        ("Ended", f"{render.utc(row['ended_ms'])} UTC" if row["ended"] else ""),
        ("Last change", f"{render.utc(progress_ms)} UTC" if progress_ms else ""),
        ("Steps", _steps(row)),
        ("Stopped at" if row["error"] else "Current step", "".join(step_titles(row)[row["steps_done"] :][:1])),
        ("Locks", [] if row["ended"] else row["locks"]),
        ("Cancelled by", row["cancelled_by"]),
        ("Error", row["error"] and row["error"]["message"]),
        ("Remedy", row["left_behind"]),
    ]
    progress = ["", "Progress:", *(f"  {layout.cell(line)}" for line in row["lines"])] if row["lines"] else []
    return Screen(
        text="\n".join([*layout.facts(facts, session.paint), *_step_table(session, row), *progress]), data=row
    )


def _step_table(session: Session, row: OperationRow) -> list[str]:
    cells = [
        (step["label"], step["node"] or "-", step["state"].replace("-", " "), step["reason"])
        for step in row.get("step_details", ())
    ]
    return ["", *layout.table(("STEP", "NODE", "STATE", "REASON"), cells, session.paint)] if cells else []


@query("operation wait")
@_NUMBER
@option("--timeout", SECONDS, "Wait at most this long.", "timeout_s")
def wait(session: Session, number: int, timeout_s: int | None) -> Screen:
    """Show an operation's progress until it ends. The command fails unless it has succeeded."""
    session.require_terminal()
    row = session.call(api.operation.show(number))
    row = client.follow(session.client, row, limit_s=timeout_s or session.limit_s(), show=session.progress)
    return outcome_of(row, lambda _: Screen(text=f"The {row['description']} has succeeded.", data=row))


@change("operation cancel", local=True, needs=api.operation.cancel)
@_NUMBER
def cancel(session: Session, number: int) -> Screen:
    """Roll a running operation back, and wait for that.

    A second cancellation ends the rollback's wait for a node. For an operation that has ended, this dismisses the
    problem about what it has left behind.
    """
    return cancel_and_follow(session, number, show=lambda _: None)


def cancel_and_follow(session: Session, number: int, *, show: Callable[[str], None]) -> Screen:
    """Cancel an operation, and pass its current step and all later ones to ``show``."""
    row = session.call(api.operation.show(number))
    way_out = f"If it is stuck, see: cluster operation abandon {number} --dry-run"
    try:
        session.change(api.operation.cancel(number))
    except CommandRefused as refused:
        report = refused.report
        if report.code != "cannot-cancel":
            raise
        raise CommandFailed(report.status, f"{report.message} {way_out}", report.code) from refused
    if row["ended"]:
        return Screen(text=f"Operation {number} is no longer reported as a problem.", data=row)
    session.operation_is_cancelled(number)
    show(f"Cancelling operation {number}...")
    earlier_count = row["line_count"]
    row = session.call(api.operation.wait(number, 1_000, row["version"]))
    shown_count = max(0, row["line_count"] - earlier_count) + 1
    recent = row.copy()
    recent["lines"] = row["lines"][-shown_count:]
    latest = client.follow(session.client, recent, limit_s=session.limit_s(), show=show)
    row = row if latest is recent else latest
    if not row["ended"]:
        failure = f"Operation {number} is still rolling back. {way_out}"
        return replace(_details(session, row), status=STATUS_PENDING, failure=failure)
    return _details(session, row)


@change("operation abandon")
@_NUMBER
def abandon(session: Session, number: int) -> Screen:
    """End a stuck operation at once, without a rollback, and list what it leaves behind.

    Needs --force.
    """
    row = session.call(api.operation.show(number))
    if row["ended"]:
        message = f"Operation {number} has already ended; its status is {row['status']}."
        raise CommandFailed(Win32.INVALID_STATE, message, "operation-ended")
    leftovers = session.call(api.operation.leftovers(number))
    if session.whatif:
        session.change(api.operation.abandon(number))
        screen = preview.what_if(session)
        return replace(screen, data={**screen.data, "leftovers": leftovers, "done": screen.text})
    for attempt in range(1, ABANDON_ATTEMPTS + 1):
        try:
            session.change(api.operation.abandon(number))
            break
        except CommandRefused as refused:
            if refused.report.code != SUPERSEDED or attempt == ABANDON_ATTEMPTS:
                raise
    row = session.call(api.operation.show(number))
    if " ".join(leftovers) != row["left_behind"]:  # It has advanced meanwhile.
        leftovers = [row["left_behind"]]
    lines = [f"Operation {number} was abandoned.", *map(layout.cell, leftovers)]
    return Screen(text="\n".join(lines), data={**row, "leftovers": leftovers})

"""``cluster operation``, and how other commands start and follow an operation."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.operations import client
from clussvc.api.requests import Change, Start
from clussvc.model.errors import ClusterError
from clussvc.model.operations import SUPERSEDED
from clussvc.model.security.risks import ALL
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import preview
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import SECONDS, Number
from clussvc.plugin.commands.output import render, tables, terminal
from clussvc.plugin.commands.output.render import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview, OperationRow

Until = Callable[["OperationRow"], bool]
"""Tells whether the command may stop following a running operation."""

ABANDON_ATTEMPTS: Final = 20
_NUMBER: Final = argument("number", Number("operation", 1))


def perform(session: Session, start: Start, finished: Callable[[OperationRow], Screen]) -> Screen:
    """Preview an operation, have its risks confirmed, and run it. ``finished`` shows one that has succeeded."""
    if session.whatif or ALL not in session.accepted:
        planned = plan_of(session, start)
        if session.whatif:
            return _preview(session, planned)
        for warning in planned["warnings"]:
            session.print_warning(f"Warning: {warning}")
    return run(session, start, finished)


def run(session: Session, start: Start, finished: Callable[[OperationRow], Screen]) -> Screen:
    """Like :func:`perform`, for an operation that the command has previewed and confirmed itself."""
    return _outcome(follow(session, start, session.limit_s()), finished)


def complete(
    session: Session, start: Start, *, limit_s: float | None = None, in_client: bool = False, until: Until | None = None
) -> OperationRow:
    """Run an operation that the command has previewed and confirmed itself. Raises CommandFailed unless it succeeds."""
    session.sent.append(Change(*start))
    row = follow(session, start, limit_s, in_client=in_client, until=until)
    _require_no_error(row)
    return row


def plan_of(session: Session, start: Start) -> OperationPreview:
    """Return what an operation would do, and collect the consent for its risks. It is refused if its start would be."""
    planned = client.preview(session.client, start)
    if not planned["details"].get("problems"):
        session.accept_risks(client.risks_of(planned))
    return planned


def follow(
    session: Session, start: Start, limit_s: float | None, *, in_client: bool = False, until: Until | None = None
) -> OperationRow:
    """Start an operation, show its progress, and return its row, even if it has failed."""
    session.begin_change()
    latest: list[OperationRow] = []

    def started(row: OperationRow) -> None:
        latest.append(row)
        if not row["ended"]:
            session.operation_runs(row["number"])

    def is_enough(row: OperationRow) -> bool:
        latest[:] = [row]
        return until is not None and until(row)

    def perform_start() -> OperationRow:
        return client.perform(
            session.client,
            start,
            reason=session.reason,
            accept=session.accepted,
            request_id=session.request,
            limit_s=limit_s,
            in_client=in_client,
            show=session.progress,
            started=started,
            until=is_enough,
        )

    with _left_running(session, latest):
        return session.with_consent(perform_start)


def _preview(session: Session, planned: OperationPreview) -> Screen:
    for note in (*planned["notes"], *planned["warnings"]):
        session.note(note)
    session.change_many([Change(*change) for change in planned["changes"]])
    lines = [f"The {planned['description']} would have these steps: {', '.join(map(_step_name, planned['steps']))}."]
    text = "\n".join([*lines, *(f"Warning: {risk}" for risk in planned["risks"]), "Nothing was changed."])
    return Screen(text=text, data={**planned, **planned["details"], "done": text})


@contextlib.contextmanager
def _left_running(session: Session, rows: Sequence[OperationRow]) -> Iterator[None]:
    """Tell the user how to get back to an operation if the command loses sight of it."""
    try:
        yield
    except (KeyboardInterrupt, ClusterError, CommandRefused):
        for row in rows:
            session.request = ""  # The start is known to have taken effect.
            session.print_warning(f"\n{how_to_continue(row)}")
        raise


def how_to_continue(row: OperationRow) -> str:
    """Return the commands for an operation that is still running."""
    number = row["number"]
    cancel_ = f", or cancel it with 'cluster operation cancel {number}'" if row["can_cancel"] else ""
    return f"Operation {number} continues in the cluster. Follow it with 'cluster operation wait {number}'{cancel_}."


def _outcome(row: OperationRow, finished: Callable[[OperationRow], Screen]) -> Screen:
    if not row["ended"]:
        started = f"The {row['description']} runs as operation {row['number']}."
        return Screen(text=started, data=row, status=STATUS_PENDING, failure=how_to_continue(row))
    _require_no_error(row)
    return finished(row)


def _require_no_error(row: OperationRow) -> None:
    if row["error"] is not None:
        message = f"{row['error']['message']} {row['left_behind']}".strip()
        raise CommandFailed(row["error"]["status"], message, row["error"]["code"])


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
    lines = terminal.table(("NUMBER", "STATUS", "STEPS", "STARTED (UTC)", "BY", "OPERATION"), cells, session.paint)
    return Screen(text="\n".join(lines) if rows else "There are no operations.", data=rows)


def _steps(row: OperationRow) -> str:
    return f"{row['steps_done']}/{len(row['steps'])}"


def _step_name(step: str) -> str:
    return " ".join("WAL" if word == "wal" else word for word in step.split("_"))


@query("operation show")
@_NUMBER
def show(session: Session, number: int) -> Screen:
    """Show an operation with its progress and its outcome."""
    return _details(session, session.call(api.operation.show(number)))


def _details(session: Session, row: OperationRow) -> Screen:
    remaining = [_step_name(step) for step in row["steps"][row["steps_done"] :]]
    progress_ms = row["last_progress_ms"]
    facts = [
        ("Operation", f"{row['number']}: {row['description']}"),
        ("Status", row["status"]),
        ("Started", f"{render.utc(row['started_ms'])} UTC by {row['author']}"),
        ("Reason", row["reason"]),
        ("Ended", f"{render.utc(row['ended_ms'])} UTC" if row["ended"] else ""),
        ("Last change", f"{render.utc(progress_ms)} UTC" if progress_ms else ""),
        ("Steps", f"{_steps(row)} done"),
        ("Stopped at" if row["error"] else "Current step", "".join(remaining[:1])),
        ("Next steps", "" if row["error"] else ", ".join(remaining[1:])),
        ("Locks", [] if row["ended"] else row["locks"]),
        ("Cancelled by", row["cancelled_by"]),
        ("Error", row["error"] and row["error"]["message"]),
        ("Remedy", row["left_behind"]),
    ]
    progress = ["", "Progress:", *(f"  {terminal.cell(line)}" for line in row["lines"])] if row["lines"] else []
    return Screen(text="\n".join([*tables.facts(facts, session.paint), *progress]), data=row)


@query("operation wait")
@_NUMBER
@option("--timeout", SECONDS, "Wait at most this long.", "timeout_s")
def wait(session: Session, number: int, timeout_s: int | None) -> Screen:
    """Show an operation's progress until it ends. The command fails unless it has succeeded."""
    session.require_terminal()
    row = session.call(api.operation.show(number))
    row = client.follow(session.client, row, limit_s=timeout_s or session.limit_s(), show=session.progress)
    return _outcome(row, lambda _: Screen(text=f"The {row['description']} has succeeded.", data=row))


@change("operation cancel", local=True)
@_NUMBER
def cancel(session: Session, number: int) -> Screen:
    """Roll a running operation back, and wait for that.

    For one that has ended, this dismisses the problem about what it has left behind.
    """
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
    row = session.call(api.operation.wait(number, 1_000, row["version"]))
    row = client.follow(session.client, row, limit_s=session.limit_s(), show=lambda _: None)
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
    lines = [f"Operation {number} was abandoned.", *map(terminal.cell, leftovers)]
    return Screen(text="\n".join(lines), data={**row, "leftovers": leftovers})

"""How a command previews, starts and follows an operation.

The client of operations is imported on use. It loads the whole engine, and the modules that declare short commands
such as ``group list`` import this one.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Change, Start
from clussvc.api.support.row_facts import with_text_facts
from clussvc.model.errors import ClusterError
from clussvc.model.security.risks import ALL
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview, OperationRow


Until = Callable[["OperationRow"], bool]
"""Tells whether the command may stop following a running operation."""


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
    return outcome_of(follow(session, start, session.limit_s()), finished)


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
    from clussvc.admin.operations import client

    planned = client.preview(session.client, start)
    session.operation_planned(planned)
    if not planned["details"].get("problems"):
        session.accept_risks(client.risks_of(planned))
    return planned


def follow(
    session: Session,
    start: Start,
    limit_s: float | None,
    *,
    in_client: bool = False,
    until: Until | None = None,
    show: Callable[[str], None] | None = None,
) -> OperationRow:
    """Start an operation, show its progress, and return its row, even if it has failed."""
    from clussvc.admin.operations import client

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
            show=show or session.progress,
            started=started,
            until=is_enough,
        )

    with _left_running(session, latest):
        return session.with_consent(perform_start)


def _preview(session: Session, planned: OperationPreview) -> Screen:
    for note in (*planned["notes"], *planned["warnings"]):
        session.note(note)
    session.change_many([Change(*change) for change in planned["changes"]])
    lines = [f"The {planned['description']} would have these steps:"]
    lines += [f"  {number}. {title}" for number, title in enumerate(step_titles(planned), 1)]
    text = "\n".join([*lines, *(f"Warning: {risk}" for risk in planned["risks"]), "Nothing was changed."])
    return Screen(text=text, data={**planned, **planned["details"], "done": text})


@contextlib.contextmanager
def _left_running(session: Session, rows: Sequence[OperationRow]) -> Iterator[None]:
    """Tell the user how to get back to an operation if the command loses sight of it."""
    try:
        yield
    except KeyboardInterrupt, ClusterError, CommandRefused:
        for row in rows:
            session.request = ""  # The start is known to have taken effect.
            session.print_warning(f"\n{how_to_continue(row)}")
        raise


def how_to_continue(row: OperationRow) -> str:
    """Return the commands for an operation that is still running."""
    number = row["number"]
    cancel_ = f", or cancel it with 'cluster operation cancel {number}'" if row["can_cancel"] else ""
    return f"Operation {number} continues in the cluster. Follow it with 'cluster operation wait {number}'{cancel_}."


def outcome_of(row: OperationRow, finished: Callable[[OperationRow], Screen]) -> Screen:
    if not row["ended"]:
        started = f"The {row['description']} runs as operation {row['number']}."
        return Screen(text=started, data=row, status=STATUS_PENDING, failure=how_to_continue(row))
    _require_no_error(row)
    return finished(row)


def _require_no_error(row: OperationRow) -> None:
    if row["error"] is None:
        return
    from clussvc.model.facts.resources.reports import with_result  # Only a failure needs the classes of the facts.

    error = with_text_facts(row)["error"] or row["error"]
    raise CommandFailed(error["status"], with_result(error["message"], row["left_behind"]), error["code"])


def step_titles(operation: OperationPreview | OperationRow) -> list[str]:
    """Return the label of each step with its node. A node of the previous release sends only the steps' names."""
    from clussvc.api.engine.outline import default_label, title_of

    if "step_details" in operation:
        return [*map(title_of, operation["step_details"])]
    return [*map(default_label, operation["steps"])]

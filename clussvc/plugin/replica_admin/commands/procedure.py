"""Starts the operations of a database, and shows their reports."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from clussvc.api.requests import Change, Start, declaration_of
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview, OperationRow

CHECK_TIMEOUT_S: Final = 3_600.0
"""A preview runs jobs, such as ``pg_upgrade --check``."""
_LABELS: Final = {"problems": "Problem", "risks": "Warning", "notes": "Note"}


def perform(
    session: Session,
    start: Start,
    *,
    has_limit: bool = False,
    checked: Callable[[Mapping[str, Any]], Start] | None = None,
    until: Callable[[OperationRow], bool] | None = None,
) -> Screen:
    """Check, have the risks confirmed, and run the operation. --timeout and --no-wait apply only with ``has_limit``.

    ``checked`` returns the final request for the details of the check. ``until`` ends the wait for an operation that
    has a result, and goes on.
    """
    session.busy("Checking...")
    with session.client.call_timeout(CHECK_TIMEOUT_S):
        planned = operations.plan_of(session, start)
    session.client.notes.clear()  # They describe supposed changes.
    if session.whatif or planned["details"].get("problems") or not planned["steps"]:
        return _report(planned)
    for warning in planned["warnings"]:
        session.progress(printable(warning))
    final = checked(planned["details"]) if checked else start
    if planned["risks"] and "force" in declaration_of(final).parameters:
        final = Start(*Change(*final).replacing("force", True))  # Its steps check again what was just accepted.
    if not has_limit:
        return _outcome(operations.complete(session, final, until=until))
    return operations.run(session, final, _outcome)


def _report(planned: OperationPreview) -> Screen:
    details = planned["details"]
    lines = [*planned["notes"]]
    if "problems" in details:
        lines += ["", *_findings(details)]
    else:
        lines += [f"Warning: {risk}" for risk in planned["risks"] if risk not in planned["notes"]]
        lines.append("Nothing was changed.")
    return Screen(text=printable("\n".join(lines)), data=details, status=int(bool(details.get("problems"))))


def _findings(details: Mapping[str, Any]) -> list[str]:
    """Describe the result of a check; see :class:`..operations.reports.Findings`."""
    lines = [f"{label}: {sentence}" for kind, label in _LABELS.items() for sentence in details.get(kind, ())]
    verdict = "passed, but the warnings need --force" if details.get("risks") else "passed"
    if details["problems"]:
        verdict = "failed"
    return [*lines, f"The check {verdict}. Nothing was changed."]


def _outcome(row: OperationRow) -> Screen:
    data = dict(row["result"])
    return Screen(text=printable(data.pop("summary")), data=data)


def with_text(screen: Screen, text: str) -> Screen:
    """Return the same result with other words."""
    return replace(screen, text=printable(text))


def given_only(**arguments: Any) -> dict[str, Any]:
    """Leave out the options that were not given, so that the request's defaults apply."""
    return {name: value for name, value in arguments.items() if value}

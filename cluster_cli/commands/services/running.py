"""What every front end does around a command: it shows a preview, waits for deleted resources, and reports kills."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, Session, WaitState, WhatIfStop

STATUS_KILLED: Final = 1067
"""ERROR_PROCESS_ABORTED."""
MARGIN_S: Final = 30.0
"""How much longer than their timeouts a command waits for deleted resources."""
_DELETING: Final = ("delete", "apply", "undo", "delete_with_resources", "apply_in_steps", "undo_in_steps")


def run(session: Session, command: Callable[[], Screen]) -> Screen:
    """Run a command, or in a dry run show what it would do."""
    session.stops_before, session.sent, session.tolerates_kills = None, [], False
    with contextlib.suppress(WhatIfStop):
        screen = command()
        if not session.collected:
            return _with_stops(session, screen)
    from clussvc.plugin.commands import preview

    return preview.what_if(session)


def _with_stops(session: Session, screen: Screen) -> Screen:
    """Make the command fail if a resource that it stopped was killed, or is deleted and still running."""
    before = session.stops_before
    if not before:
        return screen
    session.query_stops()
    deletes = any(change.method in _DELETING for change in session.sent)
    running = _await_deleted(session, set(before["deleted"])) if deletes else []
    known = max((kill["number"] for kill in before["kills"]), default=0)
    kills = [kill for kill in session.stops["kills"] if kill["number"] > known]
    name = _subject(session).casefold() if kills and not deletes else ""
    own = []
    for kill in kills:
        if not name or name in map(str.casefold, kill["objects"]):
            own.append(kill)
        else:
            session.note(kill["message"])  # It may belong to another administrator's command.
    if own:
        message = "\n".join([*(kill["message"] for kill in own), "Check the service's data and log."])
        if session.tolerates_kills:
            session.print_warning(f"Warning: {message}")
        else:
            screen = _failed(session, screen, STATUS_KILLED, message)
    if running:
        message = f"These resources were deleted, but are still stopping: {', '.join(running[:10])}."
        screen = _failed(session, screen, STATUS_PENDING, message)
    return screen


def _subject(session: Session) -> str:
    """Return the one group or node that the command acted on, or an empty string. A resource stops its dependents."""
    changes = [change for change in session.sent if change.object in ("Group", "Node", "Resource") and change.args]
    subjects = {(change.object, change.args[0]) for change in changes if isinstance(change.args[0], str)}
    if len(subjects) != 1:
        return ""
    ((kind, name),) = subjects
    if kind == "Resource":
        with contextlib.suppress(ClusterError, CommandRefused):
            return str(session.call(api.resource.status(name))[0]["group"])
    return name


def _await_deleted(session: Session, earlier: set[str]) -> list[str]:
    """Wait for the resources that the command deleted. Return the names of those that have not stopped."""
    own = {key: each for key, each in session.stops["deleted"].items() if key not in earlier}

    def running() -> list[str]:
        return [each["name"] for key, each in own.items() if key in session.stops["deleted"]]

    def poll() -> WaitState:
        return WaitState.PENDING if session.query_stops() and running() else WaitState.DONE

    if own:
        session.wait(poll, MARGIN_S + sum(each["timeout_ms"] for each in own.values()) / 1000)
    return running()


def _failed(session: Session, screen: Screen, status: int, message: str) -> Screen:
    if session.json and not session.linux:  # The cluster.exe syntax then prints only the data.
        session.print_warning(message)
    return replace(screen, status=screen.status or status, failure=f"{screen.failure}\n\n{message}".lstrip())

"""The end of every command that makes a change: waits for deleted resources to stop, and reports kills."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli import render
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.session import STATUS_PENDING, Session, WaitState

STATUS_KILLED: Final = 1067
"""ERROR_PROCESS_ABORTED."""
DELETING_ACTIONS: Final = frozenset({"delete", "apply", "restore", "undo"})
MARGIN_S: Final = 30.0
"""How much longer than their timeouts a command waits for deleted resources."""
_REMEDY: Final = (
    "Check the service's data and log. If it needs longer, raise PendingTimeout or a unit's TimeoutStopSec."
)


def with_outcome(invocation: Invocation, session: Session, screen: render.Screen) -> render.Screen:
    """Make the command fail if a resource that it stopped was killed, or is deleted and still running."""
    before = session.stops_before
    if not before:
        return screen
    session.query_stops()
    deletes = invocation.action.name in DELETING_ACTIONS
    running = _await_deleted(session, set(before["deleted"])) if deletes else []
    known = max((kill["number"] for kill in before["kills"]), default=0)
    kills = [kill for kill in session.stops["kills"] if kill["number"] > known]
    name = _subject(invocation, session).casefold() if kills and not deletes else ""
    messages = []
    for kill in kills:
        if not name or name in map(str.casefold, kill["objects"]):
            messages.append(kill["message"])
        else:
            session.note(kill["message"])  # It may belong to another administrator's command.
    if messages:
        screen = _failed(session, screen, STATUS_KILLED, "\n".join([*messages, _REMEDY]))
    if running:
        message = f"These resources were deleted, but are still stopping: {', '.join(running[:10])}."
        screen = _failed(session, screen, STATUS_PENDING, message)
    return screen


def _subject(invocation: Invocation, session: Session) -> str:
    """Return the group or node that the command acts on; empty if it acts on all. A resource stops its dependents."""
    if invocation.object == "resource" and invocation.name:
        with contextlib.suppress(ClusterError, CommandRefused):
            return str(session.call(api.resource.status(invocation.name))[0]["group"])
    return invocation.name or ""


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


def _failed(session: Session, screen: render.Screen, status: int, message: str) -> render.Screen:
    if session.json and session.stored_names:  # The cluster.exe syntax then prints only the data.
        session.print_warning(message)
    failure = message if screen.status else render.failure(status, message)
    return replace(screen, text=f"{screen.text}\n\n{failure}".lstrip("\n"), status=screen.status or status)

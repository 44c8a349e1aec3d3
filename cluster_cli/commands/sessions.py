"""``cluster /sessions`` and ``/endsession``: list and end web console sessions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc import api
from cluster_cli import render
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session


def run(invocation: Invocation, session: Session) -> Screen:
    """List the sessions on all nodes, or end some."""
    if session.call(api.cluster.version()).get("level_max", 0) < 2:
        raise CommandFailed(
            50, "The answering node runs an earlier release, which cannot list sessions.", "not-supported"
        )
    which = invocation.argument("endsession")
    if which is None:
        return _screen(session, "Listing the console sessions:", session.call(api.upkeep.sessions()))
    found = session.call(api.upkeep.end_sessions(which, session.reason))
    screen = _screen(session, "These console sessions were ended:", found)
    if not found["sessions"]:
        raise CommandFailed(
            1168, f"There is no console session of {which!r}; 'cluster /sessions' lists them.", "not-found"
        )
    return screen


def _screen(session: Session, title: str, found: Mapping[str, Any]) -> Screen:
    for node in found["unreachable"]:
        session.note(f"{node} is unreachable or runs an earlier release; its sessions are not included.")
    rows = (
        (*(each[key] for key in ("id", "who", "role", "node", "address", "method")), render.utc(each["began_ms"]))
        for each in found["sessions"]
    )
    return Screen(text=render.titled(title, render.SESSIONS.lines(rows)), data=found)

"""Finds out why an event filter matches nothing: a typing mistake, or just no such event."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Query
from clussvc.api.support.owners import Owner
from clussvc.model.records import Selection
from clussvc.model.service_log.event_names import EVENTS
from clussvc.model.user_input.spelling import closest_name
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed, Session
from cluster_cli.inputs.periods import check_period

KINDS: Final = ("cluster", "node", "group", "resource", "network", "fence", "resourcetype")
_SERVED: Final = ("group", "resource", "node", "network", "fence")
EVENTS_SEARCHED: Final = 1_000
"""How many of the newest events are searched for a similar name."""

Call = Callable[[Query[Any]], Any]


def explain_no_match(session: Session, only: Mapping[str, Any], *, follow: bool) -> None:
    """Report why no event has passed the filter. Raises CommandFailed if the filter is a mistake."""
    try:
        check_period(session, only.get("since_ms", 0), only.get("until_ms", 0))
        check_names(session.call, only.get("kind", ""), only.get("object", ""))
    except CommandFailed as mistake:
        # One may follow the events of an object that is yet to be created.
        if not follow or mistake.report.code != "object-not-found":
            raise
        session.print_warning(f"Warning: {mistake}")
        return
    if not follow:
        session.note(_remark(session.call, only) or "No event matches.")


def check_names(call: Call, kind: str, object_: str) -> None:
    """Raise CommandFailed if a filter names a kind or an object that the cluster does not know."""
    _check_kind(call, kind)
    _check_object(call, object_)


def _check_kind(call: Call, kind: str) -> None:
    if not kind or kind.casefold() in (*KINDS, *EVENTS) or _newest(call, kind=kind):
        return
    if near := closest_name(kind, (*KINDS, *EVENTS)):
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"There is no kind of event {kind!r}; did you mean {near!r}?", "bad-argument"
        )
    if "." not in kind or "*" in kind:  # Any other name may be that of a rare event.
        remedy = f"use {', '.join(KINDS)}, or the name of an event such as group.moved"
        raise CommandFailed(Win32.INVALID_PARAMETER, f"There is no kind of event {kind!r}; {remedy}.", "bad-argument")


def _check_object(call: Call, name: str) -> None:
    if not name or _newest(call, object=name):
        return
    names = [each for served in _SERVED for each in _names(call, served)]
    if name.casefold() not in map(str.casefold, names):
        near = _suggestion(name, [*names, *(each["object"] for each in _newest(call, EVENTS_SEARCHED))])
        problem = f"Neither the configuration nor the event history has an object {name!r}"
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{problem}{near or '; check the name.'}", "object-not-found")


def _remark(call: Call, only: Mapping[str, Any]) -> str:
    """Describe a filter that is valid but doubtful."""
    if (who := only.get("who")) and not _newest(call, who=who):
        near = _suggestion(who, filter(None, (each.get("who") for each in _newest(call, EVENTS_SEARCHED))))
        return f"The event history has no change by {who!r}{near or '.'}"
    if (kind := only.get("kind")) and kind.casefold() not in (*KINDS, *EVENTS) and not _newest(call, kind=kind):
        return f"The event history has no event named {kind!r}{_suggestion(kind, EVENTS) or '.'}"
    if only.get("since_ms", 0) > time.time() * 1_000:
        return "The period begins in the future. Times are in UTC."
    return ""


def _names(call: Call, served: str) -> list[str]:
    try:
        return [each["name"] for each in call(Owner(served).status())]
    except CommandRefused:
        return []


def _newest(call: Call, limit: int = 1, **only: Any) -> list[Mapping[str, Any]]:
    return list(call(api.event_stream.newest(limit, only=Selection(**only)))["events"])


def _suggestion(typed: str, known: Iterable[str]) -> str:
    spelled = {each.casefold(): each for each in known}
    near = get_close_matches(typed.casefold()[:80], spelled, 1)
    return f"; did you mean {spelled[near[0]]!r}?" if near else ""

"""The events of the History page. Its list and its export take the same filter."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.records import Selection
from clussvc.plugin.commands.session import Session
from cluster_cli.commands.diagnosis.events import EVENTS_MAX, format_csv
from cluster_cli.inputs.event_search import EventSearch, newest_events, pages_backwards

EVENTS_SHOWN: Final = 25
PAGES_SEARCHED: Final = 6
"""The list is refreshed with every change of the cluster, so one request searches only so many pages."""


def list_events(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the newest ``events``, newest first; the cursor ``before`` which more may match, or 0; and ``notes``."""
    events: list[Any] = []
    notes: dict[str, None] = {}
    before = 0
    for page, searched_from in itertools.islice(
        pages_backwards(session, _search_of(request), EVENTS_SHOWN + 1), PAGES_SEARCHED
    ):
        events += reversed(page["events"])
        notes |= dict.fromkeys(page.get("notes", ()))
        before = searched_from
        if len(events) > EVENTS_SHOWN:
            before = events[EVENTS_SHOWN - 1]["cursor"]
            break
    return {"events": events[:EVENTS_SHOWN], "before": before, "notes": [*notes]}


def export_events(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return all matching events as the ``text`` of a CSV file, and ``notes`` if some are missing."""
    answer, is_cut = newest_events(session, _search_of(request), EVENTS_MAX)
    notes = [*answer.get("notes", ())]
    if is_cut:
        notes.append(f"It has only the newest {EVENTS_MAX:,} events. Choose an earlier period for the others.")
    return {"text": format_csv(answer["events"]) + "\n", "notes": notes}


def _search_of(request: Mapping[str, Any]) -> EventSearch:
    only = Selection(
        since_ms=int(request["since_ms"]),
        until_ms=int(request["until_ms"]),
        object=str(request["object"]),
        who=str(request["who"]),
        level=request["level"],
        numbered=bool(request["changes"]),
        before=int(request.get("before", 0)),
    )
    return EventSearch(only, str(request["text"]), by_people=only.numbered)

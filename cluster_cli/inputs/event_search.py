"""Searches the event history, for ``cluster events list`` and for the console's list and export.

The service applies the ``Selection``. Text is compared here, with the events as the caller may see them, so a search
reveals nothing that is withheld from the caller's role.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.admin.client import POLL_EVENTS_MAX, CommandRefused, at_level
from clussvc.model.records import Selection
from clussvc.model.service_log.search import TextSearch
from clussvc.plugin.commands.session import Session

if TYPE_CHECKING:
    from clussvc.api.results.history import Events


@dataclass(frozen=True, slots=True)
class EventSearch:
    """The events that are wanted."""

    only: Selection
    text: str = ""
    """Words that the event's name and message must contain together."""
    by_people: bool = False
    """Only what an administrator or a token has caused."""

    def matching(self, events: Iterable[Any]) -> list[Any]:
        """Return the matches among events that the service has selected. Release 0.5.0 ignores the level."""
        words = TextSearch(self.text)
        return [
            event
            for event in at_level([*events], self.only.level)
            if words.matches(f"{event['name']} {event['message']}") and (event["who"] or not self.by_people)
        ]


def pages_backwards(
    session: Session, search: EventSearch, first_count: int, *, other_nodes: bool = False
) -> Iterator[tuple[Events, int]]:
    """Yield pages of matches from the newest on, each with the cursor before which the search continues, or 0."""
    only, count = search.only, min(first_count, POLL_EVENTS_MAX)
    while True:
        page = session.call(api.event_stream.newest(count, only=only))
        if other_nodes and page.get("missing"):
            with contextlib.suppress(CommandRefused):  # The page then names the missing periods.
                page = session.call(api.event_stream.newest(count, only=only, other_nodes=True))
        before = page["events"][0]["cursor"] if len(page["events"]) == count else 0
        yield {**page, "events": search.matching(page["events"])}, before
        if not before:
            return
        only, count = replace(only, before=before), POLL_EVENTS_MAX


def newest_events(session: Session, search: EventSearch, limit: int) -> tuple[Events, bool]:
    """Return the newest matches, oldest first, and whether older ones match too."""
    pages: list[Events] = []
    count = 0
    for page, _ in pages_backwards(session, search, limit + 1, other_nodes=True):
        pages.append(page)
        count += len(page["events"])
        if count > limit:
            break
    events = [event for page in reversed(pages) for event in page["events"]]
    answer: Events = {"events": events[-limit:], "cursor": pages[0]["cursor"]}
    periods = {period["before"]: period for page in reversed(pages) for period in page.get("missing", ())}
    if periods:
        answer["missing"] = [*periods.values()]
        answer["notes"] = [*dict.fromkeys(note for page in reversed(pages) for note in page.get("notes", ()))]
    return answer, count > limit

"""The API object EventStream: the event history (audit trail), read with a cursor.

The cursor serves both pagination and subscription to new events.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.admin.handlers.base import BadArgument, Handler
from clussvc.admin.handlers.dispatch import answers
from clussvc.admin.handlers.support.missing_events import fetch_events
from clussvc.admin.handlers.support.object_filter import member_names
from clussvc.admin.views import dto
from clussvc.admin.visibility.limited import is_limited, unlimited, visible_events
from clussvc.admin.wire import POLL_EVENTS_MAX, POLL_WAIT_MS_MAX
from clussvc.api.requests import encoded
from clussvc.diagnostics.history.coverage import describe_periods, missing_periods
from clussvc.model.outages.availability import MissingPeriod
from clussvc.model.records import EVERYTHING, GAP, HistoryEntry, Selection
from clussvc.state.secret_events import redacted
from clussvc.state.undo_marks import UNDOS, Undos
from clussvc.system.codec import attach_facts, from_plain

if TYPE_CHECKING:
    from clussvc.api.results.history import Coverage, EventRow, Events, PolledEvents


class EventStreamHandler(Handler):
    """The event history. A cursor ensures that no event is lost or repeated across reconnects."""

    @answers(api.event_stream.poll)
    def poll(self, cursor: int, limit: int, wait_ms: int, only: Selection = EVERYTHING) -> PolledEvents:
        if not 1 <= limit <= POLL_EVENTS_MAX or cursor < 0 or wait_ms < 0:
            raise BadArgument("Request 1 to {limit} events after a cursor of 0 or more.", limit=POLL_EVENTS_MAX)
        only = self._with_members(only)
        # Move the cursor past filtered events, or every later poll would return at once.
        is_filtered = only != EVERYTHING or is_limited(self.access)
        known = self._cursors(after=cursor, limit=1, only=Selection(newest=True)) if is_filtered else []
        entries = self.access.history(after=cursor, limit=limit, wait_ms=min(wait_ms, POLL_WAIT_MS_MAX), only=only)
        self.require(api.event_stream.poll.role)  # The credential may have been revoked during the wait.
        reached = (entries or known)[-1].cursor if entries or known else cursor
        oldest = self._cursors(after=0, limit=1)
        lost = bool(cursor and oldest and oldest[0].cursor > cursor and oldest[0].record.name != "cluster.formed")
        gaps = self._cursors(after=cursor, limit=1, only=Selection(names=(GAP,), before=reached + 1))
        if gaps:
            entries, reached, lost = self._read_across_gap(gaps[0].cursor, cursor, limit, only)
        searched = replace(only, before=reached + 1) if len(entries) == limit else only
        return {
            **self._coverage(searched, cursor),
            "events": [dto.event_of(entry) for entry in entries],
            "cursor": reached,
            "lost": lost,
            "holds_quorum": self.access.view().holds_quorum,
        }

    @property
    def _cursors(self) -> Callable[..., list[HistoryEntry]]:
        """The history with the events that the caller does not see. Only their cursors and times may be shown."""
        return unlimited(self.access).history

    def _coverage(self, only: Selection, after: int) -> Coverage:
        return _coverage_of(missing_periods(self._cursors, only, after))

    def _with_members(self, only: Selection) -> Selection:
        """Extend a filter for a group to its resources and instances, and one for a resource to its instances."""
        return replace(only, members=member_names(self.config, only.object)) if only.object else only

    def _read_across_gap(
        self, gap: int, cursor: int, limit: int, only: Selection
    ) -> tuple[list[HistoryEntry], int, bool]:
        """Return the local events before a gap, or else another node's events within it; the next cursor; and
        ``lost``.
        """
        local = self.access.history(after=cursor, limit=limit, only=replace(only, before=min(only.before or gap, gap)))
        if local:
            return local, local[-1].cursor, False
        for last in self._cursors(after=cursor, limit=1, only=Selection(before=gap, newest=True)):
            cursor = last.cursor
        replies = unlimited(self.access).inquire({"topic": "history", "after": cursor}).values()
        answers = [reply for reply in replies if reply.get("whole")]
        longest: Mapping[str, Any] = max(answers, key=lambda reply: len(reply["entries"]), default={"entries": []})
        sent = attach_facts(from_plain(list[HistoryEntry], longest["entries"]), longest.get("entry_facts", {}))
        redactor = self.access.redactor()  # Events that an earlier release stored may contain secrets.
        safe = (replace(entry, record=redacted(entry.record, redactor, frozenset())) for entry in sent)
        found = list(islice(filter(only.matches, visible_events(self.access, safe)), limit))
        read = found if len(found) == limit else sent
        return found, read[-1].cursor if read else gap, not answers

    @answers(api.event_stream.newest)
    def newest(self, limit: int, only: Selection = EVERYTHING, other_nodes: bool = False) -> Events:
        if not 1 <= limit <= POLL_EVENTS_MAX:
            raise BadArgument("Request 1 to {limit} events.", limit=POLL_EVENTS_MAX)
        shown = self.access.history(after=0, limit=limit, only=replace(self._with_members(only), newest=True))
        last = shown or self._cursors(after=0, limit=1, only=Selection(newest=True))
        periods = missing_periods(self._cursors, only, shown[0].cursor if len(shown) == limit else 0)
        if other_nodes:
            shown, periods = self._with_missing_events(shown, periods, self._with_members(only), limit)
        changed = next((each.cursor for each in shown if each.record.changes), 0)
        undos = Undos(self._cursors(after=changed, limit=POLL_EVENTS_MAX, only=UNDOS) if changed else [])
        events: list[EventRow] = [
            {**dto.event_of(each), "undone_by": undos.undone_by(each.cursor) if each.record.changes else 0}
            for each in shown
        ]
        coverage = _coverage_of(periods, asked_others=other_nodes)
        return {"events": events, "cursor": last[-1].cursor if last else 0, **coverage}

    def _with_missing_events(
        self, local: list[HistoryEntry], periods: list[MissingPeriod], only: Selection, limit: int
    ) -> tuple[list[HistoryEntry], list[MissingPeriod]]:
        """Return the newest events including those of other nodes, and the periods that are still missing."""
        entries = {entry.cursor: entry for entry in local}
        still_missing: list[MissingPeriod] = []
        for period in reversed(periods):
            fetched = fetch_events(self.access, period, only, limit)
            entries |= {entry.cursor: entry for entry in fetched.entries}
            if fetched.rest:
                still_missing.insert(0, fetched.rest)
        shown = [entries[cursor] for cursor in sorted(entries)[-limit:]]
        start = shown[0].cursor if len(shown) == limit else 0
        return shown, [period for period in still_missing if period.before > start]


def _coverage_of(periods: list[MissingPeriod], *, asked_others: bool = False) -> Coverage:
    if not periods:
        return {}
    return {"missing": [*map(encoded, periods)], "notes": describe_periods(periods, asked_others=asked_others)}

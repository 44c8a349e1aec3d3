"""The object EventStream: the history of the cluster, read with a cursor."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin import dto
from clussvc.admin.dto import Plain
from clussvc.admin.servant import Refused, Servant, query
from clussvc.admin.wire import POLL_EVENTS_MAX, POLL_WAIT_MS_MAX
from clussvc.codec import from_plain
from clussvc.global_update.secret_events import redacted
from clussvc.model import reports
from clussvc.model.records import EVERYTHING, GAP, HistoryEntry, Selection


class EventStreamServant(Servant):
    """The event history, read with a cursor, so that nothing is lost or seen twice across reconnects."""

    @query()
    def poll(self, cursor: int, limit: int, wait_ms: int, only: Selection = EVERYTHING) -> Plain:
        """Events after ``cursor``, oldest first; held open for ``wait_ms`` (at most 30 s) while there are none.

        The answer's ``cursor`` is the one to ask with next. ``only``: see :class:`~clussvc.model.records.Selection`.
        What this node has missed is fetched from others; ``lost`` says that there are events which nobody has any more.
        """
        if not 1 <= limit <= POLL_EVENTS_MAX or cursor < 0 or wait_ms < 0:
            raise Refused(reports.bad_argument(f"Ask for 1 to {POLL_EVENTS_MAX} events after a cursor of 0 or more."))
        # What is not wanted is passed over, or the next question would be answered at once, and so for ever.
        known = self.access.history(after=cursor, limit=1, only=Selection(newest=True)) if only != EVERYTHING else []
        entries = self.access.history(after=cursor, limit=limit, wait_ms=min(wait_ms, POLL_WAIT_MS_MAX), only=only)
        reached = (entries or known)[-1].cursor if entries or known else cursor
        oldest = self.access.history(after=0, limit=1)
        lost = bool(cursor and oldest and oldest[0].cursor > cursor and oldest[0].record.name != "cluster.formed")
        gaps = self.access.history(after=cursor, limit=1, only=Selection(names=(GAP,), before=reached + 1))
        if gaps:
            entries, reached, lost = self._across(gaps[0].cursor, cursor, limit, only)
        return {"events": [dto.event_of(entry) for entry in entries], "cursor": reached, "lost": lost}

    def _across(self, gap: int, cursor: int, limit: int, only: Selection) -> tuple[list[HistoryEntry], int, bool]:
        """What this node has before a gap, or else what another has in it; the cursor; whether nobody has it."""
        found, lost = self.access.history(after=cursor, limit=limit, only=Selection(before=gap)), False
        if not found:
            answers = [
                said
                for said in self.access.inquire({"topic": "history", "after": cursor}).values()
                if said.get("whole")
            ]
            most: list[object] = max((said["entries"] for said in answers), key=len, default=[])
            # A node of an earlier release sends events with their secrets.
            sent, redactor, lost = from_plain(list[HistoryEntry], most)[:limit], self.access.redactor(), not answers
            found = [replace(each, record=redacted(each.record, redactor, frozenset())) for each in sent]
        return [each for each in found if only.takes(each)], found[-1].cursor if found else gap, lost

    @query()
    def newest(self, limit: int, only: Selection = EVERYTHING) -> Plain:
        """The newest events, oldest of them first, with the cursor to go on from."""
        if not 1 <= limit <= POLL_EVENTS_MAX:
            raise Refused(reports.bad_argument(f"Ask for 1 to {POLL_EVENTS_MAX} events."))
        shown = self.access.history(after=0, limit=limit, only=replace(only, newest=True))
        last = shown or self.access.history(after=0, limit=1, only=Selection(newest=True))
        return {"events": [dto.event_of(entry) for entry in shown], "cursor": last[-1].cursor if last else 0}

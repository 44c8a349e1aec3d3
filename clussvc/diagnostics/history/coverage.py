"""Finds the periods that this node's event history lacks, so that an empty search is not taken for a fact.

Events are missing if they have expired, or if the node received a snapshot instead of them. The outage table may
still have the outages of such a period, but never its changes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, Protocol

from clussvc.model.config import Config
from clussvc.model.facts.history import EventsMissed
from clussvc.model.outages.availability import MissingPeriod
from clussvc.model.outages.table import TableGap
from clussvc.model.records import GAP, RECORDS_PER_ENTRY_MAX, HistoryEntry, Record, Selection
from clussvc.model.service_log.lines import format_time

GAPS_MAX: Final = 1_000
NOTES_MAX: Final = 3
PERIODS_MAX: Final = 5
"""The last of so many periods extends over all later ones."""


class ReadEvents(Protocol):
    """A query of the event history."""

    def __call__(self, *, after: int, limit: int, only: Selection) -> Sequence[HistoryEntry]:
        """Return the matching events after a cursor, oldest first."""


def gap_entry(index: int, config: Config, at_ms: int) -> HistoryEntry:
    """Return the event which shows that this node lacks events up to that log index."""
    gap = Record(name=GAP, message=EventsMissed(), kind="cluster", object=config.name)
    return HistoryEntry(cursor=(index + 1) * RECORDS_PER_ENTRY_MAX - 1, at_ms=at_ms, record=gap)


def missing_periods(read: ReadEvents, only: Selection, after: int = 0) -> list[MissingPeriod]:
    """Return the missing periods within the filter's times and cursors, oldest first."""
    periods: list[MissingPeriod] = []
    for end in _ends(read, after, only.since_ms):
        if len(periods) == PERIODS_MAX:
            periods[-1] = replace(periods[-1], before=end.cursor, until_ms=end.at_ms)
            continue
        period = MissingPeriod(after=0, before=end.cursor, since_ms=0, until_ms=end.at_ms)
        for previous in read(after=0, limit=1, only=Selection(before=end.cursor, newest=True)):
            period = replace(period, after=previous.cursor, since_ms=previous.at_ms)
        if 0 < only.before <= period.after + 1 or 0 < only.until_ms < period.since_ms:
            break
        periods.append(period)
    return periods


def _ends(read: ReadEvents, after: int, since_ms: int) -> Iterator[HistoryEntry]:
    """Yield the events that directly follow missing ones."""
    for oldest in read(after=0, limit=1, only=Selection()):
        if oldest.record.name not in ("cluster.formed", GAP) and oldest.cursor > after and oldest.at_ms >= since_ms:
            yield oldest
    yield from read(after=after, limit=GAPS_MAX, only=Selection(names=(GAP,), since_ms=since_ms))


def describe_periods(periods: Sequence[MissingPeriod], *, asked_others: bool = False) -> list[str]:
    """Return one note about the missing periods, if there are any."""
    if not periods:
        return []
    times = " and ".join(map(_describe_period, periods))
    if asked_others:
        return [f"This node's event history lacks events {times}, and the other nodes did not supply them."]
    return [f"This node's event history lacks events {times}. 'cluster events list' asks the other nodes for them."]


def _describe_period(period: MissingPeriod) -> str:
    end = format_time(period.until_ms)
    return f"from {format_time(period.since_ms)} to {end}" if period.after else f"before {end}"


def describe_gaps(gaps: Iterable[TableGap], since_ms: int, until_ms: int) -> list[str]:
    """Return notes on the parts of a period for which this node's outage table lacks the rows of all subjects."""
    missed = [gap for gap in gaps if not gap.subject and gap.until_ms > since_ms and gap.since_ms < until_ms]
    notes = [
        f"This node lacks the outages from {format_time(gap.since_ms)} to {format_time(gap.until_ms)}. Another node "
        "may have them."
        for gap in missed
        if gap.since_ms
    ]
    begins_ms = max((gap.until_ms for gap in missed if not gap.since_ms), default=0)
    beginning = [f"This node's record of outages begins at {format_time(begins_ms)}."] if begins_ms else []
    return beginning + notes[-NOTES_MAX:]


def describe_trimmed(gaps: Iterable[TableGap], names: Mapping[str, str], since_ms: int) -> list[str]:
    """Return notes on the subjects whose oldest outages since then were deleted. ``names`` has them by id."""
    return [
        f"{names[gap.subject]} had too many outages, so those before {format_time(gap.until_ms)} were deleted."
        for gap in gaps
        if gap.subject in names and gap.until_ms > since_ms
    ][-NOTES_MAX:]

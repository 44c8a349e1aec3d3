"""Finds the periods that this node's event history lacks, so that an empty search is not taken for a fact.

Events are missing if they have expired, or if the node received a snapshot instead of them. The outage history may
still have the outages of such a period, but never its changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, Protocol

from clussvc.model.outages.availability import MissingPeriod
from clussvc.model.records import GAP, HistoryEntry, Selection
from clussvc.model.service_log.lines import format_time

GAPS_MAX: Final = 1_000
PERIODS_MAX: Final = 5
"""The last of so many periods extends over all later ones."""


class ReadEvents(Protocol):
    """A query of the event history."""

    def __call__(self, *, after: int, limit: int, only: Selection) -> Sequence[HistoryEntry]:
        """Return the matching events after a cursor, oldest first."""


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

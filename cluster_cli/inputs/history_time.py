"""Finds the event that was current at a given time, even if some events have timestamps from a wrong clock.

The order of events is certain, but each timestamp comes from the clock of the node that proposed the event. A timestamp
is trusted if it belongs to every longest non-decreasing subsequence of the timestamps.
"""

from __future__ import annotations

import bisect
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

SKEW_MS: Final = 5_000
"""A timestamp that is earlier than the previous one by less than this counts as ordinary clock skew."""

Event = Mapping[str, Any]


class HistoryPosition(NamedTuple):
    """The position of a time in the event history."""

    event: Event | None
    """The last event that certainly happened by then."""
    doubtful: list[Event]
    """The events with untrusted timestamps that directly follow ``event``. They may be before or after that time."""


def locate(events: Sequence[Event], at_ms: int) -> HistoryPosition:
    """Locate a time among consecutive events of the history, given oldest first."""
    found = HistoryPosition(None, [])
    for event, trusted in zip(events, _trusted(_smoothed(events)), strict=True):
        if not trusted:
            found.doubtful.append(event)
        elif event["at_ms"] <= at_ms:
            found = HistoryPosition(event, [])
        else:
            break
    return found


def _smoothed(events: Sequence[Event]) -> list[int]:
    times: list[int] = []
    for event in events:
        slightly_earlier = bool(times) and 0 < times[-1] - event["at_ms"] < SKEW_MS
        times.append(times[-1] if slightly_earlier else event["at_ms"])
    return times


def _trusted(times: Sequence[int]) -> list[bool]:
    ending, starting = _run_lengths(times), _run_lengths([-each for each in reversed(times)])[::-1]
    longest = max(ending, default=0)
    in_some = [before + after - 1 == longest for before, after in zip(ending, starting, strict=True)]
    rivals = Counter(position for position, used in zip(ending, in_some, strict=True) if used)
    return [used and rivals[position] == 1 for position, used in zip(ending, in_some, strict=True)]


def _run_lengths(times: Sequence[int]) -> list[int]:
    """Return, for each time, the length of the longest non-decreasing subsequence that ends with it."""
    tails: list[int] = []
    lengths = []
    for time in times:
        position = bisect.bisect_right(tails, time)
        tails[position : position + 1] = [time]
        lengths.append(position + 1)
    return lengths

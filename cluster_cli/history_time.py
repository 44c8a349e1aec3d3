"""Finds the event that was current at a given time, although some events were stamped by a wrong clock.

The order of events is certain; their times come from the clock of whichever node proposed them. A time is trusted if
it belongs to every longest run of events whose times do not go backwards.
"""

from __future__ import annotations

import bisect
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

SKEW_MS: Final = 5_000
"""Times that go backwards by less than this are ordinary differences between clocks."""

Event = Mapping[str, Any]


class Moment(NamedTuple):
    """Where a time lies in the history."""

    event: Event | None
    """The last event that certainly happened by then."""
    doubtful: list[Event]
    """The events directly after it whose real time is unknown; they may have happened before or after that time."""


def locate(events: Sequence[Event], at_ms: int) -> Moment:
    """``events`` are consecutive events of the history, oldest first."""
    found = Moment(None, [])
    for event, trusted in zip(events, _trusted(_smoothed(events)), strict=True):
        if not trusted:
            found.doubtful.append(event)
        elif event["at_ms"] <= at_ms:
            found = Moment(event, [])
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
    rivals = Counter(place for place, used in zip(ending, in_some, strict=True) if used)
    return [used and rivals[place] == 1 for place, used in zip(ending, in_some, strict=True)]


def _run_lengths(times: Sequence[int]) -> list[int]:
    """For each time, the length of the longest non-decreasing subsequence that ends with it."""
    tails: list[int] = []
    lengths = []
    for time in times:
        place = bisect.bisect_right(tails, time)
        tails[place : place + 1] = [time]
        lengths.append(place + 1)
    return lengths

"""Events whose dates cannot be true, because a node's clock was wrong or has been set back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from clussvc.model.outages.retention import STATE, TRIMMED
from clussvc.model.records import GAP, HistoryEntry

SKEW_MS_MAX: Final = 3_600_000
"""Smaller contradictions are ignored: clocks differ, and an event may be committed some time after its date."""


def has_wrong_dates(entries: Sequence[HistoryEntry], now_ms: int) -> bool:
    """Return whether the dates contradict the order of the events, or the present time."""
    # The records of a snapshot are dated by its installation, so older events may follow them.
    dates = [entry.at_ms for entry in entries if entry.record.name not in (GAP, STATE, TRIMMED)]
    return any(earlier_ms > later_ms + SKEW_MS_MAX for earlier_ms, later_ms in pairwise([*dates, now_ms]))


def without_future_dates(entries: Sequence[HistoryEntry], now_ms: int) -> list[HistoryEntry]:
    """Give each event from the future the last possible date before it, or else the first one after it."""
    limit_ms = now_ms + SKEW_MS_MAX
    possible_ms = next((entry.at_ms for entry in entries if entry.at_ms <= limit_ms), now_ms)
    corrected = []
    for entry in entries:
        if entry.at_ms <= limit_ms:
            possible_ms = entry.at_ms
            corrected.append(entry)
        else:
            corrected.append(replace(entry, at_ms=possible_ms))
    return corrected

"""Measured delays, and how often they occur."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.settings import AUTO_START_MS
from clussvc.state.nodes.lease_policy import MARGIN

JITTER_MS_MAX: Final = AUTO_START_MS // MARGIN
"""The longest delay that the lease of ``lan`` allows for. A longer one is a pause."""

WINDOW_MS: Final = 60_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Delay:
    """A time for which a node did not run, or waited for a message."""

    length_ms: int
    ended_ms: int
    because: str
    """A phrase that follows the node's name."""

    @property
    def began_ms(self) -> int:
        """When it began."""
        return self.ended_ms - self.length_ms

    @property
    def is_pause(self) -> bool:
        """Whether it is too long for jitter."""
        return self.length_ms > JITTER_MS_MAX


class RecentDelays:
    """The occurrences of the last minute. A node measures each several times: as a stall, and once for each peer."""

    def __init__(self, *, frequent: int, apart_ms: int) -> None:
        """Delays that are less than ``apart_ms`` apart are one occurrence."""
        self.frequent = frequent
        self._apart_ms = apart_ms
        self._occurrences: deque[Delay] = deque()
        """Their first measurements do not overlap, which bounds their number."""

    def covers(self, delay: Delay) -> bool:
        """Return whether the delay belongs to the latest occurrence."""
        return bool(self._occurrences) and delay.began_ms < self._occurrences[-1].ended_ms + self._apart_ms

    def add(self, delay: Delay) -> int:
        """Record a delay. Return the greatest length that ``frequent`` occurrences have reached, or 0."""
        occurrences = self._occurrences
        if self.covers(delay):
            occurrences[-1] = replace(occurrences[-1], length_ms=max(occurrences[-1].length_ms, delay.length_ms))
            return 0
        occurrences.append(delay)
        while occurrences[0].ended_ms <= delay.ended_ms - WINDOW_MS:
            occurrences.popleft()
        if len(occurrences) < self.frequent:
            return 0
        return sorted(occurrence.length_ms for occurrence in occurrences)[-self.frequent]

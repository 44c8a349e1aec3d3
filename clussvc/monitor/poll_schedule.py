"""Schedule of the looks-alive and is-alive polls (health checks; Pacemaker's monitor interval).

A due poll is only posted to the monitor's main loop. The scheduler thread never runs one, so no poll delays another.

Resources with the same poll interval share one scheduler job, called a *round*. The interval is divided into ticks of
at least TICK_MS, and each tick posts a batch of polls, because waking the monitor costs more than a poll. A hash of the
resource id selects the tick, which spreads the health monitoring over the interval. Missed ticks are coalesced into
one. The schedule does not depend on the wall clock (see :mod:`.interval_scheduler`).
"""

from __future__ import annotations

import threading
import zlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, unique
from functools import partial
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.monitor.interval_scheduler import IntervalScheduler

TICK_MS: Final = 500
"""Minimum time between ticks. A shorter interval has a single tick."""
TICKS_MAX: Final = 25
"""Maximum ticks per interval. More would not spread the polls of hundreds of resources more evenly."""


@unique
class PollKind(Enum):
    """The two kinds of health check."""

    LOOKS_ALIVE = "looks_alive"
    IS_ALIVE = "is_alive"


type Poll = tuple[ResourceId, PollKind]


@dataclass(slots=True)
class _Round:
    """The polls of one interval, divided into one part per tick."""

    interval_ms: int
    parts: list[dict[Poll, None]]
    next: int = 0

    @classmethod
    def of(cls, interval_ms: int) -> _Round:
        return cls(interval_ms=interval_ms, parts=[{} for _ in range(max(1, min(interval_ms // TICK_MS, TICKS_MAX)))])

    def part_of(self, poll: Poll) -> dict[Poll, None]:
        resource, kind = poll
        return self.parts[zlib.crc32(f"{kind.value}/{resource}".encode()) % len(self.parts)]

    @property
    def empty(self) -> bool:
        return not any(self.parts)


class PollSchedule:
    """Calls ``due(polls)`` in the scheduler thread, where it must not block. Call the methods from one thread only."""

    def __init__(self, due: Callable[[Sequence[Poll]], None]) -> None:
        self._due = due
        self._intervals: dict[Poll, int] = {}
        self._rounds: dict[int, _Round] = {}
        self._lock = threading.Lock()
        self._scheduler = IntervalScheduler()

    def start(self) -> None:
        """Start the scheduler thread."""
        self._scheduler.start()

    def stop(self) -> None:
        """Stop the scheduler thread."""
        self._scheduler.stop()

    def every(self, interval_ms: int, name: str, work: Callable[[], None]) -> None:
        """Run ``work`` periodically in the scheduler thread, where it must not block."""
        self._scheduler.every(interval_ms / 1000, name, work)

    def cancel(self, name: str) -> None:
        """End the work that was scheduled under this name."""
        self._scheduler.remove(name)

    def watch(self, resource: ResourceId, looks_alive_ms: int, is_alive_ms: int) -> None:
        """Start polling a resource that came online. An interval of 0 disables that poll."""
        intervals = ((PollKind.LOOKS_ALIVE, looks_alive_ms), (PollKind.IS_ALIVE, is_alive_ms))
        if all(self._intervals.get((resource, kind), 0) == interval_ms for kind, interval_ms in intervals):
            return  # Keep the schedule, or a resource that is updated frequently would never be polled.
        self.forget(resource)
        for kind, interval_ms in intervals:
            if interval_ms > 0:
                self._intervals[resource, kind] = interval_ms
                with self._lock:
                    known = self._rounds.get(interval_ms)
                    round_ = self._rounds.setdefault(interval_ms, known or _Round.of(interval_ms))
                    round_.part_of((resource, kind))[resource, kind] = None
                if known is None:
                    self._add_job(round_)

    def forget(self, resource: ResourceId) -> None:
        """Stop polling a resource."""
        for kind in PollKind:
            interval_ms = self._intervals.pop((resource, kind), None)
            if interval_ms is not None:
                with self._lock:
                    round_ = self._rounds[interval_ms]
                    round_.part_of((resource, kind)).pop((resource, kind), None)
                    if not round_.empty:
                        continue
                    del self._rounds[interval_ms]
                self._scheduler.remove(_job_id(round_))

    def _add_job(self, round_: _Round) -> None:
        interval_s = round_.interval_ms / len(round_.parts) / 1000
        self._scheduler.every(interval_s, _job_id(round_), partial(self._tick, round_))

    def _tick(self, round_: _Round) -> None:
        with self._lock:
            polls = tuple(round_.parts[round_.next])
            round_.next = (round_.next + 1) % len(round_.parts)
        if polls:
            self._due(polls)


def _job_id(round_: _Round) -> str:
    return f"polls every {round_.interval_ms} ms"

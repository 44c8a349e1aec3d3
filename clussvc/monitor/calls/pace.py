"""How fast the machine gets on with the calls that the throttle has admitted (docs/decisions/overload.md)."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from clussvc.system.process.cpu_quota import QuotaSlowdown
from clussvc.system.process.load import PROCESSORS, SAMPLE_MS_MIN, runnable_tasks

PACE_MIN: Final = 0.02
"""The slowest pace, which bounds how long a call keeps its place."""
SATURATED_SHARE: Final = 0.7
"""The interpreter is saturated if the monitor uses this much of the processor time that one thread can get."""
SATURATED_PACE: Final = 0.1
BACKGROUND_MS: Final = 60_000
"""A load that lasts about this long is taken to have nothing to do with the calls."""


class Pace:
    """Measures the pace: 1 while the calls only wait, and less while they compete for processors, a quota or the GIL.

    The load that the machine had anyway does not count, since admitting fewer calls would not reduce it.
    """

    def __init__(
        self,
        runnable: Callable[[], int] = runnable_tasks,
        used_s: Callable[[], float] = time.process_time,
        processors: int = PROCESSORS,
        quota_slowdown: Callable[[int], float] | None = None,
    ) -> None:
        """``used_s`` returns the processor time of this process."""
        self._runnable = runnable
        self._used_s = used_s
        self._processors = processors
        self._quota_slowdown = quota_slowdown or QuotaSlowdown()
        self._sampled_ms = -BACKGROUND_MS
        self._sampled_used_s = 0.0
        self._background = 0.0
        self._pace = 1.0

    def __call__(self, now_ms: int) -> float:
        """Return the present pace, from PACE_MIN to 1."""
        elapsed_ms = now_ms - self._sampled_ms
        if elapsed_ms >= SAMPLE_MS_MIN:
            self._sampled_ms = now_ms
            self._pace = max(self._measure(elapsed_ms) / self._quota_slowdown(now_ms), PACE_MIN)
        return self._pace

    def _measure(self, elapsed_ms: int) -> float:
        runnable = self._runnable()
        risen = self._background + (runnable - self._background) * min(elapsed_ms / BACKGROUND_MS, 1)
        self._background = min(runnable, risen)
        used_s = self._used_s()
        used_ms = 1000 * (used_s - self._sampled_used_s)
        self._sampled_used_s = used_s
        available_ms = elapsed_ms * min(self._processors / (runnable + 1), 1)
        pace_max = SATURATED_PACE if used_ms >= SATURATED_SHARE * available_ms else 1.0
        return min((self._background + self._processors) / max(runnable, 1), pace_max)

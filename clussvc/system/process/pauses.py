"""Tells a pause of the machine from the starvation of a thread (docs/decisions/fencing.md).

Both make a thread late. The kernel accounts for the time in which a thread waits for a processor, the interpreter lock
or a page of memory, while others may run. Only the lateness that remains is a pause.
"""

from __future__ import annotations

import ctypes
import math
import os
import resource
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

TICK_MS: Final = 5
"""How often a thread wakes while it watches for pauses. So much of each pause can go unnoticed."""
PAUSE_MS_MIN: Final = 5
"""Less lateness than this is the jitter of timers."""
STEP_MS_MAX: Final = 250

# Calls through PyDLL keep the interpreter lock, so a measurement causes no delay of its own.
_LIBC: Final = ctypes.PyDLL(None)


@dataclass(frozen=True, slots=True, kw_only=True)
class ThreadCounters:
    """The kernel's totals for one thread."""

    queued_ms: float = 0
    computed_ms: float = 0
    sleeps: int = 0
    major_faults: int = 0


def read_counters() -> ThreadCounters | None:
    """Return the counters of the calling thread, or None if they are not available."""
    descriptor = _LIBC.open(b"/proc/thread-self/schedstat", os.O_RDONLY | os.O_CLOEXEC)
    if descriptor < 0:
        return None
    buffer = ctypes.create_string_buffer(128)
    _LIBC.read(descriptor, buffer, ctypes.c_size_t(len(buffer) - 1))
    _LIBC.close(descriptor)
    fields = buffer.value.split()
    if len(fields) < 3 or fields[2] == b"0":
        return None
    usage = resource.getrusage(resource.RUSAGE_THREAD)
    return ThreadCounters(
        queued_ms=int(fields[1]) / 1e6,
        computed_ms=time.thread_time_ns() / 1e6,
        sleeps=usage.ru_nvcsw,
        major_faults=usage.ru_majflt,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The time, and what has delayed a thread since its previous reading."""

    now_ms: int
    starved_ms: float
    """An upper bound, which is infinite if none is known."""
    computed_ms: float = 0

    def paused_ms(self, expected_ms: float) -> int:
        """Return how long the machine was paused, if the reading should have been taken by ``expected_ms``."""
        unexplained_ms = self.now_ms - expected_ms - self.starved_ms
        return int(unexplained_ms) if unexplained_ms >= PAUSE_MS_MIN else 0


class PauseMeter:
    """Takes the readings of one thread. Only that thread may create and use it."""

    def __init__(
        self, now_ms: Callable[[], int], counters: Callable[[], ThreadCounters | None] = read_counters
    ) -> None:
        self._now_ms = now_ms
        self._counters = counters
        self._previous = counters()

    def read(self) -> Reading:
        """Take a reading. Its counters enclose both times, so no starvation falls between two readings."""
        before = self._previous
        self._previous = self._counters()
        now_ms = self._now_ms()
        after = self._counters()
        if before is None or after is None or after.major_faults > before.major_faults:
            return Reading(now_ms=now_ms, starved_ms=math.inf)
        # One sleep is intended. A wait for the interpreter lock adds one for each switch interval, plus timer slack.
        lock_waits = max(after.sleeps - before.sleeps - 1, 0)
        locked_out_ms = lock_waits * (1_000 * sys.getswitchinterval() + 1)
        return Reading(
            now_ms=now_ms,
            starved_ms=after.queued_ms - before.queued_ms + locked_out_ms,
            computed_ms=after.computed_ms - before.computed_ms,
        )


class Countdown:
    """A timeout that one pause cannot use up, because at most STEP_MS_MAX count between two checks.

    Starvation lengthens it too, so it is not for the deadlines of the safety rules.
    """

    def __init__(self, limit_ms: int) -> None:
        self._left_s = limit_ms / 1000
        self._checked_s = time.monotonic()

    def next_wait_s(self) -> float:
        """Return how long to wait before the next check, or 0 if the time is over."""
        now_s = time.monotonic()
        self._left_s -= min(now_s - self._checked_s, STEP_MS_MAX / 1000)
        self._checked_s = now_s
        return min(max(self._left_s, 0), STEP_MS_MAX / 2000)

    def is_over(self) -> bool:
        """Return whether the time is over."""
        return not self.next_wait_s()

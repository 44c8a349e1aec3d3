"""The load of the machine, and a clock for timeouts that runs slower while it is overloaded.

Work that waits for a processor is slow, but has not failed (docs/decisions/overload.md). Only a thread that is
*patient* gets that clock. All others get the monotonic one, so no release of resources ever waits longer.
"""

from __future__ import annotations

import contextlib
import os
import select
import threading
from collections.abc import Callable, Iterator
from typing import Final

from clussvc.system.clock import POLL_MS_MAX
from clussvc.system.process.cpu_quota import QuotaSlowdown
from clussvc.system.syscalls import monotonic_ms

TASKS_PER_PROCESSOR: Final = 2
"""Up to this many runnable tasks per processor, time counts in full."""
STRETCH_MAX: Final = 10
"""The factor by which a timeout grows at most."""
SAMPLE_MS_MIN: Final = 50
SAMPLE_MS_MAX: Final = 250
"""The range of the time between two samples of the load, while something waits."""

PROCESSORS: Final = os.cpu_count() or 1


def runnable_tasks() -> int:
    """Return how many threads of the machine run or wait for a processor, besides the caller; 0 if it is unknown.

    Unlike the load average, this follows at once, and leaves out those that wait for a disk.
    """
    try:
        with open("/proc/loadavg", "rb", buffering=0) as loadavg:
            runnable, _, _ = loadavg.read(128).split()[3].partition(b"/")
        return max(int(runnable) - 1, 0)
    except OSError, IndexError, ValueError:
        return 0


class Starvation:
    """Adds up the time that work has lost to overload. Thread-safe, and it never blocks."""

    def __init__(
        self,
        runnable: Callable[[], int] = runnable_tasks,
        processors: int = PROCESSORS,
        quota_slowdown: Callable[[int], float] | None = None,
    ) -> None:
        self._runnable = runnable
        self._tolerated = TASKS_PER_PROCESSOR * processors
        self._quota_slowdown = quota_slowdown or QuotaSlowdown()
        self._sampling = threading.Lock()
        self._sampled_ms = 0
        self._lost_ms = 0.0
        self.stretch = 1.0
        """How much longer work took at the last sample."""

    def lost_ms(self, now_ms: int) -> int:
        """Return the total. Only the difference of two results has a meaning."""
        if now_ms - self._sampled_ms >= SAMPLE_MS_MIN and self._sampling.acquire(blocking=False):
            try:
                self._sample(now_ms)
            finally:
                self._sampling.release()
        return int(self._lost_ms)

    def _sample(self, now_ms: int) -> None:
        crowding = max(self._runnable() / self._tolerated, 1.0)
        self.stretch = min(crowding * self._quota_slowdown(now_ms), STRETCH_MAX)
        if self._sampled_ms:
            self._lost_ms += max(now_ms - self._sampled_ms, 0) * (1 - 1 / self.stretch)
        self._sampled_ms = max(now_ms, self._sampled_ms)


class _Patience(threading.local):
    is_patient = False


_starvation = Starvation()
_here: Final = _Patience()


def starved_ms() -> int:
    """Return the time that work in this process has lost. Ask at least every SAMPLE_MS_MAX while it matters."""
    return _starvation.lost_ms(monotonic_ms())


@contextlib.contextmanager
def patience(is_patient: bool = True) -> Iterator[None]:
    """Set whether the timeouts of the calling thread grow with overload."""
    was_patient, _here.is_patient = _here.is_patient, is_patient
    try:
        yield
    finally:
        _here.is_patient = was_patient


def is_patient() -> bool:
    """Return whether the timeouts of the calling thread grow with overload."""
    return _here.is_patient


def patient_ms() -> int:
    """Return the time on the clock that leaves out what is lost to overload."""
    return monotonic_ms() - starved_ms()


def work_ms() -> int:
    """Return the time on the calling thread's clock for timeouts."""
    return patient_ms() if _here.is_patient else monotonic_ms()


def wait_step_ms(left_ms: int) -> int:
    """Return how long to wait before ``work_ms`` is read again."""
    return min(max(left_ms, 0), SAMPLE_MS_MAX if _here.is_patient else POLL_MS_MAX)


def poll_until(descriptor: int, events: int, deadline_ms: int) -> bool:
    """Wait for events of poll(2), and return False if ``work_ms`` reaches the deadline first."""
    poller = select.poll()
    poller.register(descriptor, events)
    while True:
        left_ms = deadline_ms - work_ms()
        if poller.poll(wait_step_ms(left_ms)):
            return True
        if left_ms <= 0:
            return False


def stretched_ms(limit_ms: int) -> int:
    """Return a limit that suits the present load, for a wait that cannot be divided into steps."""
    if not _here.is_patient:
        return limit_ms
    starved_ms()
    return round(limit_ms * _starvation.stretch)

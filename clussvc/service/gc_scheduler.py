"""Garbage collection scheduler: runs full collections only while the core is idle and its lease is fresh.

A full collection stops all threads, and with thousands of resources it takes a good part of a lease. Python would start
one whenever many objects are created, which is just when an administrator changes many resources at once. It would
hardly ever find anything: configurations have no cycles and are freed by reference counting.

A GC pause at the wrong moment could otherwise cost the node its lease.
"""

from __future__ import annotations

import gc
from typing import Final

YOUNG: Final = 5_000
YOUNG_ROUNDS: Final = 5
"""Thresholds of the two young generations, which Python still collects by itself in a few milliseconds."""
NEVER: Final = 2**31 - 1

IDLE_INTERVAL_MS: Final = 60_000
BUSY_INTERVAL_MS: Final = 600_000
"""Interval between full collections if the core is never idle."""
POSTPONED_INTERVAL_MS: Final = 3_600_000
"""Interval while large requests are in progress. Their objects would make a collection last several leases."""


class GcScheduler:
    """Schedules full garbage collections. Used by the core thread."""

    def __init__(self) -> None:
        self._collected_ms = 0

    def begin(self, now_ms: int) -> None:
        """Take over full collections, and exclude the objects created so far, which are mostly the program itself."""
        gc.collect()
        gc.freeze()
        gc.set_threshold(YOUNG, YOUNG_ROUNDS, NEVER)
        self._collected_ms = now_ms

    def collect_if_due(self, now_ms: int, *, idle: bool, postponed: bool = False) -> bool:
        """Collect if it is time, and return whether it was. Call this after a turn; ``idle`` means that no events are
        waiting.
        """
        interval_ms = POSTPONED_INTERVAL_MS if postponed else IDLE_INTERVAL_MS if idle else BUSY_INTERVAL_MS
        if now_ms - self._collected_ms < interval_ms:
            return False
        gc.collect()
        self._collected_ms = now_ms
        return True

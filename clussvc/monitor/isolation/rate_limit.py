"""Rate limit for one kind of report of one resource, so that a runaway loop cannot overflow the service's queues."""

from __future__ import annotations

import threading
import time
from typing import Final

from clussvc.system.syscalls import monotonic_ms

BURST: Final = 1_000
INTERVAL_MS: Final = 10
"""After a burst, one report is allowed per interval."""


class RateLimit:
    """A token bucket. It has no lock: a race only lets one more report pass."""

    def __init__(self) -> None:
        self._full_at_ms = 0

    def allows(self) -> bool:
        """Count a report that may be dropped, and return whether to send it."""
        now_ms = monotonic_ms()
        if self._full_at_ms - now_ms >= BURST * INTERVAL_MS:
            return False
        self._full_at_ms = max(self._full_at_ms, now_ms) + INTERVAL_MS
        return True

    def pace(self) -> None:
        """Count a report that must not be lost, and delay the caller if it is too fast. The main loop never waits."""
        if not self.allows() and threading.current_thread() is not threading.main_thread():
            time.sleep(INTERVAL_MS / 1000)

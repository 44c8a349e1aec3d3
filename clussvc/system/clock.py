"""The steady clock, on which leases and silences are measured (docs/decisions/heartbeats.md).

It counts the time since boot including suspend, as CLOCK_BOOTTIME does, but a time daemon cannot change its rate. All
processes of a machine read the same value. The kernel has no timers on it.
"""

from __future__ import annotations

import time
from typing import Final

from clussvc.system.native import steady_ns

SLOWEST_RATE: Final = 0.89
"""The kernel lets a time daemon slow its other clocks, and so all timers, by just over a tenth. A timer that must not
be late is set to this share of the time, and then set again.
"""

POLL_MS_MAX: Final = 2**31 - 1
"""The longest timeout of poll(2), over 24 days. A property can be twice as long, so such a wait takes several calls."""


def steady_ms() -> int:
    """Return the steady clock in milliseconds."""
    return steady_ns() // 1_000_000


def steady_s() -> float:
    """Return the steady clock in seconds."""
    return steady_ns() / 1e9


def boottime_lead_ms() -> int:
    """Return how far CLOCK_BOOTTIME is ahead of the steady clock now."""
    # A preemption between two readings only raises their difference.
    return round(min(-steady_ns() + time.clock_gettime_ns(time.CLOCK_BOOTTIME) for _ in range(3)) / 1e6)

"""When Python looks for garbage in cycles: while the core has nothing to do, and its lease was looked after just now.

A full search stands everything else of the process still, and with thousands of resources it takes a good part of a
lease. Python begins one whenever many objects have come, which is when an administrator changes many resources at once.
It hardly ever finds anything then: configurations have no cycles, and go as soon as nobody uses them.
"""

from __future__ import annotations

import gc
from typing import Final

YOUNG: Final = 5_000
YOUNG_ROUNDS: Final = 5
"""New objects are still searched by Python itself: after so many, and after so many times that those that were left.
That takes a few milliseconds."""
NEVER: Final = 2**31 - 1

PAUSE_MS: Final = 60_000
PATIENCE_MS: Final = 600_000
"""A core that always has something to do is interrupted after this time."""


class SpareTime:
    """Full searches at the right moments. For the thread that owns the core."""

    def __init__(self) -> None:
        self._searched_ms = 0

    def begin(self, now_ms: int) -> None:
        """Leave out from now on what has been made so far, which is mostly the program itself."""
        gc.collect()
        gc.freeze()
        gc.set_threshold(YOUNG, YOUNG_ROUNDS, NEVER)
        self._searched_ms = now_ms

    def use(self, now_ms: int, *, idle: bool) -> bool:
        """Call after a turn of the core, with whether nothing waits for it; whether a search was made."""
        if now_ms - self._searched_ms < (PAUSE_MS if idle else PATIENCE_MS):
            return False
        gc.collect()
        self._searched_ms = now_ms
        return True

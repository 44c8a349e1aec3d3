"""The main loop of a monitor: one thread that owns the books and never blocks.

Whoever works in another thread hands it *notes*, which it runs in their order. It also listens to descriptors.
"""

from __future__ import annotations

import contextlib
import os
import queue
import selectors
from collections.abc import Callable
from typing import Final

from clussvc.resources.monitor.kernel import monotonic_ms

LOOP_MS_MAX: Final = 60_000


class MainLoop:
    """``post`` may be called from any thread, everything else is for the loop's own."""

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()
        """The data of each descriptor is a function that is called when something happens there."""
        self._inbox: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._rung = False
        self.selector.register(self._wake, selectors.EVENT_READ, self._drain_wake)

    def post(self, note: Callable[[], None]) -> None:
        """Have the main loop run ``note``."""
        self._inbox.put(note)
        # One call of the bell is enough for all that comes before it is heard.
        if not self._rung:
            # No call between these two, where an abort could strike and silence the bell for good.
            self._rung = True
            os.eventfd_write(self._wake, 1)

    def turn(self, until_ms: int) -> None:
        """Wait until something happens, at most until that moment, and work it off."""
        wait_ms = min(max(until_ms - monotonic_ms(), 0), LOOP_MS_MAX) if self._inbox.empty() else 0
        for key, _ in self.selector.select(wait_ms / 1000):
            key.data()
        self.work_off_inbox()

    def work_off_inbox(self) -> None:
        """Run the notes that are there now."""
        for _ in range(self._inbox.qsize()):
            try:
                note = self._inbox.get_nowait()
            except queue.Empty:
                return
            note()

    def _drain_wake(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.eventfd_read(self._wake)
        # Whoever rings from now on is heard by the next look; what was put before is taken by this one.
        self._rung = False

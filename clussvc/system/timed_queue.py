"""A queue for one reader that waits with a timeout.

Before Python 3.13, ``SimpleQueue.get`` blocks for ever if its timeout passes just before it begins to wait, for example
because the machine pauses.
"""

from __future__ import annotations

import queue
import threading
import time
from collections import deque
from typing import Generic, TypeVar

T = TypeVar("T")


class TimedQueue(Generic[T]):
    """A first-in, first-out queue. Any thread may put items, and one thread at a time may get them."""

    def __init__(self) -> None:
        self._items: deque[T] = deque()
        self._wakeup = threading.Lock()
        """Released after each item is added."""

    def put(self, item: T) -> None:
        """Add an item. If the caller is aborted, the item is either delivered or not added."""
        try:
            self._items.append(item)
        finally:
            try:  # noqa: SIM105 -- an abort could arrive inside contextlib.suppress
                self._wakeup.release()
            except RuntimeError:
                pass  # An earlier wakeup is still pending.

    def get(self, timeout_s: float) -> T:
        """Remove and return the oldest item. Raises queue.Empty if none arrives in time."""
        deadline_s = time.monotonic() + timeout_s
        while not self._items:
            left_s = max(deadline_s - time.monotonic(), 0)
            if not self._wakeup.acquire(timeout=left_s):
                raise queue.Empty
        return self._items.popleft()

"""A signal that wakes one thread, at a fraction of the cost of ``threading.Event`` or ``threading.Condition``.

Those are written in Python and create a lock for every wait. A committed update passes between threads about ten times.
"""

from __future__ import annotations

import threading


class Wakeup:
    """An auto-reset event. Any thread may set it, and one thread waits for it."""

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = threading.Lock()
        """Locked while the signal is not set."""
        self._lock.acquire()

    def set(self) -> None:
        """End the current or the next wait."""
        if self._lock.locked():
            try:  # noqa: SIM105 (contextlib.suppress costs more than everything else here)
                self._lock.release()
            except RuntimeError:
                pass  # Another thread has just set it.

    def wait(self, timeout_s: float) -> bool:
        """Wait until the signal is set, and reset it. Returns False after the timeout."""
        return self._lock.acquire(True, min(max(0.0, timeout_s), threading.TIMEOUT_MAX))

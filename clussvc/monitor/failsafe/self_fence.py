"""Self-fencing by the resource monitor (rule R4), which also works when the service is dead.

When the lease expires or the service exits, everything in this monitor must have stopped one release budget later.
Otherwise the machine is fenced by the ``self_fence`` methods of the node configuration file. The service does the same
while it runs, but it may itself be stopped or killed.

A dedicated thread waits for the deadline. It is created in advance and shares nothing with the work that it supervises.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence

from clussvc.linux.clock import SLOWEST_RATE
from clussvc.linux.syscalls import boottime_ms

POLL_INTERVAL_MS = 50
"""How late the deadline may be noticed when thread timeouts are unreliable, as after a suspend."""
NAMES_MAX = 10


class SelfFenceTimer:
    """Fences the machine if a terminate-all misses its deadline. Thread-safe."""

    def __init__(
        self, fence: Callable[[str], None], budget_ms: Callable[[], int], now_ms: Callable[[], int] = boottime_ms
    ) -> None:
        """``fence(why)`` fences the machine. ``budget_ms`` returns the release budget of the current timing profile."""
        self._fence = fence
        self._now_ms = now_ms
        self._budget_ms = budget_ms
        self._changed = threading.Condition()
        self._armed: dict[int, tuple[int, str]] = {}
        """The deadline (on the clock of the lease) and the reason of each terminate-all in progress."""
        self._count = 0
        self._thread = threading.Thread(target=self._watch, name="last-resort", daemon=True)

    def start(self, then: Callable[[], None], running: Callable[[], Sequence[str]] = tuple) -> None:
        """Start the timer thread. It calls ``then`` if the process is still alive after fencing.

        ``running`` returns the names of the resources that are not known to have stopped. It must not block.
        """
        self._then, self._running = then, running
        self._thread.start()

    def arm(self, lease_ended_ms: int, reason: str) -> int:
        """Set the deadline of a terminate-all to one release budget after ``lease_ended_ms``, which may be in the
        future.

        Returns the number to pass to ``finish``.
        """
        with self._changed:
            self._count += 1
            budget_ms = self._budget_ms()
            reason = f"{reason}, and not everything was terminated {budget_ms} ms after the lease"
            self._armed[self._count] = lease_ended_ms + budget_ms, reason
            self._changed.notify()
            return self._count

    def finish(self, number: int, *, clean: bool) -> None:
        """Record the end of a terminate-all. If it was not ``clean``, its deadline stays until a later one ends
        cleanly.
        """
        with self._changed:
            if clean:
                # Nothing runs, so all earlier requests are complete as well.
                self._armed = {other: held for other, held in self._armed.items() if other > number}
                self._changed.notify()

    def _watch(self) -> None:
        with self._changed:
            while True:
                if not self._armed:
                    self._changed.wait()
                    continue
                number, (due_ms, reason) = min(self._armed.items(), key=lambda item: item[1])
                left_ms = due_ms - self._now_ms()
                if left_ms > 0:
                    self._changed.wait(min(left_ms * SLOWEST_RATE, POLL_INTERVAL_MS) / 1000)
                    continue
                del self._armed[number]
                self._changed.release()
                try:
                    self._fence(_with_names(reason, self._running()))
                    self._then()
                finally:
                    self._changed.acquire()


def _with_names(reason: str, names: Sequence[str]) -> str:
    more = " and more" if len(names) > NAMES_MAX else ""
    return f"{reason} (it ran {', '.join(names[:NAMES_MAX])}{more})" if names else reason

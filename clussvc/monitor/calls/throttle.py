"""Throttle for entry point calls, so that five hundred resources do not all start at once.

Python runs one thread at a time, and each waiting thread requests the GIL two hundred times a second. A hundred busy
workers get nothing done and starve the main loop, which must keep extending the deadman's lease. The throttle therefore
limits the number of *young* calls, those that started less than ``young_ms`` ago. An older call is most likely waiting
for something external and no longer counts, so a hung call delays the others by at most ``young_ms``.

The throttle decides which call may start, but runs none. It is not thread-safe; its owner holds a lock.
"""

from __future__ import annotations

from collections import OrderedDict


class Throttle[T]:
    """First-in, first-out queue of calls that wait to start."""

    def __init__(self, at_once: int, young_ms: int) -> None:
        """Allow at most ``at_once`` running calls younger than ``young_ms``."""
        assert at_once >= 1, at_once
        self._at_once = at_once
        self._young_ms = young_ms
        self._waiting: OrderedDict[int, T] = OrderedDict()
        """The queued calls by object id."""
        self._young: dict[int, int] = {}
        """The start time of each young call by object id, oldest first."""

    def enqueue(self, call: T) -> bool:
        """Queue a call, and return whether it is the only one that waits."""
        self._waiting[id(call)] = call
        return len(self._waiting) == 1

    def withdraw(self, call: T) -> bool:
        """Remove a call from the queue. Returns False if it has already started."""
        return self._waiting.pop(id(call), None) is not None

    def next(self, now_ms: int) -> T | None:
        """Return the next call that may start now, if any, and count it as started."""
        while self._young and now_ms - next(iter(self._young.values())) >= self._young_ms:
            del self._young[next(iter(self._young))]
        if not self._waiting or len(self._young) >= self._at_once:
            return None
        _, call = self._waiting.popitem(last=False)
        self._young[id(call)] = now_ms
        return call

    def finished(self, call: T) -> None:
        """Record that a call has returned."""
        self._young.pop(id(call), None)

    @property
    def next_check_ms(self) -> int | None:
        """When capacity becomes free even if no call returns; None if no call is queued."""
        if not self._waiting or not self._young:
            return None
        return next(iter(self._young.values())) + self._young_ms

"""Virtual time: the event queue of the simulator and the clocks of each machine."""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Callable

WALL_START_MS = 1_800_000_000_000


class Scheduler:
    """The queue of all future events, and the only source of time. Internal times are in microseconds."""

    def __init__(self) -> None:
        self.now_us = 0
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._order = itertools.count()

    @property
    def now_ms(self) -> int:
        """Milliseconds since the start of the simulation."""
        return self.now_us // 1000

    def later(self, delay_ms: float, action: Callable[[], None]) -> None:
        """Schedule an action after a delay. Actions that are due at the same time run in the order of scheduling."""
        heapq.heappush(self._queue, (self.now_us + int(delay_ms * 1000), next(self._order), action))

    def number(self) -> int:
        """Return a unique number."""
        return next(self._order)

    def step(self, *, until_us: int) -> bool:
        """Run the next event. If none is due by ``until_us``, advance to that time and return False."""
        if not self._queue or self._queue[0][0] > until_us:
            self.now_us = until_us
            return False
        self.now_us, _, action = heapq.heappop(self._queue)
        action()
        return True

    def run(self, *, until_us: int) -> int:
        """Run all events that are due by ``until_us``, advance to that time, and return their number."""
        queue, pop, count = self._queue, heapq.heappop, 0
        while queue and queue[0][0] <= until_us:
            self.now_us, _, action = pop(queue)
            action()
            count += 1
        self.now_us = until_us
        return count


class MachineClock:
    """The clocks of one machine: a boot-time clock with its own drift, and a wall clock that can be set."""

    def __init__(self, scheduler: Scheduler, *, offset_ms: int) -> None:
        self._scheduler = scheduler
        self._since_us = scheduler.now_us
        self._shown_us = offset_ms * 1000
        self.rate_ppm = 0
        self._rates = [(0, 0)]
        """Each drift so far, with the true millisecond at which it began."""
        self.wall_offset_ms = 0
        self._asked_us, self._answer_us = -1, 0

    def run_at(self, rate_ppm: int) -> None:
        """Set the drift in microseconds per second. The clock does not jump."""
        self._shown_us, self._since_us = self.now_us, self._scheduler.now_us
        self._asked_us = -1
        self.rate_ppm = rate_ppm
        self._rates.append((self._scheduler.now_ms, rate_ppm))

    def true_age_ms(self, age_ms: int, at_ms: int) -> int:
        """Return the true length of a period that this clock has measured up to the true time ``at_ms``."""
        left_ms, until_ms = float(age_ms), at_ms
        for since_ms, rate_ppm in reversed(self._rates):
            speed = 1 + rate_ppm / 1_000_000
            measured_ms = max(0, until_ms - since_ms) * speed
            if left_ms <= measured_ms:
                return round(at_ms - until_ms + left_ms / speed)
            left_ms, until_ms = left_ms - measured_ms, min(until_ms, since_ms)
        return round(at_ms + left_ms)

    def lose(self, stopped_us: int) -> None:
        """Take back the time for which the clock was stopped. Nothing on the machine has read it meanwhile."""
        self._shown_us, self._since_us = self.now_us - stopped_us, self._scheduler.now_us
        self._asked_us = -1

    @property
    def world_us(self) -> int:
        """The true time."""
        return self._scheduler.now_us

    @property
    def now_us(self) -> int:
        """The boot-time clock in microseconds."""
        world_us = self._scheduler.now_us
        if world_us != self._asked_us:
            passed_us = world_us - self._since_us
            self._asked_us = world_us
            self._answer_us = self._shown_us + passed_us + passed_us * self.rate_ppm // 1_000_000
        return self._answer_us

    @property
    def now_ms(self) -> int:
        """The boot-time clock in milliseconds."""
        return (self._answer_us if self._scheduler.now_us == self._asked_us else self.now_us) // 1000

    @property
    def wall_ms(self) -> int:
        """The wall clock in milliseconds since 1970."""
        return WALL_START_MS + self._scheduler.now_us // 1000 + self.wall_offset_ms

    def until_ms(self, shown_ms: int) -> float:
        """Return the true milliseconds until the boot-time clock reaches ``shown_ms``."""
        left_us = shown_ms * 1000 - (self._answer_us if self._scheduler.now_us == self._asked_us else self.now_us)
        return left_us * 1_000_000 / (1_000_000 + self.rate_ppm) / 1000 if left_us > 0 else 0.0

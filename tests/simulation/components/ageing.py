"""Old machines, whose counters and clocks pass a limit of 31 or 32 bits during the run (docs/decisions/counters.md)."""

from __future__ import annotations

from random import Random

from clussvc.model.settings import Timing
from tests.simulation.components.machine import Machine
from tests.simulation.components.scheduler import WALL_START_MS

LIMITS = (2**31, 2**32)
WITHIN_MS = 20_000


class Ageing:
    """Draws the ages. It has its own random generator, so that it changes no other draw."""

    def __init__(self, seed: int) -> None:
        self._random = Random(f"ages of {seed}")

    def age(self, machine: Machine) -> None:
        """Set a new machine's uptime, its date (2038 or 2106) and its boot number."""
        clock = machine.clock
        clock.lose(clock.now_us - 1_000 * self._shortly_before(self._random.choice(LIMITS)))
        clock.wall_offset_ms = self._shortly_before(1_000 * self._random.choice(LIMITS)) - WALL_START_MS
        machine.boots = self._random.choice(LIMITS) - self._random.randint(1, 3)

    def heartbeats_sent(self, timing: Timing) -> int:
        """Return the sequence number after which a starting service continues."""
        left = self._random.randrange(WITHIN_MS // timing.heartbeat_interval_ms)
        return self._random.choice((1, 1, 2)) * 2**32 - left

    def _shortly_before(self, limit_ms: int) -> int:
        return limit_ms - self._random.randrange(WITHIN_MS)

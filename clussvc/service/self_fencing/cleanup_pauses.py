"""Measures pauses of the machine while the core has a deadline for stopping its resources (rule R4)."""

from __future__ import annotations

from collections.abc import Callable

from clussvc.system.process.pauses import TICK_MS, PauseMeter


class CleanupPauses:
    """Used by the core thread around each turn. It costs nothing while there is no such deadline."""

    def __init__(self, make_meter: Callable[[], PauseMeter]) -> None:
        self._make_meter = make_meter
        self._meter: PauseMeter | None = None
        self._due_ms = 0

    def follow(self, turn_ms: int, *, has_deadline: bool) -> None:
        """Start or stop measuring after the turn that began at ``turn_ms``."""
        if not has_deadline:
            self._meter = None
        elif self._meter is None:
            self._meter = self._make_meter()
            self._due_ms = turn_ms + TICK_MS

    def wake_ms(self, latest_ms: int) -> int:
        """Return when the next turn must begin, which is at most ``latest_ms``."""
        return latest_ms if self._meter is None else min(latest_ms, self._due_ms)

    def take_ms(self) -> int:
        """Return how long the machine was paused since the previous turn."""
        if self._meter is None:
            return 0
        reading = self._meter.read()
        paused_ms = reading.paused_ms(self._due_ms + reading.computed_ms)
        self._due_ms = reading.now_ms + TICK_MS
        return paused_ms

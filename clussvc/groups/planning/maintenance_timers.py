"""Timers for maintenance mode (``/hold``), run on the monotonic clock so that wall-clock changes do not affect them.

The Raft log stores the remaining time of each maintenance period. Every node counts it down from the moment at which it
read the value, so a new coordinator knows it too. The coordinator regularly writes the remainder back: a node that
restarts loses at most that interval, and time during which no node runs does not count. A period in a converted
configuration may have no stored remainder, and then expires by the coordinator's wall clock.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.state.updates import SetMaintenanceMode

REFRESH_MS: Final = 60_000
SHOWN_ERROR_MS_MAX: Final = 5_000
"""Largest tolerated error in the displayed end time of a maintenance period, by the coordinator's clock. A larger error
is corrected.
"""


class MaintenanceTimers:
    """The maintenance countdowns on one node."""

    def __init__(self) -> None:
        self._read: dict[str, tuple[tuple[int, int], int]] = {}
        """For each maintenance period, its stored end and remainder, and when this node first read them."""

    def update(self, config: Config, now_ms: int) -> None:
        """Start or restart the countdown of each maintenance period whose stored values have changed."""
        known, self._read = self._read, {}
        for key, left_ms in config.holds_left.items():
            stored = config.holds[key], left_ms
            self._read[key] = known[key] if key in known and known[key][0] == stored else (stored, now_ms)

    def elapsed(self, now_ms: int) -> dict[str, int]:
        """Return the time that has passed since each stored remainder was read."""
        return {key: now_ms - read_ms for key, (_, read_ms) in self._read.items()}


def due_maintenance_updates(
    config: Config, elapsed: Mapping[str, int] | None, wall_ms: int
) -> Iterator[SetMaintenanceMode | int]:
    """Yield, for each maintenance period, the update that ends or refreshes it, or the wall time of the next check.

    Without ``elapsed``, as in a what-if simulation, all periods expire at their displayed end time.
    """
    for key, until_ms in config.holds.items():
        if elapsed is None or key not in config.holds_left:
            yield SetMaintenanceMode(key=key, expired_ms=until_ms) if until_ms <= wall_ms else until_ms
            continue
        passed_ms = elapsed.get(key, 0)
        left_ms = config.holds_left[key] - passed_ms
        wrong = abs(wall_ms + left_ms - until_ms) > SHOWN_ERROR_MS_MAX
        if left_ms <= 0:
            yield SetMaintenanceMode(key=key, expired_ms=until_ms)
        elif wrong or passed_ms >= REFRESH_MS:
            shown_ms = wall_ms + left_ms if wrong else until_ms
            yield SetMaintenanceMode(key=key, until_ms=shown_ms, expired_ms=until_ms, left_ms=left_ms)
        else:
            yield wall_ms + min(left_ms, REFRESH_MS - passed_ms)

"""Log compaction by the time that a start would need to replay the journal. One entry may hold hundreds of changes."""

from __future__ import annotations

from typing import Final

REPLAY_S_MAX: Final = 1.0
SNAPSHOT_FACTOR: Final = 3
"""A snapshot must save this many times its own duration."""
QUIET_S: Final = 0.5
BURST_FACTOR: Final = 4
"""A burst of commands may exceed the limit by this factor. Followers lag during a burst, and one that is sent a
snapshot instead of entries misses their events.
"""


class ReplayCost:
    """The time that this node has spent on applying commands since it last wrote a snapshot."""

    def __init__(self) -> None:
        self._spent_s = 0.0
        self._limit_s = REPLAY_S_MAX
        self._last_command_s = 0.0

    def add_command(self, began_s: float, ended_s: float) -> None:
        """Count a command. The cap keeps one stall of the machine from causing a snapshot."""
        self._spent_s += min(ended_s - began_s, self._limit_s / 2)
        self._last_command_s = ended_s

    def reset(self, *, snapshot_s: float) -> None:
        """Start again after a snapshot that took this long."""
        self._spent_s = 0.0
        self._limit_s = max(REPLAY_S_MAX, SNAPSHOT_FACTOR * snapshot_s)

    def awaits_quiet(self) -> bool:
        """Return whether a snapshot is due as soon as the commands pause."""
        return self._spent_s >= self._limit_s

    def needs_snapshot(self, now_s: float) -> bool:
        """Return whether the journal should be compacted now."""
        is_quiet = now_s - self._last_command_s >= QUIET_S
        return self._spent_s >= self._limit_s * (1 if is_quiet else BURST_FACTOR)

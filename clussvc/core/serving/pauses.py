"""Pauses of a node that kept its lease. The node notices one when its core wakes up late."""

from __future__ import annotations

from typing import Final

from clussvc.core.serving.gaps import Moment

PAUSE_MS_MIN: Final = 250
"""A shorter delay of the core says little about the resources."""
MARGIN_MS: Final = 50
"""How long after a pause the heartbeats that were queued during it may take to reach the core."""


class PauseWatch:
    """Tells a pause from a delay of the core alone, during which another thread still receives heartbeats."""

    def __init__(self) -> None:
        self._pauses: list[tuple[Moment, int]] = []
        """The start and the end of each pause that has not been taken yet."""
        self._delay_ms = 0, 0
        """When the core last ran before its latest delay, and when it woke up."""

    @property
    def is_pending(self) -> bool:
        """Whether a pause has yet to be taken."""
        return bool(self._pauses)

    def woke_up(self, *, ran_ms: int, due_ms: int, now_ms: int) -> None:
        """Record that the core, which last ran at ``ran_ms``, has missed the time ``due_ms``."""
        latest_ms = max(ran_ms, due_ms)
        if now_ms - latest_ms >= MARGIN_MS:
            self._delay_ms = ran_ms, now_ms
        if now_ms - latest_ms >= PAUSE_MS_MIN:
            self._pauses.append((Moment.between(ran_ms, latest_ms), now_ms))

    def unobserved_since_ms(self, now_ms: int) -> int:
        """Return the earliest time of an undated event that the core handles now. It may have waited during a delay."""
        ran_ms, woke_ms = self._delay_ms
        return ran_ms if now_ms - woke_ms < MARGIN_MS else now_ms

    def heartbeat_received(self, received_ms: int) -> None:
        """Record that the process ran at this time, so that a pause has begun later or has ended earlier."""
        if not self._pauses:
            return
        began, ended_ms = self._pauses[-1]
        if began.earliest_ms < received_ms < ended_ms - MARGIN_MS:
            self._pauses.pop()
            if received_ms <= began.latest_ms:
                self._pauses.append((Moment.between(received_ms, began.latest_ms), ended_ms))
            elif received_ms - began.latest_ms >= PAUSE_MS_MIN:  # The core was delayed further after the pause.
                self._pauses.append((began, received_ms))

    def take(self, now_ms: int) -> list[tuple[Moment, int]]:
        """Return the pauses that no heartbeat has refuted, once."""
        if not self._pauses or now_ms < self._pauses[0][1] + MARGIN_MS:
            return []
        return [self._pauses.pop(0)]

    def clear(self) -> None:
        """Forget the pauses that have not been taken."""
        self._pauses.clear()

"""Rate limiting of repeated actions."""

from __future__ import annotations

from collections.abc import Hashable

PRUNE_ABOVE = 64
"""Number of entries above which expired ones are removed."""


class RateLimiter:
    """Enforces a minimum interval between actions, separately for each key."""

    def __init__(self) -> None:
        self._until_ms: dict[Hashable, int] = {}

    def allow(self, key: Hashable, now_ms: int, *, pause_ms: int) -> bool:
        """Return whether the action may run now, and if so start its next pause."""
        if now_ms < self._until_ms.get(key, 0):
            return False
        if len(self._until_ms) > PRUNE_ABOVE:
            self._until_ms = {other: until_ms for other, until_ms in self._until_ms.items() if until_ms > now_ms}
        self._until_ms[key] = now_ms + pause_ms
        return True

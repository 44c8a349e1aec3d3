"""What must not be done again too soon."""

from __future__ import annotations

from collections.abc import Hashable

PRUNE_ABOVE = 64
"""How many pauses are remembered before those that are over are forgotten."""


class RateLimiter:
    """A pause for each thing by itself."""

    def __init__(self) -> None:
        self._until_ms: dict[Hashable, int] = {}

    def allow(self, key: Hashable, now_ms: int, *, pause_ms: int) -> bool:
        """Whether the thing may be done now; if so its next pause begins."""
        if now_ms < self._until_ms.get(key, 0):
            return False
        if len(self._until_ms) > PRUNE_ABOVE:
            self._until_ms = {other: until_ms for other, until_ms in self._until_ms.items() if until_ms > now_ms}
        self._until_ms[key] = now_ms + pause_ms
        return True

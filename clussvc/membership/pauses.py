"""What must not be done again too soon."""

from __future__ import annotations

from collections.abc import Hashable

KEPT = 64
"""How many pauses are remembered before those that are over are forgotten."""


class Pauses:
    """A pause for each thing by itself."""

    def __init__(self) -> None:
        self._until_ms: dict[Hashable, int] = {}

    def over(self, thing: Hashable, now_ms: int, *, pause_ms: int) -> bool:
        """Whether the thing may be done now; if so its next pause begins."""
        if now_ms < self._until_ms.get(thing, 0):
            return False
        if len(self._until_ms) > KEPT:
            self._until_ms = {other: until_ms for other, until_ms in self._until_ms.items() if until_ms > now_ms}
        self._until_ms[thing] = now_ms + pause_ms
        return True

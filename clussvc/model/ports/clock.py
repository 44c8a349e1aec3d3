"""The source of time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:  # Small helper processes import ports too, and should not have to load the core.
    pass


class Clock(Protocol):
    """Time source. The service reads it and passes the values to the core as arguments."""

    def now_ms(self) -> int:
        """Return milliseconds since boot (the steady clock), comparable only on the same machine and boot."""

    def wall_ms(self) -> int:
        """Return milliseconds since 1970, for display and failure histories. Safety never depends on it."""

"""The outcome of a proposal to the replicated log."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # Small helper processes import ports too, and should not have to load the core.
    pass


class OutcomeKind(Enum):
    """Result of a proposal to the replicated log."""

    COMMITTED = "committed"
    REFUSED = "refused"
    """Not applied, and it never will be."""
    UNKNOWN = "unknown"
    """It may have been applied, or may still be. Proposing the same request again is safe and reveals the outcome."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """Outcome of a proposal. ``detail`` is a human-readable reason."""

    kind: OutcomeKind
    result: bytes | None = None
    detail: str = ""


Done = Callable[[Outcome], None]

"""What is measured when a resource starts."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

MEASURED_DELAY: Final = -2
"""The stored value of ``FailoverDelay=measured``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StartRecord:
    """The measured starts of a resource, on whichever nodes they happened."""

    latest_ms: int | None = None
    """The latest start that resembled one in a failover; None if there was none."""
    after_failure_ms: int = 0
    """The latest start in a failover with the present properties. It may include a crash recovery."""
    proves_readiness: bool = True
    """False if the resource counts as online before it is known to serve."""
    is_suspendable: bool = True

    @property
    def expected_ms(self) -> int:
        """How long the start is expected to take in the next failover."""
        return max(self.latest_ms or 0, self.after_failure_ms)

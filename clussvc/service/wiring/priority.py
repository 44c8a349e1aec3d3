"""The scheduling priority of the service, which follows the length of its lease.

Start-up is CPU-heavy and has no lease to lose, so real-time priority is postponed until the node needs a lease.
"""

from __future__ import annotations

from clussvc.model.settings import Timing
from clussvc.service.wiring.shortcomings import Shortcomings
from clussvc.system.process.priority import REALTIME_BELOW_MS, change_priority, raise_priority


class Priority:
    """Changes the priority, and reports what the machine refuses. Must be used from the core thread."""

    def __init__(self, shortcomings: Shortcomings) -> None:
        self._shortcomings = shortcomings
        self._has_lease_to_lose = False

    def raise_for_start(self, timing: Timing) -> None:
        """Take the priority for start-up, which is never real-time."""
        self._shortcomings.collect(*raise_priority(max(timing.lease_ms, REALTIME_BELOW_MS)))

    def protect_lease(self, timing: Timing) -> None:
        """Take the priority that the lease needs. Only the first call has an effect."""
        if not self._has_lease_to_lose:
            self._has_lease_to_lose = True
            self._change(timing)

    def use_timing(self, timing: Timing) -> None:
        """Follow a change of the lease."""
        if self._has_lease_to_lose:
            self._change(timing)

    def _change(self, timing: Timing) -> None:
        for shortcoming in change_priority(timing.lease_ms):
            self._shortcomings.report(shortcoming)

"""What follows when a resource has failed: restart here, give up here, or ask for failover.

The rule of MSCS: a resource may be restarted RestartThreshold times within RestartPeriod on one node; with a threshold
of 3 the first three failures lead to a restart and the fourth, if it comes within the period of the first, escalates.
RestartAction 0 never restarts; 1 restarts but leaves the group alone when the threshold is passed; 2 asks for failover.

What fails because something else is missing (a database that is being restarted, an address that somebody else still
holds) fails again at once, and uses up every remedy in seconds if nobody waits. So the pauses grow with the failures in
a row, on one node and in its memory alone. The first ones together cost less than starting a program does, so a group
whose node is at fault leaves it as quickly as ever. A pause keeps attempts apart and is no penalty: the time for which
the resource was online counts towards it, so clients of a server that ran for some seconds wait for nothing but its
start. A resource that has given up in place, and that no other node has taken, stays failed for RetryPeriodOnFailure,
or for pauses that grow as well if that is not set; then it may be restarted as often as before.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, unique

DO_NOT_RESTART = 0
RESTART_ONLY = 1
RESTART_AND_FAIL_OVER = 2

RESTART_PAUSES_MS = (0, 10, 40, 160, 640, 2_500, 10_000, 30_000)
"""Before the restart after the first failure in a row, the second, and so on; the last one for all that follow."""
RETRY_PAUSES_MS = (15_000, 30_000, 60_000, 120_000, 240_000, 480_000, 900_000)
"""The same before a resource that has given up is tried again, if RetryPeriodOnFailure is not set."""

WELL_MS = 30_000
"""A resource that was online for so long was well: its next failure is the first one in a row."""
FORGOTTEN_MS = 3_600_000
"""Failures in a row are forgotten when there was none for so long, wherever the resource was meanwhile."""


@unique
class Verdict(Enum):
    """What to do with a failed resource."""

    RESTART = "restart"
    STAY_FAILED = "stay failed"
    FAIL_OVER = "fail over"


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """A verdict with its reason."""

    verdict: Verdict
    because: str


@dataclass(slots=True)
class Streak:
    """Failures of one resource on one node in a row: it was neither well for a while between, nor stopped in order."""

    failures: int = 0
    retries: int = 0
    """How often it had given up and was tried again."""
    last_ms: int = 0
    """When it failed last, on the node's clock."""
    served_ms: int = 0
    """How long it had been online then."""

    def fail(self, now_ms: int, *, online_ms: int | None) -> None:
        """One more failure; ``online_ms`` is how long the resource had been online, None if it was not."""
        well = online_ms is not None and online_ms >= WELL_MS
        if well or now_ms - self.last_ms >= FORGOTTEN_MS:
            self.failures = self.retries = 0
        self.failures += 1
        self.last_ms, self.served_ms = now_ms, online_ms or 0

    @property
    def pause_ms(self) -> int:
        """How long the restart after the newest failure has to wait."""
        whole_ms = RESTART_PAUSES_MS[max(0, min(self.failures, len(RESTART_PAUSES_MS)) - 1)]
        return max(0, whole_ms - self.served_ms)

    def retry_ms(self, action: int, period_ms: int | None) -> int | None:
        """How long a resource that has given up stays failed; None: until somebody does something about it.

        ``period_ms`` is RetryPeriodOnFailure, None if it is not set.
        """
        if period_ms is not None:
            return period_ms
        if action == DO_NOT_RESTART:
            return None
        return RETRY_PAUSES_MS[min(self.retries, len(RETRY_PAUSES_MS) - 1)]


def decide(
    *, action: int, threshold: int, period_ms: int, restarts_ms: Sequence[int], now_ms: int, alone: bool = False
) -> Decision:
    """Decide after a failure at ``now_ms``; ``restarts_ms`` are the times of earlier restarts on this node.

    ``alone``: it is new or was just changed and cannot start, and others would suffer from a failover.
    """
    if action == DO_NOT_RESTART:
        return Decision(verdict=Verdict.STAY_FAILED, because="its RestartAction is 0, do not restart")
    recent = count_recent(restarts_ms, period_ms=period_ms, now_ms=now_ms)
    window = f"{recent} of {threshold} restarts used in the last {_duration(period_ms)}"
    if recent < threshold:
        return Decision(verdict=Verdict.RESTART, because=f"{window}, so it is restarted in place")
    if action == RESTART_AND_FAIL_OVER and alone:
        because = f"{window}; it has never run with its present properties, so the running group stays"
        return Decision(verdict=Verdict.STAY_FAILED, because=because)
    if action == RESTART_AND_FAIL_OVER:
        return Decision(verdict=Verdict.FAIL_OVER, because=f"{window}, so its group should fail over")
    return Decision(verdict=Verdict.STAY_FAILED, because=f"{window}, and its RestartAction is 1, so the group stays")


def count_recent(times_ms: Sequence[int], *, period_ms: int, now_ms: int) -> int:
    """How many of these moments lie within the sliding window that ends now."""
    return sum(1 for time_ms in times_ms if now_ms - time_ms < period_ms)


def _duration(period_ms: int) -> str:
    seconds = period_ms / 1000
    return f"{seconds / 60:g} min" if seconds >= 60 else f"{seconds:g} s"

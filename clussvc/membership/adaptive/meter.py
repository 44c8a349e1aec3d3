"""Delay meter: turns one node's stalls, heartbeat gaps and round-trip times into the lease that it needs.

A delay raises the need at once, and counts for one quiet period. There are three exceptions:

* A silence in which a node could be declared down is an *outage*, such as a partition, and not jitter. It counts only
  if another one follows within the quiet period.
* A delay that even the longest lease would not tolerate never counts.
* A long delay that recurs after it was forgotten, such as an hourly snapshot, counts until after its next occurrence is
  due.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.membership.adaptive.policy import (
    HARMLESS_MS,
    OUTAGE_MS,
    STEPS_MS,
    LeaseNeed,
    lease_for_delay,
)

AFTERMATH_MS: Final = 1_000
"""How long after an outage network delays still belong to it. Peers return one by one, and queued datagrams arrive."""

LONG_DELAY_MS: Final = STEPS_MS[0]
"""A delay of this length costs the shortest lease, so its recurrence is remembered."""

RECURRENCE_PERIODS_MAX: Final = 16
"""Long delays that are further apart than this many quiet periods are unrelated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Evidence:
    """The observation that justifies one lease."""

    because: str
    at_ms: int
    recurs_ms: int = 0
    """The time between two occurrences; 0 if it is not known to recur."""


class DelayMeter:
    """The recent delays of one node. Times are on its own clock. Reasons are phrases that follow the node's name."""

    def __init__(self, *, quiet_ms: int) -> None:
        self.quiet_ms = quiet_ms
        self.minimum_ms = 0
        """The lease that the administrator guarantees. Delays that it allows for are expected, and are not recorded."""
        self._evidence: dict[int, _Evidence] = {}
        """The evidence for each step, so the size is bounded."""
        self._outage_ms: int | None = None
        self._long_delay_ms: int | None = None
        self._recurs_ms = 0

    def assume(self, need: LeaseNeed, now_ms: int) -> None:
        """Keep a need for one quiet period, because the time before now has not been measured."""
        self._evidence[need.lease_ms] = _Evidence(because=need.because, at_ms=now_ms)

    def stalled(self, stall_ms: int, now_ms: int) -> None:
        """Record that this node did not run for a while."""
        self._record(stall_ms, f"stalled for {stall_ms} ms", now_ms)

    def delayed(self, delay_ms: int, because: str, *, down_after_ms: int, now_ms: int) -> None:
        """Record a late heartbeat or a round-trip time."""
        since_ms = None if self._outage_ms is None else now_ms - self._outage_ms
        if since_ms is not None and since_ms <= AFTERMATH_MS:
            return
        if delay_ms >= down_after_ms:
            self._outage_ms = now_ms
            if since_ms is None or since_ms > max(self.quiet_ms, 2 * AFTERMATH_MS + delay_ms):
                return
        self._record(delay_ms, because, now_ms)

    def require(self, need: LeaseNeed, now_ms: int) -> None:
        """Record the lease that the response time of a disk or of the witness calls for."""
        self._keep(need.lease_ms, _Evidence(because=need.because, at_ms=now_ms))

    def need(self, now_ms: int) -> LeaseNeed:
        """Return the lease that this node needs now."""
        for lease_ms in sorted(self._evidence, reverse=True):
            if self._expiry_ms(self._evidence[lease_ms]) > now_ms:
                return LeaseNeed(lease_ms=lease_ms, because=self._evidence[lease_ms].because)
            del self._evidence[lease_ms]
        return LeaseNeed(lease_ms=STEPS_MS[0], because="")

    def _record(self, delay_ms: int, because: str, now_ms: int) -> None:
        lease_ms = lease_for_delay(delay_ms)
        if not HARMLESS_MS < delay_ms <= OUTAGE_MS or lease_ms <= self.minimum_ms:
            return
        recurs_ms = 0
        if delay_ms >= LONG_DELAY_MS:
            since_ms = 0 if self._long_delay_ms is None else now_ms - self._long_delay_ms
            if since_ms > self.quiet_ms:
                self._recurs_ms = since_ms if since_ms <= RECURRENCE_PERIODS_MAX * self.quiet_ms else 0
            self._long_delay_ms, recurs_ms = now_ms, self._recurs_ms
        self._keep(lease_ms, _Evidence(because=because, at_ms=now_ms, recurs_ms=recurs_ms))

    def _keep(self, lease_ms: int, evidence: _Evidence) -> None:
        known = self._evidence.get(lease_ms)
        if known is None or self._expiry_ms(evidence) >= self._expiry_ms(known):
            self._evidence[lease_ms] = evidence

    def _expiry_ms(self, evidence: _Evidence) -> int:
        recurs_ms = min(evidence.recurs_ms, RECURRENCE_PERIODS_MAX * self.quiet_ms)
        return evidence.at_ms + max(self.quiet_ms, 3 * recurs_ms // 2)

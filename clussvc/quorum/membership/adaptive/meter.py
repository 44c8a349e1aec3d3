"""Delay meter: turns one node's stalls, heartbeat gaps and round-trip times into the lease that it needs.

Nothing serves during a pause, whatever the lease is, and suspended groups resume right after it. A longer lease would
only slow the next failover. A delay therefore raises the need only in these cases, and then for one quiet period:

* It lasts: two round trips in a row were slow.
* It is frequent, as with jitter or packet loss.
* It threatens a group that cannot be suspended. If that recurs after it was forgotten, as with an hourly snapshot, it
  counts until after its next occurrence is due.

A delay that even the longest lease would not tolerate never counts.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.nodes.timing import DelayThreatensGroup, FrequentDelays
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.adaptive.delays import Delay, RecentDelays
from clussvc.state.nodes.lease_policy import HARMLESS_MS, OUTAGE_MS, STEPS_MS, LeaseNeed, lease_for_delay

FREQUENT_JITTER: Final = 5
FREQUENT_PAUSES: Final = 10
"""The occurrences per minute from which delays count. Ten readmissions cost about a second of service."""

AFTERMATH_MS: Final = 500
"""How long after a pause other delays still belong to it. Peers return one by one, and all have work queued."""

RECURRENCE_PERIODS_MAX: Final = 16
"""Pauses that are further apart than this many quiet periods are unrelated."""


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
        self._jitter = RecentDelays(frequent=FREQUENT_JITTER, apart_ms=0)
        self._pauses = RecentDelays(frequent=FREQUENT_PAUSES, apart_ms=AFTERMATH_MS)
        self._slow_trips: dict[NodeId, Delay] = {}
        """The previous round trip to each peer, if it was slow."""
        self._harmful_pause_ms: int | None = None
        self._recurs_ms = 0

    def require(self, need: LeaseNeed, now_ms: int) -> None:
        """Keep a need for one quiet period."""
        self._keep(need.lease_ms, _Evidence(because=need.because, at_ms=now_ms))

    def delayed(self, delay: Delay) -> None:
        """Record a stall or a late heartbeat, which counts if such delays are frequent."""
        if not self.is_relevant(delay):
            return
        recent = self._pauses if delay.is_pause or self._pauses.covers(delay) else self._jitter
        usual_ms = recent.add(delay)
        if usual_ms:
            because = FrequentDelays(times=recent.frequent, least_ms=usual_ms, last=delay.because)
            self.require(LeaseNeed(lease_ms=lease_for_delay(usual_ms), because=because), delay.ended_ms)

    def slow_round_trip(self, peer: NodeId, trip: Delay) -> None:
        """Record a slow round trip. One pause delays all that are in flight, but none that begins after it."""
        previous = self._slow_trips.setdefault(peer, trip)
        if trip.began_ms < previous.ended_ms:
            return
        self._slow_trips[peer] = trip
        faster = min(previous, trip, key=lambda delay: delay.length_ms)
        if self.is_relevant(faster):
            self.require(LeaseNeed(lease_ms=lease_for_delay(faster.length_ms), because=faster.because), trip.ended_ms)

    def fast_round_trip(self, peer: NodeId) -> None:
        """Record a harmless round trip, which shows that an earlier slow one was not the network's latency."""
        self._slow_trips.pop(peer, None)

    def threatened(self, group: str, delay: Delay, *, awaits_upgrade: bool = False) -> None:
        """Record a delay of a node with a group that a lost lease terminates."""
        if not self.is_relevant(delay):
            return
        recurs_ms = self._note_recurrence(delay.ended_ms) if delay.is_pause else 0
        because = DelayThreatensGroup(delay=delay.because, group=group, awaits_upgrade=awaits_upgrade)
        evidence = _Evidence(because=because, at_ms=delay.ended_ms, recurs_ms=recurs_ms)
        self._keep(lease_for_delay(delay.length_ms), evidence)

    def need(self, now_ms: int) -> LeaseNeed:
        """Return the lease that this node needs now."""
        for lease_ms in sorted(self._evidence, reverse=True):
            if self._expiry_ms(self._evidence[lease_ms]) > now_ms:
                return LeaseNeed(lease_ms=lease_ms, because=self._evidence[lease_ms].because)
            del self._evidence[lease_ms]
        return LeaseNeed(lease_ms=STEPS_MS[0], because="")

    def is_relevant(self, delay: Delay) -> bool:
        """Return whether a lease beyond the shortest allowed one would help against the delay."""
        return HARMLESS_MS < delay.length_ms <= OUTAGE_MS and lease_for_delay(delay.length_ms) > self.minimum_ms

    def _note_recurrence(self, now_ms: int) -> int:
        """Record a harmful pause, and return the interval at which they recur, or 0."""
        since_ms = 0 if self._harmful_pause_ms is None else now_ms - self._harmful_pause_ms
        if since_ms > self.quiet_ms:
            self._recurs_ms = since_ms if since_ms <= RECURRENCE_PERIODS_MAX * self.quiet_ms else 0
        self._harmful_pause_ms = now_ms
        return self._recurs_ms

    def _keep(self, lease_ms: int, evidence: _Evidence) -> None:
        known = self._evidence.get(lease_ms)
        if known is None or self._expiry_ms(evidence) >= self._expiry_ms(known):
            self._evidence[lease_ms] = evidence

    def _expiry_ms(self, evidence: _Evidence) -> int:
        recurs_ms = min(evidence.recurs_ms, RECURRENCE_PERIODS_MAX * self.quiet_ms)
        return evidence.at_ms + max(self.quiet_ms, 3 * recurs_ms // 2)

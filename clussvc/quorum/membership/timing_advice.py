"""Timing profile recommendation, based on the latency and jitter measured in a running cluster.

The figures come from the heartbeats (the longest gap per peer, the delay of this node's own) and from the delay of the
core's loop. They are maxima, not averages, because one late heartbeat can cost a lease.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.properties.constants import LEASE_MS_RANGE
from clussvc.model.settings import CLOUD, FAST, LAN, VM, WAN, Timing
from clussvc.state.nodes.lease_policy import MARGIN

CANDIDATES = (FAST, LAN, VM, WAN, CLOUD)
"""Fastest first. ``loopback`` is only for tests and demos, and is never recommended."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TimingMeasured:
    """The worst delays in a measuring period, in milliseconds."""

    interval_ms: int
    """The heartbeat interval during the period."""
    sender_late_ms: int
    """The longest delay in sending this node's heartbeats."""
    core_late_ms: int
    """The longest delay of the core's loop."""
    gaps_ms: Mapping[str, int]
    """The longest gap between two heartbeats of each peer, by name."""
    round_trips_ms: Mapping[str, int] = field(default_factory=dict)
    """The typical round-trip time of each pair of nodes, keyed by a text that names both."""

    @property
    def round_trip_ms(self) -> int:
        """The longest of the round-trip times."""
        return max(self.round_trips_ms.values(), default=0)

    @property
    def jitter_ms(self) -> int:
        """The longest delay of a heartbeat, whether in the network or at either end."""
        return max([self.sender_late_ms, *(gap_ms - self.interval_ms for gap_ms in self.gaps_ms.values()), 0])


@dataclass(frozen=True, slots=True, kw_only=True)
class ProfileAdvice:
    """The assessment of one timing profile."""

    profile: str
    fits: bool
    because: str


def advise(measured: TimingMeasured) -> tuple[ProfileAdvice, ...]:
    """Assess each profile, fastest first. The first that fits is recommended."""
    return tuple(_advice(each, measured) for each in CANDIDATES)


def recommended_lease_ms(measured: TimingMeasured) -> int:
    """Return the lease, in steps of 50 ms, that leaves the margin of the profile ``auto``; 0 if no lease does."""
    delay_ms = max(measured.round_trip_ms + measured.jitter_ms, measured.core_late_ms)
    lease_ms = max(LEASE_MS_RANGE[0], -(-MARGIN * delay_ms // 50) * 50)
    return lease_ms if lease_ms <= LEASE_MS_RANGE[1] else 0


def delay_max_ms(timing: Timing) -> int:
    """Return the round-trip time plus jitter that a lease tolerates.

    The lease starts when a heartbeat is sent, the acknowledgement comes with the peer's next heartbeat, and one
    heartbeat may be lost.
    """
    return timing.lease_ms - 3 * timing.heartbeat_interval_ms


def ruled_out(timing: Timing, round_trips_ms: Mapping[str, int]) -> str:
    """Return why the round-trip time alone rules out this timing, or an empty string."""
    pair = max(round_trips_ms, key=round_trips_ms.__getitem__, default=None)
    if pair is None or round_trips_ms[pair] <= delay_max_ms(timing):
        return ""
    return (
        f"the round trip between {pair} is {round_trips_ms[pair]} ms, and a lease of {timing.lease_ms} ms tolerates"
        f" {delay_max_ms(timing)} ms"
    )


def _advice(timing: Timing, measured: TimingMeasured) -> ProfileAdvice:
    jitter_max_ms = delay_max_ms(timing) - measured.round_trip_ms
    # If the core is late, it renews the monitors' deadman timers late. The renewal has a margin of a quarter of a
    # lease.
    core_max_ms = timing.lease_ms // 4
    problems = []
    if too_far := ruled_out(timing, measured.round_trips_ms):
        problems.append(too_far)
    elif measured.jitter_ms > jitter_max_ms:
        problems.append(f"heartbeats were up to {measured.jitter_ms} ms late, and it tolerates {jitter_max_ms} ms")
    if measured.core_late_ms > core_max_ms:
        problems.append(f"the service was up to {measured.core_late_ms} ms late, and it tolerates {core_max_ms} ms")
    because = "; ".join(problems) or (
        f"it tolerates a heartbeat delay of {jitter_max_ms} ms ({measured.jitter_ms} ms measured) and a service delay "
        f"of {core_max_ms} ms ({measured.core_late_ms} ms measured)"
    )
    return ProfileAdvice(profile=timing.profile, fits=not problems, because=because)

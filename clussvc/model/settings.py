"""Timing profiles (heartbeat interval, lease, failure detection timeout) and the limits of a configuration.

The relations between the times matter more than their values:

* A node's *lease* expires ``lease_ms`` after its last heartbeat that a majority is known to have received.
* It then has ``release_budget_ms`` to terminate all resources, and self-fences if it fails to.
* The others declare it down only after a majority has received nothing from it for the sum of both times, plus the time
  for self-fencing.

Each node measures on its own clock. Clocks need not agree, but their rates must differ by at most ``drift_ppm``.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from functools import lru_cache

from clussvc.model.errors import ClusterError
from clussvc.model.properties.constants import LEASE_MS_RANGE
from clussvc.model.waits import Waits

SELF_FENCE_MS = 10
"""The time allowed for a machine to stop when it self-fences at the end of its release budget (rule R4)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """Failure detection and lease times. All members of a cluster use the same values."""

    profile: str
    """The name from which all times follow: a named profile, a lease such as ``1500ms``, or ``auto:350`` with the lease
    that ``auto`` has selected. See :func:`base_timing`.
    """
    heartbeat_interval_ms: int
    """How often a node sends a heartbeat to every other node. A lease spans four, so three may be lost."""
    lease_ms: int
    """How long a node may act after sending a heartbeat that a peer is known to have received."""
    release_budget_ms: int
    """The time allowed for terminating all resources after the lease expires."""
    raft_heartbeat_ms: int
    """How often the Raft leader sends heartbeats to its followers."""
    raft_election_ms: int
    """The minimum Raft election timeout. The maximum is twice that."""
    drift_ppm: int = 1_000
    """The largest allowed difference in rate between two clocks, in parts per million. Quartz clocks stay below 100."""

    @property
    def setting(self) -> str:
        """The value of the property TimingProfile. The lease that ``auto`` has selected is state and not part of it."""
        return self.profile.partition(":")[0]

    @property
    def adaptive(self) -> bool:
        """Whether the profile is ``auto``."""
        return self.setting == AUTO

    @property
    def waits(self) -> Waits:
        """The tolerated pause of a machine, and the timeouts that follow from it.

        When a pause begins, the newest acknowledged heartbeat may be two intervals old.
        """
        interval_ms = self.heartbeat_interval_ms
        return Waits(pause_ms=self.lease_ms - 5 * interval_ms // 2, heartbeat_ms=interval_ms)

    def silence_ms(self) -> int:
        """Return the time after which an unreachable node has stopped its resources or starts to self-fence.

        This includes clock drift. The result is stored in the configuration, so every release must compute the same
        value.
        """
        sum_ms = self.lease_ms + self.release_budget_ms
        return sum_ms + 1 + sum_ms * self.drift_ppm // 1_000_000

    def down_after_ms(self) -> int:
        """Return how long a majority must have missed a node's heartbeats before declaring it down (rule R3)."""
        return self.silence_ms() + SELF_FENCE_MS

    def faster_than(self, other: Timing) -> bool:
        """Return whether the lease or the failure detection time is shorter than in the other timing."""
        return self.lease_ms < other.lease_ms or self.silence_ms() < other.silence_ms()


LAN = Timing(
    profile="lan",
    heartbeat_interval_ms=100,
    lease_ms=500,
    release_budget_ms=300,
    raft_heartbeat_ms=100,
    raft_election_ms=400,
)
"""For one site with ordinary machines. A crash is detected after 0.8 s."""

FAST = Timing(
    profile="fast",
    heartbeat_interval_ms=20,
    lease_ms=100,
    release_budget_ms=80,
    raft_heartbeat_ms=25,
    raft_election_ms=100,
)
"""For a dedicated interconnect and real-time priority."""

WAN = Timing(
    profile="wan",
    heartbeat_interval_ms=1_000,
    lease_ms=6_000,
    release_budget_ms=4_000,
    raft_heartbeat_ms=500,
    raft_election_ms=3_000,
)
"""For two sites."""

LOOPBACK = Timing(
    profile="loopback",
    heartbeat_interval_ms=100,
    lease_ms=800,
    release_budget_ms=400,
    raft_heartbeat_ms=100,
    raft_election_ms=500,
)
"""For tests and demonstrations with many nodes on one busy machine."""

VM = Timing(
    profile="vm",
    heartbeat_interval_ms=250,
    lease_ms=5_000,
    release_budget_ms=1_000,
    raft_heartbeat_ms=250,
    raft_election_ms=2_000,
)
"""For virtual machines, which snapshots and live migrations pause for up to about 4 s."""

CLOUD = Timing(
    profile="cloud",
    heartbeat_interval_ms=1_000,
    lease_ms=30_000,
    release_budget_ms=4_000,
    raft_heartbeat_ms=500,
    raft_election_ms=3_000,
)
"""For public clouds, whose host maintenance pauses a machine for up to about 30 s."""

RELEASED_PROFILES = {timing.profile: timing for timing in (LAN, FAST, WAN, LOOPBACK)}
"""The profiles that any cluster may have used without a record in ``Config.longest_lease_ms``."""

PROFILES = {**RELEASED_PROFILES, VM.profile: VM, CLOUD.profile: CLOUD}
"""The named profiles with fixed times."""

AUTO = "auto"
AUTO_START_MS = LAN.lease_ms
"""The lease of the profile ``auto`` before anything has been measured."""
AUTO_BUDGET_MS_MIN = 150
"""The shortest release budget of ``auto``. A lease that is too short causes a suspension, but a budget that is too
short fences a machine.
"""

DISK_LEASE_MS_MAX = 20_000
PROFILE_CHOICES = (
    f"auto, {', '.join(PROFILES)}, or a lease from {LEASE_MS_RANGE[0]}ms to {LEASE_MS_RANGE[1] // 1_000}s "
    "(a number without a unit means milliseconds)"
)

_LEASE = re.compile(r"([0-9]{1,6}) ?(?:ms)?|([0-9]{1,6}(?:\.[0-9]{1,3})?) ?s")


def timing_for_lease(lease_ms: int) -> Timing:
    """Derive all times from a lease. None of them decreases as the lease grows.

    Up to 500 ms, heartbeats and the release budget keep the proportions of ``lan``. A longer lease spans more
    heartbeats, so that it also tolerates more lost ones. No time except the lease exceeds that of ``wan``.
    """
    election_ms = min(max(16 * lease_ms // 25, FAST.raft_election_ms), WAN.raft_election_ms)
    interval_ms = min(lease_ms // 5, max(LAN.heartbeat_interval_ms, lease_ms // 20), WAN.heartbeat_interval_ms)
    return Timing(
        profile=f"{lease_ms}ms",
        heartbeat_interval_ms=interval_ms,
        lease_ms=lease_ms,
        release_budget_ms=min(max(3 * lease_ms // 5, FAST.release_budget_ms), WAN.release_budget_ms),
        raft_heartbeat_ms=min(election_ms // 4, WAN.raft_heartbeat_ms),
        raft_election_ms=election_ms,
    )


def auto_timing(lease_ms: int) -> Timing:
    """Return the timing of the profile ``auto`` with this lease. At 500 ms it has the times of ``lan``."""
    derived = LAN if lease_ms == LAN.lease_ms else timing_for_lease(lease_ms)
    budget_ms = max(derived.release_budget_ms, AUTO_BUDGET_MS_MIN)
    return replace(derived, profile=f"{AUTO}:{lease_ms}", release_budget_ms=budget_ms)


def parse_profile(text: str) -> Timing | None:
    """Return the timing for a value of the property TimingProfile, or None if the value is invalid."""
    text = text.lower()
    if text == AUTO:
        return auto_timing(AUTO_START_MS)
    if number := _LEASE.fullmatch(text):
        lease_ms = int(number[1]) if number[1] else round(float(number[2]) * 1_000)
        return timing_for_lease(lease_ms) if LEASE_MS_RANGE[0] <= lease_ms <= LEASE_MS_RANGE[1] else None
    return PROFILES.get(text)


@lru_cache(maxsize=64)
def base_timing(profile: str) -> Timing:
    """Return the timing with this :attr:`Timing.profile`, before a quorum disk has changed its lease."""
    _, adaptive, lease = profile.partition(f"{AUTO}:")
    return auto_timing(int(lease)) if adaptive else find_profile(profile)


def covering_lease_ms(timing: Timing) -> int:
    """Return a lease whose derived timing has at least this timing's lease and release budget."""
    base = base_timing(timing.profile)
    return max(base.lease_ms, -(-5 * base.release_budget_ms // 3))


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskTiming:
    """The times of a quorum disk. Its owner grants the node leases, so they must outlast a change of owner."""

    hold_ms: int
    """The disk lease: how long the owner may act after it starts writing its slot. If the disk does not respond for
    this long, the owner loses it, so the lease must be longer than any pause of the storage.
    """
    renew_ms: int
    """How often the owner writes its slot: five times per disk lease."""
    poll_ms: int
    """How often nodes that cannot reach the owner poll the slots."""
    suspect_ms: int
    """A node starts polling after this long without a grant from the owner. Two heartbeats may be lost."""
    lease_ms: int
    """How long a node may act after a grant from the owner."""
    drift_ppm: int


def disk_timing(timing: Timing, hold_ms: int = 0) -> DiskTiming:
    """Derive the quorum disk times from a profile. If ``hold_ms`` is 0, the disk lease is 1.4 times the profile's
    lease, and at most 20 s.

    The node lease covers the worst case, in which the owner crashes just after a grant. The node suspects the owner
    after 2.5 heartbeats, sees the owner's slot unchanged for one disk lease, and takes over. One heartbeat later, all
    other nodes have its grants.
    """
    hold_ms = hold_ms or min(7 * timing.lease_ms // 5, DISK_LEASE_MS_MAX)
    suspect_ms = 5 * timing.heartbeat_interval_ms // 2
    return DiskTiming(
        hold_ms=hold_ms,
        renew_ms=hold_ms // 5,
        poll_ms=timing.heartbeat_interval_ms,
        suspect_ms=suspect_ms,
        lease_ms=hold_ms + suspect_ms + 7 * timing.heartbeat_interval_ms // 2,
        drift_ppm=timing.drift_ppm,
    )


def find_profile(name: str) -> Timing:
    """Return the profile of that name. Raises ClusterError(``unknown-profile``), which lists the valid names."""
    timing = parse_profile(name)
    if timing is None:
        raise ClusterError("unknown-profile", f"there is no timing profile {name!r}; choose one of {PROFILE_CHOICES}")
    return timing


RECENT_REQUESTS_MAX = 2_048
"""The number of request ids kept in the configuration, so that a repeated proposal takes effect once."""

FAILOVER_HISTORY_MAX = 256
"""The number of failovers of one group that are kept for FailoverThreshold."""

GROUPS_MAX = 2_000
RESOURCES_MAX = 8_000
JOIN_TOKENS_MAX = 64
RESOURCE_TYPES_MAX = 500
TYPE_PROPERTIES_MAX = 256
"""The maximum number of private properties that one resource type may declare."""
FENCE_DEVICES_MAX = 256
PROPERTY_BYTES_MAX = 65_536
FILES_BYTES_MAX = 262_144
"""The content of all configuration files of a resource. A change of them must fit into one log entry."""
FILE_LIST_BYTES_MAX = FILES_BYTES_MAX + 32_768
"""The limit of a property that lists such files, with their paths and options."""
CHECKPOINTS_MAX = 500
CHECKPOINT_BYTES_MAX = 262_144
"""The maximum compressed size of one checkpoint."""
RESOURCE_CHECKPOINT_BYTES_MAX = 524_288
"""The total for all checkpoints of one resource, which its monitor receives in one message."""
CHECKPOINT_BYTES_SUM_MAX = 4_194_304
"""The total for all resources. Every node keeps all checkpoints in memory and on disk."""

"""Lease policy of the timing profile ``auto``: pure functions of measured delays and of the configuration.

Each node records in the replicated log the lease that it needs. The cluster uses the longest of those, but no less than
a floor that depends on what it runs. The policy only selects a timing; rules R2 and R3 hold for any selection.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.fact import Text
from clussvc.model.facts.nodes.timing import (
    ClusterIsLarge,
    FailoverAwaitsFence,
    LeaseAtMinimum,
    LeaseCapped,
    ManyProcesses,
    NodeNeedsLease,
    NoRecentDelays,
    NotMeasuredYet,
    QuorumUsesDevice,
    SlowQuorumDisk,
    SlowSync,
    SlowTrialDecision,
    SlowWitness,
    TooFewNodes,
    TypeStopsSlowly,
)
from clussvc.model.ids import NodeId
from clussvc.model.resources.traits import Capability
from clussvc.model.settings import AUTO_START_MS, auto_timing, base_timing
from clussvc.model.voting.witness_url import is_daemon_url
from clussvc.state.resources.known_types import has_capability

STEPS_MS: Final = (200, 350, 500, 700, 1_000, 1_400, 2_000, 2_800, 4_000, 6_000)
"""The leases that measurements can select. Coarse steps keep the number of changes small."""

MARGIN: Final = 4
"""The lease is at least this many times the worst recent delay."""

HARMLESS_MS: Final = STEPS_MS[0] // MARGIN
"""The longest delay that the shortest lease allows for."""

OUTAGE_MS: Final = auto_timing(STEPS_MS[-1]).down_after_ms()
"""A longer delay causes a failover even with the longest lease, so it is no reason to change the lease."""

WITNESS_REQUESTS: Final = 4
"""The time for the witness's decision, in requests: two reads, and a write that counts twice."""
TIE_HEARTBEATS: Final = 3.5
"""The heartbeat intervals of a lease that may have passed when the witness is queried."""
TRIAL_MARGIN: Final = 2
"""A decision of the witness daemon may take this many times as long as the latest trial."""

SMALL_NODES_MAX: Final = 8
SMALL_RESOURCES_MAX: Final = 100
SMALL_PROCESSES_MAX: Final = 128
"""The processes of a node's resources that the shortest release budget has time to suspend, and then to kill."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseNeed:
    """A lease duration and the reason for it."""

    lease_ms: int
    because: Text


def step_at_least(lease_ms: int) -> int:
    """Return the shortest step that is at least ``lease_ms``, or the longest step."""
    return next((step for step in STEPS_MS if step >= lease_ms), STEPS_MS[-1])


def lease_for_delay(delay_ms: int) -> int:
    """Return the step that leaves the margin for this delay."""
    return step_at_least(MARGIN * delay_ms)


def need_for_slow_disk(sync_ms: int) -> LeaseNeed:
    """Return the need of a node with a slow disk. No lease waits for a sync, but a release may touch files."""
    return LeaseNeed(lease_ms=AUTO_START_MS, because=SlowSync(sync_ms=sync_ms))


def need_for_processes(count: int) -> LeaseNeed:
    """Return the need of a node whose resources have this many processes. A release examines each of them."""
    lease_ms = AUTO_START_MS if count > SMALL_PROCESSES_MAX else STEPS_MS[0]
    return LeaseNeed(lease_ms=lease_ms, because=ManyProcesses(limit=SMALL_PROCESSES_MAX))


def need_for_witness(response_ms: int) -> LeaseNeed:
    """Return the lease within which a node notices a tie and has the witness decide it."""
    lease_ms = _lease_for_tie(WITNESS_REQUESTS * response_ms)
    return LeaseNeed(lease_ms=lease_ms, because=SlowWitness(response_ms=response_ms))


def need_for_trial_decision(decision_ms: int) -> LeaseNeed:
    """Return the need for a witness daemon that is slow to sync. Like a slow disk, it rules out only short leases."""
    lease_ms = min(_lease_for_tie(TRIAL_MARGIN * decision_ms), AUTO_START_MS)
    return LeaseNeed(lease_ms=lease_ms, because=SlowTrialDecision(decision_ms=decision_ms))


def _lease_for_tie(decision_ms: int) -> int:
    enough = (ms for ms in STEPS_MS if ms - TIE_HEARTBEATS * auto_timing(ms).heartbeat_interval_ms >= decision_ms)
    return next(enough, STEPS_MS[-1])


def need_for_quorum_disk(renewal_ms: int) -> LeaseNeed:
    """Return the lease that leaves the margin for renewing the disk lease."""
    return LeaseNeed(lease_ms=lease_for_delay(renewal_ms), because=SlowQuorumDisk(renewal_ms=renewal_ms))


def limited(config: Config, need: LeaseNeed) -> LeaseNeed:
    """Return the need, reduced to MaximumLease. The floor takes precedence."""
    if not 0 < config.maximum_lease_ms < need.lease_ms:
        return need
    floor = lease_floor(config)
    if floor.lease_ms > config.maximum_lease_ms:
        return floor
    because = LeaseCapped(maximum_ms=config.maximum_lease_ms, need=need.because)
    return LeaseNeed(lease_ms=config.maximum_lease_ms, because=because)


def lease_floor(config: Config) -> LeaseNeed:
    """Return the shortest lease that the cluster may use, however good the measurements are."""
    reason = _reason_for_caution(config)
    lease_ms = AUTO_START_MS if reason else STEPS_MS[0]
    if config.minimum_lease_ms > lease_ms:
        return LeaseNeed(lease_ms=config.minimum_lease_ms, because=LeaseAtMinimum(minimum_ms=config.minimum_lease_ms))
    return LeaseNeed(lease_ms=lease_ms, because=reason or NoRecentDelays(harmless_ms=HARMLESS_MS))


def allows_short_leases(config: Config) -> bool:
    """Return whether good measurements could select a shorter lease than that of ``lan``."""
    return config.timing.adaptive and lease_floor(config).lease_ms < AUTO_START_MS


def describe_lengthened_lease(config: Config) -> str:
    """Return how and why measured delays make a failover slower than with ``lan``, or an empty string."""
    lease_ms = base_timing(config.timing.profile).lease_ms
    if not config.timing.adaptive or lease_ms <= AUTO_START_MS or lease_ms <= lease_floor(config).lease_ms:
        return ""
    down_after_s = config.timing.down_after_ms() / 1000
    return (
        f"A crashed node is declared down only after {down_after_s:.1f} s, because {config.lease_because}. The lease"
        f" of {config.timing.lease_ms} ms is shortened after {config.timing_quiet_period_s} s without such delays."
    )


def _reason_for_caution(config: Config) -> str:
    """Return why leases below that of the profile ``lan`` are dangerous or useless here, or an empty string."""
    # Only the daemon's decisions are timed regularly. A share or an object store may read much faster than it writes.
    has_daemon = is_daemon_url(config.witness.path)
    if config.quorum.on_disk or (config.witness.configured and not has_daemon):
        return QuorumUsesDevice()
    if config.fencing_required:
        return FailoverAwaitsFence()
    if len(config.nodes) < (2 if has_daemon else 3):
        return TooFewNodes()
    if len(config.nodes) > SMALL_NODES_MAX or len(config.resources) > SMALL_RESOURCES_MAX:
        return ClusterIsLarge(nodes=SMALL_NODES_MAX, resources=SMALL_RESOURCES_MAX)
    slow = (
        member.type
        for member in config.resources.values()
        if not has_capability(config, member, Capability.QUICK_RELEASE)
    )
    heavy = min(slow, default="")
    return TypeStopsSlowly(type=heavy) if heavy else ""


def wanted_lease(config: Config, reporter: NodeId | None = None) -> LeaseNeed:
    """Return the lease that satisfies the floor and every node that is up, as far as MaximumLease allows.

    ``reporter`` counts even if it is down, because the short lease may be what keeps it from being admitted.
    """
    wanted = lease_floor(config)
    for node in config.nodes.values():
        lease_ms = node.needed_lease_ms or AUTO_START_MS
        if (node.up or node.id == reporter) and lease_ms > wanted.lease_ms:
            because = node.needed_lease_because or NotMeasuredYet()
            wanted = LeaseNeed(lease_ms=lease_ms, because=NodeNeedsLease(node=node.name, need=because))
    return limited(config, wanted)

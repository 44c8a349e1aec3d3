"""Handlers for the timing: changes of the profile, the lease that ``auto`` selects, and reports of stalls."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import bounded
from clussvc.model.facts.nodes.timing import LeaseLengthened, LeaseShortened, MeasuredByNode, QuietPeriodPassed
from clussvc.model.reports import Report, Severity, bad_argument
from clussvc.model.settings import AUTO_START_MS, auto_timing, base_timing
from clussvc.state.apply.quorum.change import with_timing
from clussvc.state.nodes.lease_policy import STEPS_MS, LeaseNeed, limited, step_at_least, wanted_lease
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import ReportLeaseNeed, ReportStall

REASON_LENGTH_MAX = 500


def maximum_lease_problem(before: Config, wanted: Config) -> str:
    """Return why a new MaximumLease is invalid, or an empty string.

    MinimumLease may later be raised above it, as a restart in place does.
    """
    maximum_ms, least_ms = wanted.maximum_lease_ms, max(STEPS_MS[0], wanted.minimum_lease_ms)
    if maximum_ms == before.maximum_lease_ms or not 0 < maximum_ms < least_ms:
        return ""
    limit = "MinimumLease" if least_ms > STEPS_MS[0] else "the shortest lease of the profile auto"
    return f"{maximum_ms} ms is less than {limit}; choose at least {least_ms}, or 0 for {STEPS_MS[-1]} ms"


def with_timing_settings(before: Config, wanted: Config, *, profile_set: bool) -> Config:
    """Return ``wanted``, the configuration with new cluster properties, with the timing that follows from them."""
    config = replace(wanted, timing=before.timing)
    if not wanted.timing.adaptive:
        timing = before.quorum.timing_of(wanted.timing.profile) if profile_set else before.timing
        return with_timing(replace(config, lease_because=""), timing)
    if not before.timing.adaptive:
        # Nothing has been measured yet, so start from the lease that is known to work.
        lease_ms = step_at_least(max(AUTO_START_MS, base_timing(before.timing.profile).lease_ms))
        nodes = {
            key: replace(node, needed_lease_ms=lease_ms, needed_lease_because="") for key, node in config.nodes.items()
        }
        config = replace(config, nodes=nodes)
        need = wanted_lease(config)
        start = limited(config, replace(need, lease_ms=lease_ms))
        return _with_lease(config, need if need.lease_ms >= start.lease_ms else start)
    if (wanted.minimum_lease_ms, wanted.maximum_lease_ms) != (before.minimum_lease_ms, before.maximum_lease_ms):
        return _with_lease(config, wanted_lease(config))
    return config


def _with_lease(config: Config, need: LeaseNeed) -> Config:
    timing = config.quorum.timing_of(auto_timing(need.lease_ms).profile)
    return with_timing(replace(config, lease_because=need.because), timing)


def report_lease_need(config: Config, update: ReportLeaseNeed) -> Result:
    """Store a node's need, and change the lease if that is due. Under a fixed profile, nothing happens."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.lease_ms not in STEPS_MS:
        return bad_argument("A node cannot need a lease of {lease_ms} ms.", lease_ms=update.lease_ms)
    if not config.timing.adaptive:
        return Accepted(config=config)
    node = replace(
        node, needed_lease_ms=update.lease_ms, needed_lease_because=bounded(update.because, REASON_LENGTH_MAX)
    )
    config = with_node(config, node)
    wanted, current_ms = wanted_lease(config, node.id), base_timing(config.timing.profile).lease_ms
    longer = wanted.lease_ms > current_ms
    if not longer and not (wanted.lease_ms < current_ms and update.shorten_at_version == config.voters_version):
        return Accepted(config=config)
    changed = _with_lease(config, wanted)
    because = wanted.because if longer else QuietPeriodPassed(need=wanted.because)
    change = LeaseLengthened if longer else LeaseShortened
    message = change(
        cluster=config.name,
        from_ms=config.timing.lease_ms,
        to_ms=changed.timing.lease_ms,
        down_after_ms=changed.timing.down_after_ms(),
        because=because,
    )
    return Accepted(
        config=changed,
        records=event_records(message.code, message, kind="cluster", subject=config.name, because=because),
    )


def report_stall(config: Config, update: ReportStall) -> Result:
    """Add an event about a stall, and change nothing else."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    records = event_records(
        "node.stalled",
        bounded(update.message, REASON_LENGTH_MAX),
        kind="node",
        subject=node.name,
        because=MeasuredByNode(),
        severity=Severity.WARNING,
        node=node.name,
    )
    return Accepted(config=config, records=records)

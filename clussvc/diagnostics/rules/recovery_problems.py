"""Recovery times that would be missed, and for validation, what keeps the cluster from choosing a group's wait."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.prediction import describe_duration, expected_outages, groups_with_recovery_time, parts_of
from clussvc.diagnostics.rules.subjects import of_group
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.global_update.defaults import groups_with_former_delay
from clussvc.model.config import Config, Group
from clussvc.model.problems import Problem, Subject
from clussvc.model.resources.starts import MEASURED_DELAY, STARTS_LEVEL
from clussvc.model.suggestions import advice, command
from clussvc.model.user_input.programs import READINESS_CHECK
from clussvc.recovery.outage import ExpectedOutage
from clussvc.recovery.starts import unchecked_programs
from clussvc.recovery.waits import WaitReason
from clussvc.resource_manager.known_types import type_of

NAMED_MAX = 3
_REMEDIES = {
    "detection": "Choose a faster TimingProfile",
    "wait": "Shorten the FailoverDelay of the node's groups",
    "fencing": "Shorten FencingDelay, or FencingTieDelay if fencing breaks ties",
    "backlog": "Reduce the writes or speed up the replica",
    "start": "Make the group and those that it depends on start faster, and measure that with a move",
}


def recovery_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each group that would miss its RecoveryTime if its node crashed now."""
    config = snapshot.config
    for key, outage in expected_outages(config, groups_with_recovery_time(config), snapshot.now_ms).items():
        group = config.groups[key]
        declared = f"its RecoveryTime of {group.recovery_time_ms / 1000:g} s"
        if outage.misses_recovery_time:
            yield of_group(config, group)(
                code="recovery-time-missed",
                summary=f"{group.name} would miss {declared}",
                cause=f"without {outage.node}, it {describe_duration(outage)}",
                next_step=_remedy(group, outage),
            )
        elif outage.unknowns:
            remedy = "Add any missing readiness check, and test a failover."
            summary = f"{group.name} may miss {declared}"
            yield _about(group).warning("recovery-time-unknown", summary, remedy, cause="; ".join(outage.unknowns))


def _remedy(group: Group, outage: ExpectedOutage) -> str:
    if outage.total_ms is None:
        return f"Give it a node to fail over to, and check with: {command('simulate', 'node', outage.node, 'down')}"
    if outage.wait_reason is WaitReason.SET and outage.total_ms - outage.wait_ms <= outage.recovery_time_ms:
        return f"Let the cluster fit the wait: {command('group', 'set', group.name, 'FailoverDelay=measured')}"
    parts = parts_of(outage)
    return f"{_REMEDIES[max(parts, key=parts.__getitem__)]}, or raise the RecoveryTime."


def wait_findings(snapshot: Snapshot) -> Iterator[Problem]:
    """Offer the measured wait to groups from before an upgrade, and name the programs that cannot be measured."""
    config = snapshot.config
    wanted = snapshot.probes.groups or config.groups
    former = [group for group in groups_with_former_delay(config) if group.id in wanted]
    names = [group.name for group in former if any(config.resources_of(group.id))]
    if names:
        yield _former_default(config, names)
    for group in config.groups.values():
        if group.id in wanted and group.instance_of is None and group.failover_delay_s == MEASURED_DELAY:
            yield from _unchecked(config, group)


def _former_default(config: Config, names: list[str]) -> Problem:
    more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    summary = f"A short pause of a node restarts {', '.join(names[:NAMED_MAX])}{more}, however long that takes"
    first = "Let" if config.level >= STARTS_LEVEL else "After 'cluster upgrade finish', let"
    remedy = advice(f"{first} each group wait about as long as its failover would cost:", "upgrade defaults")
    return Subject("configuration", "cluster", config.name).warning("former-defaults", summary, remedy)


def _unchecked(config: Config, group: Group) -> Iterator[Problem]:
    for resource in unchecked_programs(config, group):
        has_property = type_of(config, resource).property_named(READINESS_CHECK) is not None
        check = f"set its {READINESS_CHECK} and restart it" if has_property else "add a Health Check that depends on it"
        yield _about(group).warning(
            "failover-cost-unknown",
            f"The cost of a failover of {group.name} is unknown",
            f"If it is slow to start, {check}. Otherwise: {command('group', 'set', group.name, 'FailoverDelay=0')}",
            cause=f"{resource.name} has no readiness check, so its start does not count towards the group's wait",
        )


def _about(group: Group) -> Subject:
    return Subject("groups", "group", group.name, group.name)

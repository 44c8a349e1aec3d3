"""Recovery times that would be missed, and for validation, what keeps the cluster from choosing a group's wait."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.prediction import (
    describe_duration,
    expected_outages,
    groups_with_recovery_time,
    parts_of,
)
from clussvc.diagnostics.rules.subjects import of_group
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.problems import Problem, Subject
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.service_log.lines import format_duration
from clussvc.model.suggestions import advice, command
from clussvc.model.user_input.programs import READINESS_CHECK
from clussvc.quorum.recovery.fencing import failover_awaits_fence, fencing_delay_ms
from clussvc.quorum.recovery.outage import ExpectedOutage
from clussvc.quorum.recovery.starts import unchecked_programs
from clussvc.quorum.recovery.waits import WaitReason, waits_in
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.resources.known_types import type_of

NAMED_MAX = 3
_REMEDIES = {
    "detection": "Choose a faster TimingProfile",
    "wait": "Shorten the FailoverDelay of the node's groups",
    "fencing": "Shorten FencingDelay, or FencingTieDelay if fencing breaks ties",
    "backlog": "Resume a paused replay, reduce the writes or speed up the replica",
    "start": "Make the group and those that it depends on start faster, and measure that with a move",
}


def recovery_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each group that would miss its RecoveryTime if its node crashed now."""
    config = snapshot.config
    for key, outage in expected_outages(config, groups_with_recovery_time(config), snapshot.now_ms).items():
        group = config.groups[key]
        declared = f"its RecoveryTime of {format_duration(group.recovery_time_ms)}"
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
        check = command("simulate", "node", outage.node, "down")
        return f"Start any node that is down, or add a node, a witness or possible owners. Check with: {check}"
    if outage.backlog_ms:
        return (
            f"{_REMEDIES['backlog']}. A shorter FailoverDelay would not help, because the replay continues during it."
        )
    if outage.wait_reason is WaitReason.SET and outage.total_ms - outage.wait_ms <= outage.recovery_time_ms:
        intro = "Let the cluster choose the FailoverDelay:"
        return advice(intro, "group set", group=group.name, settings="FailoverDelay=measured")
    parts = parts_of(outage)
    return f"{_REMEDIES[max(parts, key=parts.__getitem__)]}, or raise the RecoveryTime."


def wait_findings(snapshot: Snapshot) -> Iterator[Problem]:
    """Name the programs whose failover cannot be measured, and the waits that a fence would cut short."""
    config = snapshot.config
    wanted = snapshot.probes.groups or config.groups
    for group in config.groups.values():
        if group.id in wanted and group.instance_of is None and group.failover_delay_s == MEASURED_DELAY:
            yield from _unchecked(config, group)
    for node in config.nodes:
        if failover_awaits_fence(config, node):
            common_ms = fencing_delay_ms(config, node)
            for group in config.groups_owned_by(node):
                if (
                    group.id in wanted
                    and is_wanted(config, group)
                    and waits_in(config).of(group).duration_ms > common_ms
                ):
                    yield _cut_short(group, config.node_name(node), common_ms)


def _cut_short(group: Group, node: str, common_ms: int) -> Problem:
    return _about(group).warning(
        "wait-cut-short",
        f"{group.name} would wait only {format_duration(common_ms)} for {node}",
        f"Give the groups on {node} the same FailoverDelay, or keep those that cannot wait on another node.",
        cause=f"with required fencing, the shortest FailoverDelay on {node} applies to all its groups",
    )


def _unchecked(config: Config, group: Group) -> Iterator[Problem]:
    for resource in unchecked_programs(config, group):
        has_property = type_of(config, resource).property_named(READINESS_CHECK) is not None
        check = f"set its {READINESS_CHECK} and restart it" if has_property else "add a Health Check that depends on it"
        yield _about(group).warning(
            "failover-cost-unknown",
            f"The cost of a failover of {group.name} is unknown",
            f"If it is slow to start, {check}.",
            cause=f"{resource.name} was started without a readiness check, so its start time adds no failover delay",
        )


def _about(group: Group) -> Subject:
    return Subject("groups", "group", group.name, group.name)

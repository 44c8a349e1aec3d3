"""Predicted recovery times (RTO): each group's expected outage if its node crashes, and the parts of it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache
from typing import Final

from clussvc.groups.planning.placement import rejection
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.reporting.what_if import NodesDie, Projection, project, quorum_outlook
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import obstacles_of
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.quorum.recovery import fencing
from clussvc.quorum.recovery.outage import ExpectedOutage
from clussvc.quorum.recovery.starts import PROMOTION_MS, started_resources, unchecked_programs, unmeasured_resources
from clussvc.quorum.recovery.waits import SILENCE_MS_MAX, WaitReason, backlog_ms, waits_in
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import all_firm_providers, firm_providers, is_wanted
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.replication.exclusions import has_modes
from clussvc.state.resources.unprotected_disks import describe_risk, exposed_resources
from clussvc.state.result import instance_label, with_node

UNKNOWNS_MAX: Final = 3
_WAIT_REASONS: Final = {
    WaitReason.SET: "set by FailoverDelay",
    WaitReason.CHEAP: "starts quickly",
    WaitReason.COST: "a failover would take about as long",
    WaitReason.LIMIT: (
        f"detection and delay are limited to {format_duration(SILENCE_MS_MAX)} unless FailoverDelay is set"
    ),
    WaitReason.RECOVERY_TIME: "a longer one could miss the RecoveryTime of this or a dependent group",
    WaitReason.SUSPEND_TIMEOUT: "limited by SuspendTimeout",
    WaitReason.NOT_SUSPENDABLE: "the group cannot be suspended now, and would have to restart anyway",
    WaitReason.PROVIDER: "the same as for a group that it depends on",
    WaitReason.DEPENDENT: "a dependent group has that FailoverDelay",
    WaitReason.INSTANCE: "no other node would start this instance",
}


class Loss:
    """The outages that the crash of some nodes would cause."""

    def __init__(self, config: Config, nodes: Sequence[NodeId], now_ms: int) -> None:
        self._config = config
        self._nodes = tuple(nodes)
        self._now_ms = now_ms
        self._waits = waits_in(config)
        self._without = config
        for node in nodes:
            self._without = with_node(self._without, replace(config.nodes[node], up=False))
        self._quorum_holds, self._quorum = quorum_outlook(self._without)
        self._projection: Projection | None = None
        self._outages: dict[GroupId, ExpectedOutage] = {}
        self._fenced: dict[NodeId, tuple[int, int]] = {}

    def outages(self) -> tuple[ExpectedOutage, ...]:
        """Return the outage of each group that runs only on these nodes, or depends on such a group."""
        affected = filter(self._is_affected, self._config.groups.values())
        return tuple(self.outage_of(group) for group in affected if self.interrupts(group))

    def _is_affected(self, group: Group) -> bool:
        needed = (group, *all_firm_providers(self._config, group))
        return group.owned is not None and any(other.owned in self._nodes for other in needed)

    def interrupts(self, group: Group) -> bool:
        """Return whether an owned group should run, and no other instance of it would go on serving."""
        config = self._config
        siblings = config.instances_of(group.instance_of) if group.instance_of else ()
        for sibling in siblings:
            if not (self._quorum_holds or sibling.autonomous):
                continue
            states = {resource.state for resource in started_resources(config, sibling)}
            if not self._is_affected(sibling) and states == {ResourceState.ONLINE}:
                return False
        return is_wanted(config, group)

    def outage_of(self, group: Group) -> ExpectedOutage:
        """Return the outage of a group that the loss affects."""
        if group.id not in self._outages:
            providers = [
                self.outage_of(other) for other in firm_providers(self._config, group) if self._is_affected(other)
            ]
            outage = self._predict(group, providers) if group.owned in self._nodes else self._restart(group, providers)
            is_late = outage.total_ms is None or outage.total_ms > group.recovery_time_ms
            misses = bool(group.recovery_time_ms) and is_late
            outage = replace(outage, recovery_time_ms=group.recovery_time_ms, misses_recovery_time=misses)
            self._outages[group.id] = replace(outage, text=_describe(outage, instance_label(self._config, group)))
        return self._outages[group.id]

    def _restart(self, group: Group, providers: list[ExpectedOutage]) -> ExpectedOutage:
        """Return the outage of a group on another node, which restarts when its last provider is back."""
        last = max(providers, key=_severity)
        start_ms = self._waits.start_ms(group)
        return replace(
            last,
            group=group.name,
            start_ms=last.start_ms + start_ms,
            total_ms=None if last.total_ms is None else last.total_ms + start_ms,
            unknowns=tuple(dict.fromkeys((*self._unknowns(group, self._nodes[0]), *last.unknowns)))[:UNKNOWNS_MAX],
            wait_reason=WaitReason.PROVIDER,
        )

    def _predict(self, group: Group, providers: list[ExpectedOutage]) -> ExpectedOutage:
        config = self._config
        assert group.owned is not None
        detection_ms = config.timing.down_after_ms()
        wait_ms, fencing_ms = self._wait_and_fencing_ms(group, group.owned)
        assigned_ms = detection_ms + wait_ms + fencing_ms
        replay_ms = max(0, backlog_ms(config, group) - assigned_ms)
        begins_ms = max([assigned_ms + replay_ms, *(provider.total_ms or 0 for provider in providers)])
        total_ms = begins_ms + self._waits.start_ms(group)
        obstacle = self._obstacle(group, group.owned)
        unknowns = [*self._unknowns(group, group.owned), *(text for other in providers for text in other.unknowns)]
        return ExpectedOutage(
            group=group.name,
            node=config.node_name(group.owned),
            detection_ms=detection_ms,
            wait_ms=wait_ms,
            fencing_ms=fencing_ms,
            backlog_ms=replay_ms,
            start_ms=total_ms - assigned_ms - replay_ms,
            total_ms=None if obstacle else total_ms,
            obstacle=obstacle,
            unknowns=tuple(dict.fromkeys(unknowns))[:UNKNOWNS_MAX],
            wait_reason=self._waits.of(group).reason,
        )

    def _wait_and_fencing_ms(self, group: Group, node: NodeId) -> tuple[int, int]:
        config = self._config
        if not fencing.failover_awaits_fence(config, node):
            wait_ms = self._waits.of(group).duration_ms
            if not exposed_resources(config, group):
                return wait_ms, 0
            off_ms = fencing.patience_ms(config, node) + fencing.fence_duration_ms(config, node)
            return wait_ms, max(0, off_ms - config.timing.down_after_ms() - wait_ms)
        if node not in self._fenced:
            self._fenced[node] = _common_wait_and_fencing_ms(config, node)
        return self._fenced[node]

    def _unknowns(self, group: Group, node: NodeId) -> Iterator[str]:
        config = self._config
        for resource in unchecked_programs(config, group):
            yield f"{resource.name} was started without a readiness check, so the cluster cannot know when it serves"
        for resource in unmeasured_resources(config, group):
            if has_modes(config, resource):
                assumed = format_duration(PROMOTION_MS)
                yield f"the promotion of {resource.name} counts as {assumed} until a move measures it"
            else:
                yield f"the start of {resource.name} is unknown until a restart or a move measures it"
        awaits_fence = fencing.failover_awaits_fence(config, node) or exposed_resources(config, group)
        if awaits_fence and not fencing.device_duration_ms(config, node):
            yield "no node has been fenced yet, so the duration of the fence device is unknown"

    def _obstacle(self, group: Group, node: NodeId) -> str:
        """Return why the group would not recover by itself. Only the cases that need the planner run it."""
        config = self._config
        if not self._quorum_holds:
            return self._quorum.rstrip(".")
        if fencing.failover_awaits_fence(config, node) and not fence_levels(config, node):
            return f"{config.node_name(node)} has a disabled fence device in every level"
        if (exposed := exposed_resources(config, group)) and not fence_levels(config, node):
            return f"{describe_risk(exposed[0])}, and {config.node_name(node)} has no usable fence device"
        if reason := maintenance_reason(config, group):
            return reason
        resources = list(config.resources_of(group.id))
        unready = unready_nodes(config, resources)
        targets = (other for other in config.nodes if other not in unready)
        if not _is_constrained(config, group) and any(not rejection(self._without, resources, to) for to in targets):
            return ""
        if self._projection is None:
            self._projection = project(config, NodesDie(nodes=self._nodes, what=""), now_ms=self._now_ms)
        if group.id in self._projection.blocked:
            return obstacles_of(self._projection.blocked[group.id])
        target = self._projection.config.groups.get(group.id, group).owned
        return "no other node would take it" if target is None else unready.get(target, "")


def _is_constrained(config: Config, group: Group) -> bool:
    return needs_permission(config, group) or group.instance_of is not None or group.site_failover != "automatic"


def _common_wait_and_fencing_ms(config: Config, node: NodeId) -> tuple[int, int]:
    wait_ms = fencing.fencing_delay_ms(config, node)
    if not fencing.failover_awaits_fence(config, node):
        return wait_ms, 0
    patience_ms = fencing.tie_patience_ms(config) if fencing.breaks_tie(config) else fencing.patience_ms(config, node)
    off_ms = patience_ms + fencing.fence_duration_ms(config, node)
    return wait_ms, max(0, off_ms - config.timing.down_after_ms() - wait_ms)


def expected_outages(config: Config, groups: Sequence[Group], now_ms: int) -> dict[GroupId, ExpectedOutage]:
    """Return each group's outage for the loss of its own node, or of a provider's if only that misses its objective."""

    @cache
    def loss_of(node: NodeId) -> Loss:
        return Loss(config, [node], now_ms)

    outages: dict[GroupId, ExpectedOutage] = {}
    for group in groups:
        candidates = []
        for member in config.instances_of(group.id) or [group]:
            needed = (member, *all_firm_providers(config, member)) if member.owned is not None else ()
            losses = (loss_of(other.owned) for other in needed if other.owned is not None)
            candidates += [loss.outage_of(member) for loss in losses if loss.interrupts(member)]
        if candidates:
            outages[group.id] = _most_relevant(candidates)
    return outages


def _most_relevant(candidates: list[ExpectedOutage]) -> ExpectedOutage:
    """Return the first that misses the objective, or else the first. Its text also names a longer one."""
    chosen = max(candidates, key=lambda outage: outage.misses_recovery_time)
    worst = max([chosen, *candidates], key=_severity)
    if worst is chosen:
        return chosen
    return replace(chosen, text=f"{chosen.text} Without {worst.node}, it {describe_duration(worst)}.")


def _severity(outage: ExpectedOutage) -> tuple[bool, int]:
    return outage.total_ms is None, outage.total_ms or 0


def groups_with_recovery_time(config: Config) -> list[Group]:
    """Return the groups for which an administrator has declared one."""
    return [group for group in config.groups.values() if group.recovery_time_ms and group.instance_of is None]


def parts_of(outage: ExpectedOutage) -> dict[str, int]:
    """Return the milliseconds of each part by its name, in their order."""
    return {
        "detection": outage.detection_ms,
        "wait": outage.wait_ms,
        "fencing": outage.fencing_ms,
        "backlog": outage.backlog_ms,
        "start": outage.start_ms,
    }


def describe_duration(outage: ExpectedOutage) -> str:
    """Return the words that follow the group's name: how long it would be down, and why."""
    if outage.total_ms is None:
        return f"would not recover by itself: {outage.obstacle}"
    shown = {name: format_duration(part_ms) for name, part_ms in parts_of(outage).items() if round(part_ms / 1000, 1)}
    parts = ", ".join(f"{'failover delay' if name == 'wait' else name} {duration}" for name, duration in shown.items())
    return (
        f"would be down for {'at least' if outage.unknowns else 'about'} {format_duration(outage.total_ms)} ({parts})"
    )


def _describe(outage: ExpectedOutage, subject: str) -> str:
    text = f"Without {outage.node}, {subject} {describe_duration(outage)}."
    if outage.unknowns and not outage.obstacle:
        text += f" It may take longer: {'; '.join(outage.unknowns)}."
    if outage.recovery_time_ms:
        meets = "The known part meets" if outage.unknowns else "That meets"
        verdict = "That misses" if outage.misses_recovery_time else meets
        text += f" {verdict} its RecoveryTime of {format_duration(outage.recovery_time_ms)}."
    return text


def describe_own_wait(config: Config, group: Group, where: str = "") -> str:
    """Return a sentence on how long a group would wait for its owner, and why. ``where`` follows its heading."""
    return f"Failover delay{where}: {_own_wait(config, group)}."


def _own_wait(config: Config, group: Group) -> str:
    assert group.owned is not None
    if fencing.failover_awaits_fence(config, group.owned):
        wait_ms = fencing.fencing_delay_ms(config, group.owned)
        return _describe_delay(wait_ms, "all groups of the node fail over together once it is fenced")
    if exposed := exposed_resources(config, group):
        return f"until the owner is fenced, because {describe_risk(exposed[0])}"
    wait = waits_in(config).of(group)
    if wait.reason is WaitReason.CHEAP and any(unmeasured_resources(config, group)):
        return _describe_delay(0, "its start has not been measured yet")
    if wait.reason is WaitReason.CHEAP and any(unchecked_programs(config, group)):
        return _describe_delay(0, "its start cannot be measured without a readiness check")
    return _describe_delay(wait.duration_ms, _WAIT_REASONS[wait.reason])


def _describe_delay(delay_ms: int, reason: str) -> str:
    return f"{format_duration(delay_ms) if delay_ms else 'none'} ({reason})"

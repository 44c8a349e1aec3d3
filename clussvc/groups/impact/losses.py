"""Warnings about data and redundancy that an operation would lose. None of them needs a confirmation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from clussvc.global_update.object_values import PRIVATE, secrets_of
from clussvc.groups.impact.forecast import Forecast
from clussvc.groups.impact.values import Caution
from clussvc.groups.planning.placement import constraining_resources, rejection
from clussvc.groups.reporting.what_if import quorum_outlook
from clussvc.groups.switchover import running_reports
from clussvc.membership.fence_levels import fence_levels
from clussvc.model.config import Config, FenceDevice, Resource
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import ResourceState
from clussvc.model.user_input.phrases import abbreviated

NAMES_MAX: Final = 10


def listed(names: Iterable[str]) -> str:
    """Join names for a sentence, and count those beyond the first few."""
    return abbreviated(list(names), NAMES_MAX)


def lost_data(before: Config, after: Config) -> Iterator[Caution]:
    """Warn about what neither an undo nor a restore to an event can bring back."""
    if paths := [
        each.path for key, each in before.checkpoints.items() if each.content and key not in after.checkpoints
    ]:
        text = f"The cluster's saved copy of {listed(paths)} would be deleted. The files on the nodes are kept."
        yield Caution(code="data-lost", text=text)
    deleted: list[Resource | FenceDevice] = [
        *(each for each in before.resources.values() if each.instance_of is None and each.id not in after.resources),
        *(each for each in before.fence_devices.values() if each.id not in after.fence_devices),
    ]
    secrets = [
        f"{name.removeprefix(PRIVATE)} of {one.name}" for one in deleted for name in sorted(secrets_of(before, one))
    ]
    if secrets:
        yield Caution(code="data-lost", text=f"Only a backup could restore these secrets: {listed(secrets)}.")
    for resource in before.resources.values():
        if resource.in_step and resource.id in after.resources and not after.nodes.keys() & resource.in_step:
            nodes = listed(map(before.node_name, resource.in_step))
            text = f"Only {nodes} has every commit of {resource.name}; the other replicas may lack the newest ones."
            yield Caution(code="data-lost", text=text)


def doubtful_switchovers(config: Config, arrivals: Mapping[GroupId, NodeId]) -> Iterator[Caution]:
    """Warn about moves of a primary that cannot be verified, or that may end on the old node again."""
    for group, node in arrivals.items():
        source, target = config.node_name(config.groups[group].owned), config.node_name(node)
        for primary in config.resources_of(group):
            if primary.state is not ResourceState.ONLINE or not primary.term:
                continue
            report = running_reports(config, primary).get(node)
            if report is not None and not report.has_positions:
                text = f"The replicas of {primary.name} report no position, so writes that {target} lacks are lost."
                yield Caution(code="switchover-unverified", text=text)
            offsets = {status.node: status.fitness for status in primary.standings if status.until_ms}
            if report is not None and target in offsets and offsets[target] < offsets.get(source, 0):
                text = f"The replica on {target} lags. If it does not catch up, {primary.name} returns to {source}."
                yield Caution(code="replica-lags", text=text)


def lost_redundancy(before: Config, after: Config, now: Forecast, then: Forecast) -> Iterator[Caution]:
    """Warn about failures that the cluster tolerates now and would no longer tolerate."""
    if needed := [name for name in _needed_for_quorum(after) if name not in _needed_for_quorum(before)]:
        text = f"Quorum would be lost if {' or '.join(needed)} failed afterwards."
        yield Caution(code="redundancy-lost", text=text)
    alone = _without_standby(after, then) - _without_standby(before, now)
    if names := [each.name for each in after.groups.values() if each.id in alone and each.id in before.groups]:
        yield Caution(code="redundancy-lost", text=f"No other node could take over {listed(names)} afterwards.")
    had, left = _running_instances(before, now), _running_instances(after, then)
    for parent, count in left.items():
        if count < had[parent]:
            text = f"Group {after.groups[parent].name} would run on {count} instead of {had[parent]} nodes."
            yield Caution(code="redundancy-lost", text=text)
    fenced = {node for node in before.nodes if fence_levels(before, node) and not fence_levels(after, node)}
    if unfenced := [each.name for each in after.nodes.values() if each.id in fenced]:
        yield Caution(code="redundancy-lost", text=f"No fence device would be left for {listed(unfenced)}.")


def _needed_for_quorum(config: Config) -> list[str]:
    """Return the nodes whose failure would lose quorum."""
    return [
        node.name
        for node in config.nodes.values()
        if node.up and not quorum_outlook(replace(config, nodes={**config.nodes, node.id: replace(node, up=False)}))[0]
    ]


def _without_standby(config: Config, found: Forecast) -> set[GroupId]:
    """Return the running failover groups that no other node could take."""
    alone = set()
    for group in {config.resources[each].group for each in found.running}:
        if config.groups[group].instance_of is None:
            limits = constraining_resources(config, config.resources_of(group))
            if all(rejection(config, limits, node) for node in config.nodes if node != found.owners[group]):
                alone.add(group)
    return alone


def _running_instances(config: Config, found: Forecast) -> Counter[GroupId]:
    groups = {config.resources[each].group for each in found.running}
    return Counter(each.instance_of for each in config.groups.values() if each.instance_of and each.id in groups)

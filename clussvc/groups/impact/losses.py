"""Warnings about data and redundancy that an operation would lose. The loss of commits needs a confirmation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from clussvc.groups.impact.forecast import Forecast
from clussvc.groups.impact.values import Caution
from clussvc.groups.planning.placement import constraining_resources, rejection
from clussvc.groups.reporting.what_if import quorum_outlook
from clussvc.groups.switchover import open_comparison, running_reports
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.clone_state import newest_attribute
from clussvc.model.security.risks import NOT_STRICT
from clussvc.model.states import ResourceState
from clussvc.model.user_input.phrases import abbreviated
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import possible_nodes, primary_resources_of, replicas_of
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.object_values import PRIVATE, secrets_of
from clussvc.state.replication.exclusions import exclusions
from clussvc.state.replication.possible_owners import impossible_owners
from clussvc.state.replication.strictness import durability_of, without_strict_mode
from clussvc.state.replication.sync_set import keeps_up, last_primary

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
        if resource.id not in after.resources:
            continue
        if text := _lost_commits(before, after, resource) or _lost_replicas(before, after, resource):
            yield Caution(code="data-lost", text=text, risky=True)


def _lost_replicas(before: Config, after: Config, replica: Resource) -> str:
    """Describe the loss if a node leaves replicas without a primary resource, and was in sync with their last one."""
    if not before.groups[replica.group].parallel:
        return ""
    later, name = after.resources[replica.id], newest_attribute(replica.id)
    marked = {node.id for config in (before, after) for node in config.nodes.values() if name in node.attributes}
    if not marked or any(primary_resources_of(after, later)):
        return ""
    leaving = (marked & _data_nodes(before, replica.group)) - _data_nodes(after, later.group)
    nodes = listed(map(before.node_name, sorted(leaving)))
    return f"{nodes} may have the newest data of {replica.name}, which would be lost." if leaving else ""


def _lost_commits(before: Config, after: Config, primary: Resource) -> str:
    """Describe the loss if the nodes that have the newest data of a resource would no longer count."""
    later = after.resources[primary.id]
    comparison = None if primary.state is ResourceState.ONLINE else open_comparison(before, primary)
    if comparison is not None:
        # A node that has never run this replica may well be unable to, as when possible owners are first set.
        unknown = [name for name in comparison.awaited if primary.persistent_state or not _is_up(before, name)]
        staying = {after.node_name(node) for node in _replica_nodes(after, later)}
        holders = comparison.newest if comparison.has_data and staying.isdisjoint(comparison.newest) else ()
        diverged = () if comparison.newest else comparison.positions
        leaving = [name for name in dict.fromkeys((*unknown, *holders, *diverged)) if name not in staying]
        return f"{listed(leaving)} may have the newest data of {primary.name}, which would be lost." if leaving else ""
    if not primary.in_step or uses_scores(before, primary):
        return ""
    last_node, _ = last_primary(before, primary)
    if _has_all_commits(before, primary, last_node) and not _has_all_commits(after, later, last_node):
        removed = [node for node in primary.in_step if node not in _possible_primaries(after, later)]
        nodes = listed(map(before.node_name, removed or primary.in_step))
        return (
            f"Only {nodes} is known to have every commit of {primary.name}. It would stay down until you promote"
            " another node by force, which loses the newest commits."
        )
    return ""


def _is_up(config: Config, name: str) -> bool:
    node = config.node_named(name)
    return node is not None and node.up


def _replica_nodes(config: Config, primary: Resource) -> set[NodeId]:
    """Return the machines that may hold the resource's data."""
    replicas = replicas_of(config, primary)
    return _data_nodes(config, config.groups[replicas[0].group].instance_of if replicas else None)


def _data_nodes(config: Config, parent: GroupId | None) -> set[NodeId]:
    nodes = config.nodes if parent is None else possible_nodes(config, parent)
    return {node for node in nodes if not config.nodes[node].vacant}


def _possible_primaries(config: Config, primary: Resource) -> set[NodeId]:
    return _replica_nodes(config, primary) - impossible_owners(config, primary)


def _has_all_commits(config: Config, primary: Resource, last_node: NodeId | None) -> bool:
    """Return whether the nodes that may become the primary have every commit, once they are all up.

    With a recorded ``last_node``, any other replica may lose commits in a restart, and counts only while it runs.
    """
    able = {node for node in _possible_primaries(config, primary) if keeps_up(config, primary, node)}
    if primary.state is ResourceState.ONLINE and config.groups[primary.group].owned in able:
        return True
    if primary.history is not None and primary.history.read_quorum > 1:
        return bool(able) and len(_replica_nodes(config, primary) & {*primary.in_step}) >= primary.history.read_quorum
    if last_node is None:
        return bool(able)
    reports = running_reports(config, primary)
    return any(node == last_node or (node in reports and not reports[node].unproven) for node in able)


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
    yield from _weaker_commits(before, after, now, then)
    fenced = {node for node in before.nodes if fence_levels(before, node) and not fence_levels(after, node)}
    if unfenced := [each.name for each in after.nodes.values() if each.id in fenced]:
        yield Caution(code="redundancy-lost", text=f"No fence device would be left for {listed(unfenced)}.")


def _weaker_commits(before: Config, after: Config, now: Forecast, then: Forecast) -> Iterator[Caution]:
    """Warn about databases whose commits would block, or would no longer need a replica by default."""
    for primary in after.resources.values():
        earlier = before.resources.get(primary.id)
        if earlier is None or not primary.in_step:
            continue
        if _blocks_commits(after, primary, then) and not _blocks_commits(before, earlier, now):
            text = f"{primary.name} would acknowledge no commits until another of its replicas runs."
            yield Caution(code="commits-blocked", text=text)
        mode = durability_of(after, primary)
        if durability_of(before, earlier).strict and not mode.strict and not mode.asynchronous:
            yield Caution(code=NOT_STRICT, text=without_strict_mode(primary), risky=True)


def _blocks_commits(config: Config, primary: Resource, found: Forecast) -> bool:
    running = {found.owners[replica.group] for replica in replicas_of(config, primary) if replica.id in found.running}
    others = running - exclusions(config, primary).keys() - {found.owners.get(primary.group)}
    return primary.id in found.running and len(others) < durability_of(config, primary).minimum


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

"""Adoption: decides from probe results on which nodes offline groups can take over their running services.

Anything ambiguous is a problem, because a wrong guess would stop a service or start it twice.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from clussvc.groups.probing import ADOPT_RUNNING, ProbeResults, adopts, probed_on
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.state.constraints.dependencies import all_firm_providers, firm_providers, instances_or_self, is_wanted
from clussvc.state.instances import possible_nodes, primary_resources_of, replicas_of
from clussvc.state.resources.dependency import disabled_resources
from clussvc.state.resources.known_types import find_type


@dataclass(frozen=True, slots=True, kw_only=True)
class AdoptedGroup:
    """A group whose services are running."""

    name: str
    nodes: list[str]
    resources: list[str]
    """The running resources that do not have AdoptRunning=1 yet."""
    moves: dict[str, str]
    """The offline instances that must first move, each with its node."""
    starts: dict[str, str | None]
    """The group or the instances to bring online, each with its node. A whole parallel group has none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Adoption:
    """What can be adopted. Nothing may be started while there are problems."""

    groups: list[AdoptedGroup] = field(default_factory=list)
    """Providers come before their dependents."""
    stopped: list[str] = field(default_factory=list)
    """The groups and instances that run nowhere, and stay offline."""
    problems: list[str] = field(default_factory=list)
    unprotected: list[str] = field(default_factory=list)
    """The groups that are not in maintenance mode, and might be moved while others are still being adopted."""
    pacemaker: list[str] = field(default_factory=list)
    """The nodes on which Pacemaker is running. Nothing may be started while there are any."""
    waits_for_fencing: bool = False
    """Whether a failover from any node waits until that node is fenced."""


def plan_adoption(config: Config, groups: Sequence[Group], answers: ProbeResults) -> Adoption:
    """Plan the adoption of these offline groups, whose resources were probed."""
    found = Adoption(waits_for_fencing=config.fencing_required and all(map(config.fence_devices_of, config.nodes)))
    nodes = {
        group.id: sorted({node for each in config.resources_of(group.id) for node in _active(config, each, answers)})
        for group in groups
    }
    for group in sorted(groups, key=lambda each: (len(all_firm_providers(config, each)), not each.parallel, each.name)):
        here = nodes[group.id]
        problems = [*_probe_problems(config, group, answers)]
        if here:
            problems += [*_placement_problems(config, group, here)] or _resource_problems(config, group, here, answers)
            for other in _partners(config, group, answers):
                theirs = nodes.get(other.id) or _managed_nodes(config, other)
                if not theirs or (other.name in group.firm_local_dependencies and not {*here} <= {*theirs}):
                    problems.append(f"{group.name} needs {other.name}, which must be running and adopted with it.")
        found.problems.extend(problems)
        if not here:
            found.stopped.append(group.name)
        elif not problems:
            _add(found, config, group, here, answers)
    return found


def _active(config: Config, resource: Resource, answers: ProbeResults) -> dict[NodeId, Activity]:
    """Return the nodes on which the resource's service runs. A Leadership runs where its replica is promoted."""
    replicas = replicas_of(config, resource)
    probed = (replicas[0].instance_of if replicas else None) or resource.id
    reported = ((node, each[probed]) for node, each in answers.items() if probed in each)
    return {
        node: each
        for node, each in reported
        if each.evidence in (Evidence.CERTAIN, Evidence.REPORTED) and (each.promoted or not replicas)
    }


def _managed_nodes(config: Config, group: Group) -> list[NodeId]:
    return [each.owned for each in instances_or_self(config, group) if each.owned and is_wanted(config, each)]


def _partners(config: Config, group: Group, answers: ProbeResults) -> Iterator[Group]:
    """Yield the firm providers, and the groups of the Leadership resources for replicas that are promoted."""
    yield from firm_providers(config, group)
    for resource in config.resources_of(group.id):
        if any(each.promoted for each in _active(config, resource, answers).values()):
            yield from (config.groups[each.group] for each, _ in primary_resources_of(config, resource))


def _probe_problems(config: Config, group: Group, answers: ProbeResults) -> Iterator[str]:
    for resource in config.resources_of(group.id):
        results = [answers.get(node, {}).get(resource.id) for node in probed_on(config, resource)]
        skipped = [each.text for each in results if each is not None and each.evidence is Evidence.SKIPPED]
        if skipped and len(skipped) == len(results):
            yield f"{resource.name} could not be probed on any node: {skipped[0]}. Fix that, or delete the resource."
        for node, found in answers.items():
            if (activity := found.get(resource.id)) is not None and activity.evidence is Evidence.UNKNOWN:
                where, detail = config.node_name(node), activity.text.rstrip(".")
                yield f"{resource.name} could not be probed on {where}: {detail}. Repair it there."


def _placement_problems(config: Config, group: Group, nodes: Sequence[NodeId]) -> Iterator[str]:
    limit = len(instances_or_self(config, group))
    if len(nodes) > limit:
        names = ", ".join(map(config.node_name, nodes))
        yield f"{group.name} has running services on {names}, but may run on only {limit}. Stop or move the others."
    for node in sorted({*nodes} - {*possible_nodes(config, group.id)}):
        yield (
            f"{group.name} runs on {config.node_name(node)}, which is not a possible owner."
            f" Add it with: cluster resource add-owner RESOURCE {config.node_name(node)}"
        )


def _resource_problems(config: Config, group: Group, nodes: Sequence[NodeId], answers: ProbeResults) -> Iterator[str]:
    resources = [*config.resources_of(group.id)]
    disabled = disabled_resources(resources)
    for resource in resources:
        active, info = _active(config, resource, answers), find_type(config, resource.type)
        missing = ", ".join(config.node_name(node) for node in nodes if node not in active)
        if resource.id in disabled:
            if active:
                yield f"{resource.name} is running, but disabled. Stop it, or set Enabled=1."
        elif not all(each.replaceable for each in active.values()):
            yield f"{resource.name} is active, but the type {resource.type} cannot adopt a service. Stop it first."
        elif missing and replicas_of(config, resource):
            yield f"{resource.name} finds no promoted replica on {missing}. Adopt its replicas in the same command."
        elif missing and info is not None and any(each.name == ADOPT_RUNNING for each in info.private):
            yield f"{resource.name} is stopped on {missing}, where {group.name} runs. Start it, or set Enabled=0."


def _add(found: Adoption, config: Config, group: Group, nodes: Sequence[NodeId], answers: ProbeResults) -> None:
    names = {node: config.node_name(node) for node in nodes}
    moves: dict[str, str] = {}
    starts: dict[str, str | None] = {group.name: None if group.parallel else names[nodes[0]]}
    if group.parallel:
        instances = config.instances_of(group.id)
        placed = {each.name: names[each.owned] for each in instances if each.owned and each.owned in names}
        spare = [each.name for each in instances if each.name not in placed]
        moves = dict(zip(spare, (name for name in names.values() if name not in placed.values()), strict=False))
        if idle := spare[len(moves) :]:
            found.stopped.extend(idle)
            starts = {**placed, **moves}
    running = (each for each in config.resources_of(group.id) if _active(config, each, answers))
    resources = [each.name for each in running if not replicas_of(config, each) and not adopts(each)]
    found.groups.append(
        AdoptedGroup(name=group.name, nodes=[*names.values()], resources=resources, moves=moves, starts=starts)
    )
    if not maintenance_reason(config, group):
        found.unprotected.append(group.name)

"""Resource probes: decides which resources are probed on which nodes, and interprets the results.

A probe detects a service that is already running outside the cluster (docs/decisions/groups.md).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from clussvc.groups.providers import providers_of
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.probes import Activity, Evidence, ResourceProbe
from clussvc.model.resources.resource_type import complete_private, missing_values
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.state.apply.ownership import requested_start_node
from clussvc.state.instances import primary_resources_of, resource_instances
from clussvc.state.resources.known_types import find_type

ProbeResults = Mapping[NodeId, Mapping[ResourceId, Activity]]
"""The probe results of each node that answered."""
ADOPT_RUNNING = "AdoptRunning"
_WEAK = (Evidence.REPORTED, Evidence.CLAIMED)


@dataclass(frozen=True, slots=True, kw_only=True)
class Conflict:
    """A service that is, or may be, active outside the cluster."""

    resource: str
    node: str
    summary: str
    cause: str
    remedy: str
    blocks: bool
    """Whether starting the resource would run the service twice."""
    group: GroupId | None = None
    """The resource's group, set only if the service is certainly active."""
    replaceable: bool = False
    """Whether the group could still be started on the node where the service is active."""
    adoptable: bool = False
    """Whether ``cluster /adopt`` could take the service over."""

    @property
    def text(self) -> str:
        """The summary and the cause, as a sentence."""
        return f"{self.summary}: {self.cause}."


def being_started(before: Config, after: Config) -> list[Resource]:
    """Return the resources that a change would start. An instance is represented by its parallel group's resource."""
    requested = [each for each in after.resources.values() if _is_requested(before.resources.get(each.id), each)]
    # Dependents that were already meant to be online start together with their provider.
    waiting = [
        each
        for group in dict.fromkeys(each.group for each in requested)
        for each in after.resources_of(group)
        if each.persistent_state and each.state is ResourceState.OFFLINE
    ]
    stopped = (each for each in (*requested, *waiting) if not _is_active(after, each))
    return [after.resources[each] for each in dict.fromkeys(each.instance_of or each.id for each in stopped)]


def _is_requested(old: Resource | None, new: Resource) -> bool:
    return new.persistent_state and (old is None or not old.persistent_state or old.online_ticket != new.online_ticket)


def _is_active(config: Config, resource: Resource) -> bool:
    running = resource.state is ResourceState.ONLINE or resource.state.pending
    return running and config.groups[resource.group].owned is not None


def adopts(resource: Resource) -> bool:
    """Return whether the resource takes over a running service instead of stopping it first."""
    return any(key.casefold() == ADOPT_RUNNING.casefold() and one in (1, "1") for key, one in resource.private.items())


def managed_on(config: Config, resource: Resource) -> set[NodeId | None]:
    """Return the nodes on which the cluster runs the resource, or is starting or stopping it."""
    everywhere = (resource, *resource_instances(config, resource))
    return {config.groups[each.group].owned for each in everywhere if _is_active(config, each)}


def probed_on(config: Config, resource: Resource) -> list[NodeId]:
    """Return the possible owners of the resource."""
    return [node for node in config.nodes if resource.possible_owners is None or node in resource.possible_owners]


def is_exclusive(config: Config, resource: Resource) -> bool:
    """Return whether the resource, or its primary role, may be active on one node only."""
    return not config.groups[resource.group].parallel or any(primary_resources_of(config, resource))


def is_limited(config: Config, resource: Resource) -> bool:
    """Return whether a service outside the cluster could be one too many, so that the resource must be probed."""
    limit = config.groups[resource.group].max_instances
    return is_exclusive(config, resource) or 0 < limit < len(probed_on(config, resource))


def is_restricted_on(config: Config, resource: Resource, node: NodeId) -> bool:
    """Return whether the node may own the resource, and must run it only as an owner. False for an instance."""
    may_own = resource.possible_owners is None or node in resource.possible_owners
    return may_own and resource.instance_of is None and is_limited(config, resource)


def probe_for(config: Config, resource: Resource, node: NodeId) -> ResourceProbe | None:
    """Build the probe request for a resource. Return None if it is incomplete."""
    info, group = find_type(config, resource.type), config.groups[resource.group]
    values = resource.effective_private
    if info is None or missing_values(info, values):
        return None
    return ResourceProbe(
        resource=resource.id,
        name=resource.name,
        group_name=group.name,
        type=info.name,
        values=complete_private(info, values),
        providers=providers_of(config, resource, node),
        copies=len(probed_on(config, resource)) if group.parallel and is_exclusive(config, resource) else 0,
    )


def conflicts(config: Config, resources: Iterable[Resource], answers: ProbeResults) -> Iterator[Conflict]:
    """Interpret the probe results. ``config`` is the configuration in which the resources would start."""
    for resource in resources:
        managed = managed_on(config, resource)
        answered = (node for node in probed_on(config, resource) if node in answers and node not in managed)
        found = {node: answers[node].get(resource.id) for node in answered}
        reported = [each for each in found.values() if each is not None and each.evidence in _WEAK]
        discriminates = len(reported) <= list(found.values()).count(None)
        doubtful = []
        for node, activity in found.items():
            if activity is None or activity.evidence is Evidence.SKIPPED:
                continue
            if activity.evidence in _WEAK and not discriminates:
                doubtful.append((config.node_name(node), activity))
            else:
                yield _conflict(config, resource, node, activity)
        # If the service is known to run somewhere, a check over the network is expected to succeed from every node, so
        # such results are not reported.
        located = managed or any(each is not None and each.evidence is Evidence.CERTAIN for each in found.values())
        if doubtful and not located:
            names = ", ".join(name for name, _ in doubtful)
            # A device that is busy on every node blocks the start, because no node could mount it, whatever is using
            # it.
            blocks = all(each is not None and each.evidence is Evidence.CLAIMED for each in found.values())
            verb = "is already" if blocks else "may already be"
            yield Conflict(
                resource=resource.name,
                node=names,
                summary=f"{resource.name!r} {verb} active on {names}",
                cause=doubtful[0][1].text,
                remedy="Make sure that it does not run outside the cluster.",
                blocks=blocks,
                group=resource.group if blocks else None,
            )


def with_alternatives(config: Config, found: Sequence[Conflict]) -> Iterator[Conflict]:
    """Yield the conflicts, adding the advice to start the group on the node where the service is active, unless that
    start would be refused as well.
    """
    for conflict in found:
        if conflict.blocks and conflict.group is not None:
            active = (each for each in found if each.group == conflict.group)
            if all(each.replaceable and each.node == conflict.node for each in active):
                start = f"{command('group', 'start', config.groups[conflict.group].name)} --on {conflict.node}"
                yield replace(conflict, remedy=f"{conflict.remedy[:-1]}, or start the group on that node: {start}")
                continue
        yield conflict


def _conflict(config: Config, resource: Resource, node: NodeId, activity: Activity) -> Conflict:
    name = config.node_name(node)
    conflict = partial(Conflict, resource=resource.name, node=name, cause=activity.text.rstrip("."))
    remedy = "Make sure that it does not run there."
    if activity.evidence is Evidence.UNKNOWN:
        summary = f"{resource.name!r} could not be probed on {name}"
        return conflict(summary=summary, remedy=remedy, blocks=False)
    if activity.evidence is Evidence.SIMILAR:
        summary = f"{resource.name!r} may already be active on {name}"
        return conflict(summary=summary, remedy="If that is the same service, stop it.", blocks=False)
    summary = f"{resource.name!r} is already active on {name}, outside the cluster"
    if activity.replaceable and node in _targets(config, resource):
        action = "takes it over" if adopts(resource) else "stops it first"
        remedy = f"The cluster {action} when the resource starts there."
        return conflict(summary=summary, remedy=remedy, blocks=False, group=resource.group, replaceable=True)
    remedy = f"Stop it on {name} and make sure that it does not start at boot."
    group = config.groups[resource.group]
    may_own = all(node in probed_on(config, each) for each in config.resources_of(group.id))
    adoptable = activity.replaceable and may_own and not managed_on(config, resource)
    replaceable = adoptable and not group.parallel
    return conflict(
        summary=summary, remedy=remedy, blocks=True, group=group.id, replaceable=replaceable, adoptable=adoptable
    )


def _targets(config: Config, resource: Resource) -> set[NodeId | None]:
    """Return the nodes on which the resource will start."""
    group = config.groups[resource.group]
    if group.parallel and not group.max_instances:
        return set(probed_on(config, resource))
    groups = config.instances_of(group.id) if group.parallel else [group]
    # The planner may still send a waiting group elsewhere, unless the command has named its node.
    certain = (each for each in groups if not each.waiting or requested_start_node(each) is not None)
    return {each.owned if each.move is None else each.move.to for each in certain}

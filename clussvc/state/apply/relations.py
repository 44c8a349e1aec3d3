"""Handlers for the relations of a resource: dependencies, possible owners and its group."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.resources import (
    AllOwnersSet,
    AlternativesSet,
    DependencyAdded,
    DependencyRemoved,
    PossibleOwnerAdded,
    PossibleOwnerRemoved,
    ResourcesMoved,
)
from clussvc.model.facts.groups.reasons import OwnerRuledOut
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import (
    Report,
    bad_argument,
    dependency_cycle,
    dependency_exists,
    dependency_not_found,
    dependency_not_online,
    dependency_other_group,
)
from clussvc.model.resources.dependency_expression import SETS_MAX
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.ownership import with_new_tenure, with_pending_move
from clussvc.state.constraints.paced_moves import move_in_the_way
from clussvc.state.instances import check_no_instance, resource_instances
from clussvc.state.refusals import (
    cannot_move_parallel_resource,
    different_owners,
    last_possible_owner,
    owner_exists,
    owner_not_listed,
)
from clussvc.state.resources.alternatives import permits_group
from clussvc.state.resources.dependency import connected, find_cycle, graph_of, is_blocked_by
from clussvc.state.resources.unprotected_disks import check_no_fence_awaited
from clussvc.state.result import (
    Accepted,
    Result,
    event_records,
    find_group,
    find_node,
    find_resource,
    with_groups,
    with_resources,
)
from clussvc.state.updates import (
    AddDependency,
    AddPossibleOwner,
    MoveResource,
    RemoveDependency,
    RemovePossibleOwner,
    SetAllOwners,
    SetAlternatives,
)


def add_dependency(config: Config, update: AddDependency) -> Result:
    """Add a dependency within one group. It must not create a cycle or leave a running resource without a provider."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    provider = find_resource(config, update.provider)
    if isinstance(provider, Report):
        return provider
    if provider.group != resource.group:
        return dependency_other_group(resource.name, provider.name, config.groups[provider.group].name)
    if provider.id in resource.depends_on:
        return dependency_exists(resource.name, provider.name)
    cycle = find_cycle(graph_of(config.resources_of(resource.group)), resource.id, provider.id)
    if cycle is not None:
        return dependency_cycle([config.resources[each].name for each in cycle])
    bad = check_no_instance(config, resource)
    if bad is not None:
        return bad
    instances = zip(resource_instances(config, resource), resource_instances(config, provider), strict=True)
    for upper, lower in ((resource, provider), *instances):
        runs = upper.state is ResourceState.ONLINE or upper.state.pending
        if runs and lower.state is not ResourceState.ONLINE:
            return dependency_not_online(upper.name)
    changed = replace(resource, depends_on=(*resource.depends_on, provider.id))
    message = DependencyAdded(resource=resource.name, provider=provider.name)
    return Accepted(
        config=with_resources(config, [changed]),
        records=event_records("resource.dependency_added", message, kind="resource", subject=resource.name),
    )


def remove_dependency(config: Config, update: RemoveDependency) -> Result:
    """Remove a dependency, also from the alternatives."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    provider = find_resource(config, update.provider)
    if isinstance(provider, Report):
        return provider
    if provider.id not in resource.depends_on:
        return dependency_not_found(resource.name, provider.name)
    bad = check_no_instance(config, resource)
    if bad is not None:
        return bad
    left = _normalized_alternatives(tuple(one for one in each if one != provider.id) for each in resource.alternatives)
    changed = replace(
        resource, depends_on=tuple(each for each in resource.depends_on if each != provider.id), alternatives=left
    )
    message = DependencyRemoved(resource=resource.name, provider=provider.name)
    return Accepted(
        config=with_resources(config, [changed]),
        records=event_records("resource.dependency_removed", message, kind="resource", subject=resource.name),
    )


def set_alternatives(config: Config, update: SetAlternatives) -> Result:
    """Set alternatives among existing providers. A running resource must remain satisfied."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if bad := check_no_instance(config, resource):
        return bad
    if len(update.sets) > SETS_MAX or not all(set(each) <= set(resource.depends_on) for each in update.sets):
        return bad_argument(
            "Alternatives of {resource} must be at most {limit} sets of its own dependencies.",
            resource=resource.name,
            limit=SETS_MAX,
        )
    changed = replace(resource, alternatives=_normalized_alternatives(update.sets))
    offline = [each for each in resource.depends_on if config.resources[each].state is not ResourceState.ONLINE]
    if resource.state is ResourceState.ONLINE and is_blocked_by(changed, offline):
        return dependency_not_online(resource.name)
    message = AlternativesSet(resource=resource.name)
    return Accepted(
        config=with_resources(config, [changed]),
        records=event_records("resource.alternatives", message, kind="resource", subject=resource.name),
    )


def _normalized_alternatives(sets: Iterable[tuple[ResourceId, ...]]) -> tuple[tuple[ResourceId, ...], ...]:
    found = tuple(dict.fromkeys(filter(None, sets)))
    return found if found[1:] else ()


def add_possible_owner(config: Config, update: AddPossibleOwner) -> Result:
    """Add a possible owner. A resource without a list can already run on every node."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    bad = check_no_instance(config, resource)
    if bad is not None:
        return bad
    if resource.possible_owners is None or node.id in resource.possible_owners:
        return owner_exists(resource.name, node.name)
    changed = replace(resource, possible_owners=tuple(sorted((*resource.possible_owners, node.id))))
    message = PossibleOwnerAdded(resource=resource.name, node=node.name)
    return Accepted(
        config=with_resources(config, [changed]),
        records=event_records("resource.owner_added", message, kind="resource", subject=resource.name, node=node.name),
    )


def set_all_owners(config: Config, update: SetAllOwners) -> Result:
    """Make every node a possible owner, by removing the list or by listing them all."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if bad := check_no_instance(config, resource):
        return bad
    owners = tuple(sorted(config.nodes)) if update.listed else None
    if owners == resource.possible_owners:
        return Accepted(config=config)
    message = AllOwnersSet(resource=resource.name, includes_future=not owners)
    return Accepted(
        config=with_resources(config, [replace(resource, possible_owners=owners)]),
        records=event_records("resource.owners", message, kind="resource", subject=resource.name),
    )


def remove_possible_owner(config: Config, update: RemovePossibleOwner) -> Result:
    """Remove a possible owner. If the resource is in use on that node, its group moves away."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    bad = check_no_instance(config, resource)
    if bad is not None:
        return bad
    possible = tuple(sorted(config.nodes)) if resource.possible_owners is None else resource.possible_owners
    if node.id not in possible:
        return owner_not_listed(resource.name, node.name)
    left = tuple(each for each in possible if each != node.id)
    if not left:
        return last_possible_owner(resource.name, node.name)
    changed = with_resources(config, [replace(resource, possible_owners=left)])
    for each in (resource, *resource_instances(config, resource)):
        group = config.groups[each.group]
        in_use = each.state is not ResourceState.OFFLINE or each.persistent_state
        replaced = permits_group(changed, changed.resources[resource.id], node.id)
        if group.owned == node.id and group.move is None and in_use and not replaced:
            because = OwnerRuledOut(resource=each.name, node=node.name)
            moving = with_pending_move(group, None, MoveCause.OWNERS_CHANGED, because)
            changed = with_groups(changed, [moving])
    message = PossibleOwnerRemoved(resource=resource.name, node=node.name)
    return Accepted(
        config=changed,
        records=event_records(
            "resource.owner_removed", message, kind="resource", subject=resource.name, node=node.name
        ),
    )


def move_resource(config: Config, update: MoveResource) -> Result:
    """Move a resource, and everything connected to it by dependencies, into another group with the same owner.

    Neither group may be moving. Its owner may already have reported that nothing of it runs, and a resource added then
    would be left running.
    """
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    target = find_group(config, update.group)
    if isinstance(target, Report):
        return target
    source = config.groups[resource.group]
    if source.id == target.id:
        return Accepted(config=config)
    bad = check_no_fence_awaited(config, source) or _check_same_owner(config, resource, source, target)
    if bad is not None:
        return bad
    moved = connected(graph_of(config.resources_of(source.id)), resource.id)
    changed = with_resources(config, [replace(config.resources[each], group=target.id) for each in moved])
    if source.failover is not None and source.failover.resource in moved:
        changed = with_groups(changed, [replace(source, failover=None)])
    changed = with_new_tenure(with_new_tenure(changed, source.id), target.id)
    names = tuple(config.resources[key].name for key in moved)
    message = ResourcesMoved(resources=names, source=source.name, target=target.name)
    return Accepted(
        config=changed,
        records=event_records("resource.moved", message, kind="resource", subject=resource.name),
    )


def _check_same_owner(config: Config, resource: Resource, source: Group, target: Group) -> Report | None:
    for group in (source, target):
        if group.parallel or group.instance_of is not None or config.instances_of(group.id):
            return cannot_move_parallel_resource(resource.name, group.name)
    for group in (source, target):
        if group.owned is not None and group.move is not None:
            return move_in_the_way(config, group)
    if source.owned != target.owned:
        return different_owners(
            resource.name,
            source.name,
            config.node_name(source.owned),
            target.name,
            config.node_name(target.owned),
            to=config.node_name(target.owned) if target.owned is not None else "",
        )
    return None

"""Forecast of the resources that run under a configuration once its owners have carried it out.

The planner decides only where groups are. This module adds what their owners do: a resource runs if it is wanted
online and its providers run, and a group leaves a node whose replica it needs and that has stopped.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target
from clussvc.groups.replica_users import is_reader, replicas_used_by
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.instances import primary_resource_of
from clussvc.state.resources.dependency import blocked_by


@dataclass(slots=True, kw_only=True)
class Forecast:
    """Where each group would be, and which resources would run."""

    owners: dict[GroupId, NodeId] = field(default_factory=dict)
    running: set[ResourceId] = field(default_factory=set)
    deprived: dict[GroupId, str] = field(default_factory=dict)
    """The groups with a resource that cannot run without another group, each with the name of that group."""


def is_running(resource: Resource) -> bool:
    """Return whether the resource is online or starting, as its owner last reported."""
    return resource.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)


def forecast(config: Config, present: Mapping[ResourceId, Resource]) -> Forecast:
    """Return the forecast. A failed resource stays failed unless ``config`` retries it, compared with ``present``."""
    found = Forecast(owners={each.id: each.owned for each in config.groups.values() if each.owned is not None})
    for group in (each for each in found.owners if not config.groups[each].waiting):
        members = list(config.resources_of(group))
        idle = {each.id for each in members if not each.persistent_state or _stays_failed(each, present)}
        found.running |= {each.id for each in members} - idle - (blocked_by(idle, members) if idle else set())
    wanted = (each for each in config.resources.values() if each.id in found.running)
    # Readers come last, because they also need the primary.
    for resource in sorted(wanted, key=lambda each: is_reader(config, each)):
        _follow_replicas(config, found, resource)
    return found


def _stays_failed(resource: Resource, present: Mapping[ResourceId, Resource]) -> bool:
    retried = resource.online_ticket != present.get(resource.id, resource).online_ticket
    return resource.state is ResourceState.FAILED and not retried


def _follow_replicas(config: Config, found: Forecast, user: Resource) -> None:
    """Move the resource's group to a node with a running replica, or stop the resource if there is none."""
    replicas = replicas_used_by(config, user)
    if not replicas:
        return
    group, members = config.groups[user.group], list(config.resources_of(user.group))
    nodes = {found.owners[each.group] for each in replicas if each.id in found.running}
    needed = config.groups[replicas[0].group].instance_of
    primary = primary_resource_of(config, replicas[0]) if is_reader(config, user) else None
    if nodes and primary is not None and primary.id not in found.running:
        nodes, needed = set(), primary.group
    if found.owners[group.id] in nodes:
        return
    others = frozenset(config.nodes.keys() - nodes)
    cause = MoveCause.RESOURCE_FAILURE
    target = choose_target(config, group, cause, resources=members, hosting=Hosting.of(config), exclude=others).node
    if target is not None:
        found.owners[group.id] = target
        return
    assert needed is not None
    found.running -= {user.id, *blocked_by({user.id}, members)}
    found.deprived[group.id] = config.groups[needed].name

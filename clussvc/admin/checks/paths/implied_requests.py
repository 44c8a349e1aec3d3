"""Extends requests along the implied dependencies, which ``apply`` does not know."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.state.paths.implied import implied_dependencies, members_with_implied, path_order
from clussvc.state.resources.dependency import blocked_by, connected, disabled_resources, graph_of, providers_closure
from clussvc.state.result import with_resources
from clussvc.state.updates import Batch, MoveResource, OfflineResource, OnlineResource, Update


def with_implied_starts(config: Config, resource: Resource, online: Update) -> Update:
    """Return the update ``online`` together with the starts of the disks that the resource waits for."""
    needed = providers_closure(graph_of(members_with_implied(config, resource.group)), [resource.id])
    disks = [implied.disk for key in needed for implied in implied_dependencies(config, config.resources[key])]
    return _together(online, [OnlineResource(resource=disk) for disk in dict.fromkeys(disks)])


def with_implied_stops(config: Config, resource: Resource) -> Update:
    """Return the update that stops a resource and everything that has to stop before it."""
    members = members_with_implied(config, resource.group)
    stopping = {resource.id} | blocked_by({resource.id}, members)
    stops = []
    for member in members:
        disks = [implied.disk for implied in implied_dependencies(config, member)]
        # Stopping a disk that is already offline must not stop what runs without it.
        if any(disk in stopping and config.resources[disk].persistent_state for disk in disks):
            stops.append(OfflineResource(resource=member.id))
    return _together(OfflineResource(resource=resource.id), stops)


def with_implied_disabling(config: Config, resource: Resource, disable: Update) -> Update:
    """Return the update ``disable`` together with the stops of the resources that have a path on that disk."""
    after = with_resources(config, [replace(resource, enabled=False, persistent_state=False)])
    return keeping_blocked_offline(after, resource.group, disable)


def keeping_blocked_offline(config: Config, group: GroupId, update: Update) -> Update:
    """Return the update together with the stops of the resources that have a path on a disabled disk."""
    members = list(config.resources_of(group))
    if all(member.enabled for member in members):
        return update
    blocked = disabled_resources(members_with_implied(config, group)) - disabled_resources(members)
    return _together(update, [OfflineResource(resource=key) for key in sorted(blocked)])


def with_implied_moves(config: Config, resource: Resource, target: GroupId) -> Update:
    """Return the update that moves a resource and everything that is connected to it by dependencies of either kind."""
    configured = graph_of(config.resources_of(resource.group))
    graph = dict(configured)
    for key, dependencies in path_order(config, resource.group).by_resource.items():
        graph[key] += tuple(implied.disk for implied in dependencies)
    moved: set[ResourceId] = set()
    moves = []
    for key in connected(graph, resource.id):
        if key not in moved:
            moved.update(connected(configured, key))
            moves.append(MoveResource(resource=key, group=target))
    return _together(moves[0], moves[1:])


def _together(update: Update, others: Sequence[Update]) -> Update:
    if not others:
        return update
    first = update.updates if isinstance(update, Batch) else (update,)
    return Batch(updates=(*first, *others), whole=True)

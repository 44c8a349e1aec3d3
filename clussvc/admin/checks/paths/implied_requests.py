"""Extends the start or stop of one resource along its implied dependencies, which ``apply`` does not know."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.state.paths.implied import implied_dependencies, members_with_implied
from clussvc.state.resources.dependency import blocked_by, graph_of, providers_closure
from clussvc.state.updates import Batch, OfflineResource, OnlineResource, Update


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


def _together(update: Update, others: Sequence[Update]) -> Update:
    if not others:
        return update
    first = update.updates if isinstance(update, Batch) else (update,)
    return Batch(updates=(*first, *others), whole=True)

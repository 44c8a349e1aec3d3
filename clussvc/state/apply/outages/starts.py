"""Decides whether a group may have completed a start that its owner has not reported."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.resources.details import RestartDue, StaysFailed
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.apply.outages.recording import is_up, wanted_resources


def is_starting(config: Config, group: Group) -> bool:
    """Return whether the owner is starting the group, or will do so by itself."""
    if group.released or group.waiting or group.halted:
        return False
    wanted = wanted_resources(config, group.id)
    has_given_up = any(StaysFailed.occurs_in(resource.detail) for resource in wanted)
    return not has_given_up and not all(map(is_up, wanted))


def is_stopping(config: Config, group: Group) -> bool:
    """Return whether the owner is stopping a wanted resource of the group."""
    return any(resource.state is ResourceState.OFFLINE_PENDING for resource in wanted_resources(config, group.id))


def is_called_off(before: Config, after: Config, group: Group) -> bool:
    """Return whether a resource that had yet to come online is now stopping, stopped or no longer wanted."""
    wanted = wanted_resources(before, group.id)
    is_delayed = awaits_restart(wanted)
    for old in wanted:
        if old.state is ResourceState.ONLINE:
            continue
        new = after.resources.get(old.id)
        state = new.state if new is not None and new.persistent_state and new.group == old.group else None
        if state is ResourceState.OFFLINE_PENDING and old.state is not state:
            return True
        has_stopped = state is ResourceState.OFFLINE and old.state is ResourceState.ONLINE_PENDING
        if (state is None or has_stopped) and not is_delayed:
            return True
    return False


def awaits_restart(resources: list[Resource]) -> bool:
    """A restart delay can be long, and usually ends without a start if the group is stopped."""
    return any(RestartDue.occurs_in(resource.detail) for resource in resources)

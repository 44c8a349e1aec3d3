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


def may_have_run_before_leaving(before: Config, group: Group, *, knew_of_move: bool) -> bool:
    """Return whether a starting group has left its owner, which had not reported the stop for that move."""
    wanted = wanted_resources(before, group.id)
    is_stopping = any(resource.state is ResourceState.OFFLINE_PENDING for resource in wanted)
    return not _awaits_restart(wanted) and not (is_stopping and knew_of_move)


def is_called_off(before: Config, after: Config, group: Group) -> bool:
    """Return whether a resource that had yet to come online is now stopping, stopped or no longer wanted."""
    wanted = wanted_resources(before, group.id)
    awaits_restart = _awaits_restart(wanted)
    for old in wanted:
        if old.state is ResourceState.ONLINE:
            continue
        new = after.resources.get(old.id)
        state = new.state if new is not None and new.persistent_state and new.group == old.group else None
        if state is ResourceState.OFFLINE_PENDING and old.state is not state:
            return True
        has_stopped = state is ResourceState.OFFLINE and old.state is ResourceState.ONLINE_PENDING
        if (state is None or has_stopped) and not awaits_restart:
            return True
    return False


def _awaits_restart(resources: list[Resource]) -> bool:
    """A restart delay can be long, and usually ends without a start if the group is stopped."""
    return any(RestartDue.occurs_in(resource.detail) for resource in resources)

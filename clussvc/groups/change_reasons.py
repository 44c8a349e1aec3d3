"""State change reasons (``resource.reason``), for resource types and scripts that act on why they start or stop."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, StateChangeReason
from clussvc.state.constraints.availability import Availability, availability, may_be_running, unmet_requirement
from clussvc.state.constraints.dependencies import firm_providers, instances_or_self

REASON_BY_CAUSE: Final[Mapping[MoveCause, StateChangeReason]] = {
    MoveCause.ADMIN: StateChangeReason.MOVE,
    MoveCause.RESOURCE_FAILURE: StateChangeReason.FAILOVER,
    MoveCause.NETWORK_FAILURE: StateChangeReason.FAILOVER,
    MoveCause.NODE_DOWN: StateChangeReason.FAILOVER,
    MoveCause.NODE_STOPPING: StateChangeReason.SHUTDOWN,
    MoveCause.FAILBACK: StateChangeReason.MOVE,
    MoveCause.FIRST_PLACEMENT: StateChangeReason.UNKNOWN,
    MoveCause.OWNERS_CHANGED: StateChangeReason.MOVE,
    MoveCause.DEPENDENCY: StateChangeReason.DEPENDENCY,
    MoveCause.DISPLACED: StateChangeReason.MOVE,
}


def start_reason(group: Group) -> StateChangeReason:
    """Return why a group's resources start on the node that it was just assigned to."""
    if group.released_cause is MoveCause.DEPENDENCY:
        return StateChangeReason.FAILOVER
    reason = REASON_BY_CAUSE[group.released_cause]
    # The previous owner was shut down, but for this node it is an ordinary planned move.
    return StateChangeReason.MOVE if reason is StateChangeReason.SHUTDOWN else reason


def move_reason(config: Config, group: Group) -> StateChangeReason | None:
    """Return why a group leaves its node, or None if it stays. Following a provider's planned stop is planned too."""
    if group.move is None:
        return None
    if group.move.cause is not MoveCause.DEPENDENCY or group.owner is None:
        return REASON_BY_CAUSE[group.move.cause]
    below = (member for provider in firm_providers(config, group) for member in instances_or_self(config, provider))
    follows = any(_stops_as_planned(config, provider) for provider in below)
    if follows or unmet_requirement(config, group, Availability.ONLINE) is None:
        return StateChangeReason.MOVE
    return StateChangeReason.DEPENDENCY


def _stops_as_planned(config: Config, group: Group) -> bool:
    if group.released:
        return False
    if (reason := move_reason(config, group)) is not None:
        return reason.is_planned
    if group.instance_of is not None and not may_be_running(config, group):
        return False  # Another instance has served since this one was stopped.
    return availability(config, group) in (Availability.OFFLINE, Availability.MOVING)


def stop_reason(group: Group, resource: Resource, local: LocalResource, *, restarts: bool = False) -> StateChangeReason:
    """Return why a resource is no longer wanted online on this node. ``restarts``: a provider was told to restart."""
    if group.move is not None:
        return REASON_BY_CAUSE[group.move.cause]
    if group.halted or local.escalated:
        return StateChangeReason.FAILOVER
    if local.stays_failed:
        return StateChangeReason.UNKNOWN
    # A group that waits while it still runs was started again before its requested stop had finished.
    requested = group.waiting or restarts or resource.restarting or not resource.persistent_state
    return StateChangeReason.ADMINISTRATOR if requested else StateChangeReason.DEPENDENCY

"""Why a resource is told to change, for types and scripts that act differently then (``resource.reason``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Group, Resource
from clussvc.model.states import MoveCause, StateChangeReason
from clussvc.resources.machine import LocalResource

LEAVING: Final[Mapping[MoveCause, StateChangeReason]] = {
    MoveCause.ADMIN: StateChangeReason.MOVE,
    MoveCause.RESOURCE_FAILURE: StateChangeReason.FAILOVER,
    MoveCause.NETWORK_FAILURE: StateChangeReason.FAILOVER,
    MoveCause.NODE_DOWN: StateChangeReason.FAILOVER,
    MoveCause.NODE_STOPPING: StateChangeReason.SHUTDOWN,
    MoveCause.FAILBACK: StateChangeReason.MOVE,
    MoveCause.FIRST_PLACEMENT: StateChangeReason.UNKNOWN,
    MoveCause.OWNERS_CHANGED: StateChangeReason.MOVE,
}


def why_it_came(group: Group) -> StateChangeReason:
    """Why the resources of a group start on the node to which it has just been assigned."""
    reason = LEAVING[group.released_cause]
    # Where it comes from a node was shut down, and here it is a planned move as any other.
    return StateChangeReason.MOVE if reason is StateChangeReason.SHUTDOWN else reason


def why_it_stops(group: Group, resource: Resource, local: LocalResource) -> StateChangeReason:
    """Why a resource is not wanted online on this node any more."""
    if group.move is not None:
        return LEAVING[group.move.cause]
    if group.halted or local.escalated:
        return StateChangeReason.FAILOVER
    if local.stays_failed:
        return StateChangeReason.UNKNOWN
    return StateChangeReason.DEPENDENCY if resource.persistent_state else StateChangeReason.ADMINISTRATOR

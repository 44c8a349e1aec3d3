"""The state of a group, derived from the states of its resources.

MSCS: failed if one resource failed; else pending if one is pending; else online or offline if all are (an empty group
is offline); else partially online. A disabled resource that is offline does not count.
"""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.objects.resources import Resource
from clussvc.model.states import GroupState, ResourceState


def group_state(resources: Iterable[Resource]) -> GroupState:
    """Return the state of a group with these resources, as administrators see it."""
    states = {
        resource.state for resource in resources if resource.enabled or resource.state is not ResourceState.OFFLINE
    }
    if ResourceState.FAILED in states:
        return GroupState.FAILED
    if any(state.pending for state in states):
        return GroupState.PENDING
    if states <= {ResourceState.OFFLINE}:
        return GroupState.OFFLINE
    if states == {ResourceState.ONLINE}:
        return GroupState.ONLINE
    if ResourceState.ONLINE in states:
        return GroupState.PARTIAL_ONLINE
    return GroupState.UNKNOWN

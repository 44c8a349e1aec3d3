"""The state of a group is derived from the states of its resources."""

from __future__ import annotations

import pytest

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import GroupState, ResourceState
from clussvc.state.resources.group_state import group_state

ON, OFF, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ([], GroupState.OFFLINE),
        ([OFF, OFF], GroupState.OFFLINE),
        ([ON, ON], GroupState.ONLINE),
        ([ON, OFF], GroupState.PARTIAL_ONLINE),
        ([ON, ResourceState.ONLINE_PENDING], GroupState.PENDING),
        ([OFF, ResourceState.OFFLINE_PENDING], GroupState.PENDING),
        ([ResourceState.ONLINE_PENDING, FAILED], GroupState.FAILED),
        ([ON, FAILED], GroupState.FAILED),
        ([OFF, ResourceState.UNKNOWN], GroupState.UNKNOWN),
    ],
)
def test_group_state(states: list[ResourceState], expected: GroupState) -> None:
    """The precedence is failed, pending, all online or all offline, partially online."""
    resources = [
        Resource(id=ResourceId(f"r{at}"), name=f"r{at}", type="Generic Script", group=GroupId("g"), state=state)
        for at, state in enumerate(states)
    ]
    assert expected is group_state(resources)

"""The states that a node shows where the Raft log may be outdated."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.observed import node_state, observed
from clussvc.model.states import NodeState, ResourceState
from clussvc.model.view import PeerView
from tests.unit.diagnostics.samples import MEMBER, healthy
from tests.unit.groups.samples import APP, N1, N2, N3


@pytest.mark.parametrize(("silences", "state"), [(1, ResourceState.ONLINE), (3, ResourceState.UNKNOWN)])
def test_a_coordinator_does_not_know_the_states_of_a_node_that_only_others_have_long_heard(silences, state):
    config = healthy()
    owner = PeerView(silent_ms=silences * config.timing.down_after_ms(), lease_ms=0)
    view = replace(MEMBER, peers={N2: owner}, heard=frozenset({N1, N3}), running=frozenset({N1, N2, N3}))

    assert state is observed(config, view).resources[APP].state


def test_a_member_without_a_coordinator_knows_only_its_own_states():
    shown = observed(healthy(), replace(MEMBER, coordinator=None, leaderless=True))

    assert [ResourceState.ONLINE, ResourceState.UNKNOWN] == [resource.state for resource in shown.resources.values()]


@pytest.mark.parametrize(("running", "state"), [({N1}, NodeState.UNKNOWN), ({N1, N2, N3}, NodeState.UP)])
def test_a_member_that_was_never_heard_is_up_only_if_another_node_hears_it(running, state):
    view = replace(MEMBER, peers={N2: PeerView(silent_ms=None, lease_ms=0)}, running=frozenset(running))

    assert state is node_state(healthy().nodes[N2], view)

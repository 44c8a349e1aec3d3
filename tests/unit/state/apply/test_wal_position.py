"""The position and timelines that the Raft log records about a replicated database."""

# ruff: noqa: F811 -- a fixture is imported

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.resources.replicas import WalHistory, WalPosition
from clussvc.model.states import ResourceState
from clussvc.state.result import with_groups, with_resources
from clussvc.state.updates import ForcePrimary, ReportReplicaStatus
from clussvc.system.codec import decode_config, encode_config
from tests.unit.state.apply.test_sync_set import code, released, sync_set_update, world  # noqa: F401
from tests.unit.state.world import APP, N1, N2, N3, SQL

AT = WalPosition(system="77", timeline=3, offset=5_000)


def report(position=AT, term=1):
    return ReportReplicaStatus(resource=APP, node=N1, standings=(), position=position, term=term)


@pytest.fixture
def recorded(world):
    return world.do(report())


def put(world, state, *, wanted):
    config = with_resources(world.config, [replace(world.resource(APP), state=state, persistent_state=wanted)])
    world.config = with_groups(config, [replace(config.groups[SQL], persistent_state=wanted)])


def test_the_position_only_advances_within_the_current_term(recorded):
    recorded.do(report(replace(AT, offset=4_000)), report(replace(AT, offset=9_000), term=0))
    assert WalHistory(position=AT, allotted=3, started=3) == recorded.resource(APP).history

    recorded.do(sync_set_update(term=1, nodes=(N1, N2), timeline=4))
    assert WalHistory(position=AT, allotted=4, started=3) == recorded.resource(APP).history
    assert recorded.config == decode_config(encode_config(recorded.config))


@pytest.mark.parametrize(
    ("node", "state", "wanted"),
    [(N1, ResourceState.FAILED, True), (N1, ResourceState.ONLINE_PENDING, True), (N3, ResourceState.OFFLINE, False)],
)
def test_forcing_drops_the_position_permanently(recorded, node, state, wanted):
    put(recorded, state, wanted=wanted)

    recorded.do(ForcePrimary(resource=APP, node=node), report(replace(AT, offset=9_000)))

    assert WalHistory(allotted=3, started=3, forced=True) == recorded.resource(APP).history
    move = recorded.config.groups[SQL].move
    assert node == (move.to if move else N1)


@pytest.mark.parametrize(("node", "state"), [(N1, ResourceState.ONLINE), (N3, ResourceState.ONLINE_PENDING)])
def test_a_primary_is_not_replaced_by_force(recorded, node, state):
    put(recorded, state, wanted=True)
    assert "bad-argument" == code(recorded, ForcePrimary(resource=APP, node=node))


def test_forcing_an_in_sync_node_of_a_released_group_keeps_the_check(recorded):
    released(recorded).do(ForcePrimary(resource=APP, node=N2))
    assert AT == recorded.resource(APP).history.position

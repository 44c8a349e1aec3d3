"""A resource that has never run does not cause its group to fail over."""

from __future__ import annotations

import pytest

from clussvc.model.ids import NodeId
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.updates import MoveGroup, OnlineResource
from tests.simulation.test_invariants import sql
from tests.simulation.world import World, new_resource

pytestmark = pytest.mark.suite("unit")


def test_unproven_resource_causes_no_failover_until_it_has_run() -> None:
    world = World(nodes=3, seed=1)
    world.start()
    world.settle()
    world.run_until(lambda: len(world.config.voters) == 3)
    group = sql(world)
    created = new_resource("sql", "new", group)
    new = created.resource
    world.behaviour.fails[new] = set(world.config.nodes)
    assert world.do(created) is None
    assert world.do(OnlineResource(resource=new)) is None
    world.run_for(20_000)
    assert (world.config.groups[group].owned, world.config.groups[group].failovers) == (1, ())

    assert world.do(MoveGroup(group=group, to=NodeId(2), cause=MoveCause.ADMIN, because="asked")) is None
    world.run_for(20_000)
    assert (world.config.groups[group].owned, world.config.groups[group].failovers) == (2, ())
    assert world.config.resources[world.resource("sql app")].state is ResourceState.ONLINE

    world.behaviour.fails[new] = set()
    world.run_until(lambda: not world.config.resources[new].unproven, limit_ms=120_000)
    world.behaviour.fails[new] = {NodeId(2)}
    world.fail_resource("sql new")
    world.run_until(lambda: world.online_on(group) in {"n1", "n3"})

"""Requested restarts, and the stop and start of the whole cluster."""

from __future__ import annotations

import pytest

from clussvc.model.states import ResourceState
from clussvc.state.updates import Batch, OfflineGroup, RestartResources, SetClusterProperties, StopNode
from tests.simulation.test_invariants import sql
from tests.simulation.world import World


@pytest.mark.parametrize("crash_after_ms", [0, 5, 20, 60, 150])
def test_a_restart_survives_the_crash_of_the_owner(crash_after_ms):
    with World(nodes=3, seed=1, log="raft") as world:
        world.form()
        group = sql(world)
        assert world.do(RestartResources(group=group), on="n2") is None
        world.run_for(crash_after_ms)
        world.crash("n1")

        world.run_until(lambda: world.online_on(group) in {"n2", "n3"} and len(world.recorded_online(group)) == 3)

        assert not any(each.restarting for each in world.config.resources.values())


def test_a_group_that_is_taken_offline_during_a_restart_stays_offline():
    with World(nodes=3, seed=1, log="raft") as world:
        world.form()
        group = sql(world)
        assert world.do(Batch(updates=(RestartResources(group=group), OfflineGroup(group=group)))) is None
        world.run_for(5_000)

        assert not world.running_on(group)
        assert {(each.state, each.restarting) for each in world.config.resources.values()} == {
            (ResourceState.OFFLINE, False)
        }
        assert world.do(RestartResources(group=group)).code == "not-running"


@pytest.mark.parametrize(
    ("log", "dynamic_votes"), [("raft", 0), ("raft", 1), ("witness", 0), ("disk-leases", 0), ("disk-reservations", 0)]
)
def test_a_majority_starts_the_cluster_after_all_nodes_have_stopped(log, dynamic_votes):
    with World(nodes=5, seed=2, log=log) as world:
        world.form()
        if dynamic_votes:
            assert world.do(SetClusterProperties(common={"DynamicVotes": 1})) is None
        group = sql(world, on="n3")
        epoch = world.config.groups[group].epoch

        assert world.do(Batch(updates=tuple(StopNode(node=each) for each in world.config.nodes), whole=True)) is None
        world.run_until(lambda: not any(each.alive for each in world.nodes.values()), limit_ms=15_000)

        assert (world.config.groups[group].epoch, world.config.groups[group].released) == (epoch, True)
        world.start("n1", "n4", "n5")
        world.run_until(lambda: world.online_on(group) is not None)

"""Every tie-breaker prefers the preferred site, and otherwise the side that runs the services."""

from __future__ import annotations

import pytest

from clussvc.model.ids import GroupId
from clussvc.model.states import MoveCause
from clussvc.state.updates import MoveGroup, SetClusterProperties, SetGroupProperties, SetNodeProperties
from tests.simulation.faults.tie_fencing import choose_fencing
from tests.simulation.ties.test_witness import group_on, leader_and_others, voting
from tests.simulation.world import World


def formed(tie_breaker: str, *, nodes: int = 2, seed: int = 1) -> World:
    world = World(nodes=nodes, seed=seed, log="disk-leases" if tie_breaker == "disk" else "raft")
    world.form()
    if tie_breaker == "witness":
        world.choose_witness()
    elif tie_breaker == "fencing":
        choose_fencing(world, delay_s=1)
    elif tie_breaker == "dynamic":
        assert world.do(SetClusterProperties(common={"DynamicVotes": 1})) is None
    return world


def assert_undisturbed_by_a_split(world: World, group: GroupId, side: set[str]) -> None:
    world.run_for(2_000 + world.random.randrange(100))
    before = world.config.groups[group]
    world.partition(side, {each.name for each in world.nodes.values()} - side)
    world.run_for(4_000)

    assert world.members() == side
    assert world.online_on(group) in side
    assert world.config.groups[group].epoch == before.epoch


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("tie_breaker", ["witness", "dynamic", "disk"])
def test_the_node_that_runs_the_services_wins_against_the_coordinator(tie_breaker: str, seed: int) -> None:
    with formed(tie_breaker, seed=seed) as world:
        _, (other,) = leader_and_others(world)
        assert_undisturbed_by_a_split(world, group_on(world, "sql", other), {other})


@pytest.mark.parametrize("tie_breaker", ["witness", "dynamic", "disk"])
def test_the_preferred_site_wins_against_more_services(tie_breaker: str) -> None:
    with formed(tie_breaker, nodes=4) as world:
        leader, others = leader_and_others(world)
        south = set(others[1:])
        for machine in world.nodes.values():
            site = "South" if machine.name in south else "North"
            assert world.do(SetNodeProperties(node=machine.id, common={"Site": site})) is None
        kept = group_on(world, "kept", others[-1])
        group_on(world, "first", leader)
        group_on(world, "second", leader)
        assert world.do(SetClusterProperties(common={"PreferredSite": "South"})) is None
        assert_undisturbed_by_a_split(world, kept, south)


@pytest.mark.parametrize("tie_breaker", ["witness", "fencing"])
def test_a_node_whose_cable_is_pulled_does_not_win_for_its_services(tie_breaker: str) -> None:
    with formed(tie_breaker) as world:
        leader, (other,) = leader_and_others(world)
        group = group_on(world, "sql", leader)
        world.run_for(1_000)
        world.pull_cable(0, leader)
        world.run_until(lambda: len(world.config.voters) == 1, limit_ms=5_000 if tie_breaker == "witness" else 15_000)

        assert voting(world) == {other}
        world.run_until(lambda: world.online_on(group) == other, limit_ms=2_000)


def test_priority_counts_more_than_the_number_of_groups() -> None:
    with formed("witness") as world:
        leader, (other,) = leader_and_others(world)
        important = group_on(world, "sql", other)
        assert world.do(SetGroupProperties(group=important, common={"Priority": 3_000})) is None
        for name in ("first", "second"):
            assert world.do(SetGroupProperties(group=group_on(world, name, leader), common={"Priority": 1_000})) is None
        assert_undisturbed_by_a_split(world, important, {other})


def test_the_dynamic_vote_follows_a_move() -> None:
    with formed("dynamic") as world:
        group = group_on(world, "sql", "n2")
        world.run_until(lambda: voting(world) == {"n2"}, limit_ms=3_000)
        move = MoveGroup(group=group, to=world.node("n1").id, cause=MoveCause.ADMIN, because="a test")
        assert world.do(move) is None
        world.run_until(lambda: voting(world) == {"n1"} and world.online_on(group) == "n1", limit_ms=3_000)
        version = world.config.voters_version
        world.run_for(5_000)
        assert world.config.voters_version == version


@pytest.mark.parametrize("seed", [1, 2, 3, 4])
def test_waiting_for_the_preferred_node_does_not_delay_its_failover(seed: int) -> None:
    """The owner is also the coordinator, so the survivor needs the decision before it can win an election."""
    with formed("witness", seed=seed) as world:
        leader, (other,) = leader_and_others(world)
        group = group_on(world, "sql", leader)
        world.run_for(1_000 + world.random.randrange(100))
        world.crash(leader)
        limit_ms = world.timing.down_after_ms() + world.timing.heartbeat_interval_ms // 2
        world.run_until(lambda: world.config.groups[group].owned == world.node(other).id, limit_ms=limit_ms)

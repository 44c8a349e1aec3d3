"""Group dependencies and limits in whole simulated clusters. Both invariant checkers run throughout."""

import pytest

from clussvc.state.updates import Batch, OnlineGroup, RemovePossibleOwner, SetGroupProperties, StopNode
from tests.simulation.groups.constraints import ConstraintChecker, create_group
from tests.simulation.run import CONSTRAINTS, draw_scenario, run_scenario
from tests.simulation.test_suspension import cut_off_n1, heal, starts
from tests.simulation.world import World


@pytest.fixture
def world():
    """``app`` on n2 depends on ``db`` on n1."""
    with World(nodes=3) as world:
        world.form()
        ConstraintChecker(world)
        create_group(world, "db", {}, on="n1")
        create_group(world, "app", {"FirmDependencies": "db"}, on="n2")
        world.run_until(lambda: world.config.groups["g-app"].owned is not None)
        assert world.do(OnlineGroup(group="g-app")) is None
        world.run_until(lambda: world.online_on("g-app") == "n2")
        world.run_for(1_000)
        yield world


@pytest.mark.parametrize("seed", [1, 2])
def test_random_constraints_hold_under_faults(seed):
    result = run_scenario(draw_scenario(seed, nodes=3, log=CONSTRAINTS))

    assert (result.rule, result.what) == ("", "")
    assert result.counts["constrained starts"] > 0


def test_stall_of_the_whole_network_restarts_neither_group(world):
    before = starts(world)

    world.partition({"n1"}, {"n2"}, {"n3"})
    world.run_for(2_000)

    assert heal(world, "g-app") == "n2"
    assert (starts(world), world.behaviour.data.resumes) == (before, 2)


def test_dependent_keeps_running_during_the_failover_delay_of_its_provider(world):
    assert world.do(SetGroupProperties(group="g-db", common={"FailoverDelay": 20})) is None
    before = starts(world)

    cut_off_n1(world, 5_000)

    assert world.online_on("g-app") == "n2"
    assert heal(world, "g-db") == "n1"
    assert starts(world) == before


def test_dependent_stops_when_the_delay_ends_and_no_node_can_take_its_provider(world):
    assert world.do(SetGroupProperties(group="g-db", common={"FailoverDelay": 3})) is None
    for node in (2, 3):
        assert world.do(RemovePossibleOwner(resource="db-r0", node=node)) is None

    cut_off_n1(world, 6_000)

    assert world.running_on("g-app") == set()
    assert heal(world, "g-app") == "n2"


def test_dependent_restarts_with_a_provider_that_could_not_be_suspended(world):
    assert world.do(SetGroupProperties(group="g-db", common={"FailoverDelay": 20, "SuspendTimeout": 0})) is None
    before = starts(world)

    cut_off_n1(world)

    assert heal(world, "g-app") == "n2"
    assert starts(world) == before + 2


def test_dependent_restarts_after_a_failure_of_its_provider(world):
    before = starts(world)

    world.fail_resource(world.config.resources["db-r0"].name)
    world.run_for(5_000)

    assert (world.online_on("g-db"), world.online_on("g-app")) == ("n1", "n2")
    assert starts(world) == before + 2
    assert world.config.groups["g-app"].failovers == ()


def test_whole_cluster_stops_and_starts_in_order(world):
    assert world.do(Batch(updates=tuple(StopNode(node=each) for each in world.config.nodes))) is None
    world.run_until(lambda: not any(each.alive for each in world.nodes.values()), limit_ms=10_000)

    world.start("n1", "n2", "n3")

    world.run_until(lambda: world.online_on("g-app") is not None)
    assert world.online_on("g-db") is not None

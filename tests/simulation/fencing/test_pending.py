"""Patient fencing by the coordinator, fences that are pending for a node that is down, and unfencing."""

from __future__ import annotations

import pytest

from clussvc.diagnostics.rules.fencing_problems import fencing_problems
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.ids import GroupId, NodeId
from clussvc.state.updates import ConfirmNodeDown, DeleteFenceDevice, NodeFenced
from tests.simulation.test_invariants import add_fence_devices, sql
from tests.simulation.world import FenceAgent, World

N1 = NodeId(1)
BROKEN = FenceAgent(works=False, takes_ms=3_000)


def cluster(*agents: FenceAgent, required: bool = False) -> tuple[World, GroupId]:
    """Return three nodes, and a group on n1. The devices of n1 are named d0, d1 and so on."""
    world = World(nodes=3, seed=1)
    world.form()
    add_fence_devices(world, *((f"d{number}", agent) for number, agent in enumerate(agents)), required=required)
    group = sql(world)
    world.run_for(5_000)
    return world, group


def problems(world: World, on: str = "n2") -> list[str]:
    machine = world.node(on)
    view = machine.core.view(machine.clock.now_ms)
    return [each.code for each in fencing_problems(Snapshot(config=machine.config, view=view, now_ms=0))]


@pytest.mark.parametrize("required", [False, True])
def test_a_short_gap_fences_nothing(required: bool) -> None:
    world, group = cluster(FenceAgent(), required=required)
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(4_500)
    assert required == (world.online_on(group) is None)
    assert (["fencing-pending"]) == problems(world)
    world.heal()
    world.run_for(3_000)

    assert (0, []) == (world.node("n1").power, problems(world))
    assert world.online_on(group) is not None


def test_the_last_node_to_return_from_an_outage_of_all_links_is_not_fenced() -> None:
    world, _ = cluster(FenceAgent())
    world.partition({"n1"}, {"n2"}, {"n3"})
    world.run_for(8_000)
    world.heal()
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(4_000)
    assert 0 == world.node("n1").power
    world.run_until(lambda: world.node("n1").power == 1, limit_ms=3_000)


def test_the_fallback_is_used_once_after_the_node_was_declared_down() -> None:
    world, _ = cluster(BROKEN, FenceAgent())
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(20_000)

    assert (1, 2, []) == (world.node("n1").power, world.checker.counts["fence orders"], problems(world))


def test_a_node_that_returns_is_spared_the_next_level() -> None:
    world, _ = cluster(BROKEN, FenceAgent())
    world.partition({"n1"}, {"n2", "n3"})
    world.run_until(lambda: world.checker.counts["fence orders"] == 1, limit_ms=6_000)
    world.heal()
    world.run_until(lambda: "n1" in world.members(), limit_ms=15_000)

    assert 0 == world.node("n1").power


def test_a_failed_fence_is_shown_and_outlasts_every_service_process() -> None:
    world, _ = cluster(BROKEN)
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(9_000)
    assert ["fencing-failed"] == problems(world, "n2") == problems(world, "n3")
    for name in ("n2", "n3"):
        world.crash(name)
        world.start(name)
    world.agents["d0"] = FenceAgent()
    world.run_until(lambda: not world.node("n1").alive, limit_ms=15_000)
    world.run_until(lambda: not problems(world), limit_ms=1_000)


@pytest.mark.parametrize("how", ["confirmed", "fenced by hand", "device deleted", "heard"])
def test_what_ends_a_pending_fence(how: str) -> None:
    world, _ = cluster(FenceAgent())
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(2_500)
    updates = {
        "confirmed": ConfirmNodeDown(node=N1),
        "fenced by hand": NodeFenced(node=N1, incarnation=world.config.nodes[N1].incarnation, because="a test"),
        "device deleted": DeleteFenceDevice(device=next(iter(world.config.fence_devices))),
    }
    if how == "heard":
        world.heal()
        world.cut_one_way("n2", "n1")
        world.cut_one_way("n3", "n1")
        world.run_for(1_000)
        world.partition({"n1"}, {"n2", "n3"})
    else:
        assert world.do(updates[how], on="n2") is None
    world.run_for(6_000)

    assert (0, False) == (world.node("n1").power, world.config.nodes[N1].fence_pending)


@pytest.mark.parametrize("listener", ["n2", "n3"])
def test_any_member_that_hears_a_clean_node_cancels_its_fence(listener: str) -> None:
    world, _ = cluster(FenceAgent())
    world.partition({"n1"}, {"n2", "n3"})
    world.run_until(lambda: world.config.nodes[N1].fence_pending)
    world.heal()
    for other in ("n2", "n3"):
        world.cut_one_way(other, "n1")
        if other != listener:
            world.cut_one_way("n1", other)
    world.run_for(6_000)

    assert (0, []) == (world.node("n1").power, problems(world))


def rejoin_with(world: World, agent: FenceAgent) -> None:
    world.agents["d0"] = agent
    world.partition({"n1"}, {"n2"}, {"n3"})
    world.run_for(1_500)
    world.heal()
    world.run_until(lambda: len(world.members()) == 3)


def test_nothing_starts_or_resumes_before_the_node_is_unfenced() -> None:
    world, group = cluster(FenceAgent())
    rejoin_with(world, FenceAgent(unfence_ms=3_000))
    world.run_for(2_000)
    assert not world.node("n1").all_running()
    world.run_until(lambda: world.online_on(group) == "n1", limit_ms=2_000)


def test_failed_unfencing_is_shown_and_retried_and_the_group_moves() -> None:
    world, group = cluster(FenceAgent())
    rejoin_with(world, FenceAgent(unfences=False))
    world.run_until(lambda: world.online_on(group) in ("n2", "n3"), limit_ms=40_000)
    assert ["unfencing-failed"] == problems(world, "n1") == problems(world, "n2")
    world.agents["d0"] = FenceAgent()
    world.run_until(lambda: not problems(world), limit_ms=11_000)

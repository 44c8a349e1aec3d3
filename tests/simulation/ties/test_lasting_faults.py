"""A tie goes to a side that can serve, while the fault lasts, and the status of both sides is true."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.model.ids import GroupId
from clussvc.state.updates import CreateGroup, SetClusterProperties, SetNodeProperties
from tests.simulation.ties import lasting_faults
from tests.simulation.ties.lasting_faults import await_winner, prefer
from tests.simulation.ties.test_ranking import formed
from tests.simulation.world import World


def status(world: World, name: str) -> str:
    """Return the cause and the remedy that a node without quorum reports."""
    core, now_ms = world.node(name).core, world.node(name).clock.now_ms
    (problem,) = (each for each in Assessment(core.config, core.view(now_ms), 0).problems if each.code == "no-quorum")
    return f"{problem.cause}. {problem.next_step}"


@pytest.mark.parametrize(
    ("story", "nodes"),
    [
        (lasting_faults.deaf_node, 2),
        (lasting_faults.slow_witness, 2),
        (lasting_faults.full_disk, 2),
        (lasting_faults.short_gap, 2),
        (lasting_faults.broken_half, 4),
    ],
)
def test_the_side_that_can_serve_wins(story: Callable[[World], None], nodes: int) -> None:
    with formed("witness", nodes=nodes) as world:
        story(world)


@pytest.mark.parametrize("fault", ["answers_lost", "cut_off"])
@pytest.mark.parametrize("direction", ["to the loser", "from the loser"])
@pytest.mark.parametrize(("winners", "losers"), [("1", "2"), ("2", "1"), ("12", "34"), ("34", "12")])
def test_a_one_way_cut_goes_to_the_half_that_hears_the_witness(
    winners: str, losers: str, direction: str, fault: str
) -> None:
    with formed("witness", nodes=2 * len(winners)) as world:
        side = {f"n{number}" for number in winners}
        groups = prefer(world, min(side)), prefer(world, f"n{losers[0]}")
        for loser in (world.node(f"n{number}") for number in losers):
            getattr(world.witness, fault).add(loser.id)
            for winner in sorted(side):
                world.cut_one_way(*((winner, loser.name) if direction == "to the loser" else (loser.name, winner)))
        await_winner(world, side)

        world.run_until(lambda: all(world.online_on(group) in side for group in groups), limit_ms=5_000)


@pytest.mark.parametrize("seed", range(1, 9))
def test_a_deaf_idle_node_loses_although_it_reaches_the_witness_on_another_network(seed: int) -> None:
    with World(nodes=2, seed=seed, log="raft") as world:
        world.form()
        world.choose_witness()
        group = world.make_group("web", {"app": []}, on="n1")
        world.run_for(4_000 + 13 * seed)
        world.cut_one_way("n1", "n2")
        world.run_for(3_000)

        assert (world.members(), world.online_on(group)) == ({"n1"}, "n1")


def test_a_deaf_preferred_site_is_not_waited_for() -> None:
    with formed("witness") as world:
        assert world.do(SetNodeProperties(node=world.node("n2").id, common={"Site": "South"})) is None
        assert world.do(SetClusterProperties(common={"PreferredSite": "South"})) is None
        lasting_faults.deaf_node(world)


def test_groups_keep_running_in_a_tie_if_no_node_can_write() -> None:
    with formed("witness") as world:
        prefer(world, "n1")
        for machine in world.nodes.values():
            machine.disk.full = True
        world.run_for(1_500)
        world.partition({"n1"}, {"n2"})
        world.run_until(lambda: bool(world.witness.decisions), limit_ms=world.timing.lease_ms)


def test_an_owner_that_cannot_write_yields_the_quorum_disk() -> None:
    with formed("disk") as world:
        owner, other = ("n1", "n2") if world.leader == 1 else ("n2", "n1")
        group = prefer(world, owner)
        world.node(owner).disk.full = True
        world.partition({"n1"}, {"n2"})
        world.run_until(lambda: world.online_on(group) == other, limit_ms=8_000)


def test_the_loser_and_a_waiting_winner_say_so_and_are_not_told_to_force_quorum() -> None:
    with formed("witness") as world:
        prefer(world, "n1")
        world.witness.slow_writes = True
        world.partition({"n1"}, {"n2"})
        world.run_for(2_000)
        waiting = status(world, "n1")
        await_winner(world, {"n1"})
        world.run_for(1_000)
        lost = status(world, "n2")
        refusal = world.do(CreateGroup(group=GroupId("g-x"), name="x"), on="n2")

        assert "waits for the answer of the witness" in waiting
        assert "the witness has decided the tie against this node" in lost
        assert "the witness has decided the tie against this node" in refusal.message
        assert "required votes" not in lost
        assert "force-quorum" not in waiting + lost + refusal.message


def test_a_survivor_that_cannot_write_leaves_the_tie_open() -> None:
    with formed("witness") as world:
        group = prefer(world, "n2")
        world.node("n2").disk.full = True
        world.run_for(500)
        world.crash("n1")
        world.run_for(2_000)
        assert not world.witness.decisions
        assert "cannot write" in status(world, "n2")

        world.node("n2").disk.full = False
        world.run_until(lambda: world.online_on(group) == "n2", limit_ms=10_000)

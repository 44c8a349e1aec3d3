"""Two sites and non-voting nodes. ``script/soak --log sites`` runs many more seeds."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.ids import NodeId
from clussvc.model.settings import WAN
from clussvc.state.updates import SetNodeProperties, SetVoter
from tests.simulation.groups.sites import Layout, await_votes
from tests.simulation.run import SITES, draw_scenario, draw_site_scenario, run_scenario
from tests.simulation.world import World


def weigh(world: World, node: int, weight: int) -> str:
    refusal = world.do(SetNodeProperties(node=NodeId(node), common={"NodeWeight": weight}))
    return refusal.message if refusal else ""


def test_the_expected_site_serves_during_each_fault() -> None:
    result = run_scenario(replace(draw_site_scenario(1, Layout(nodes="nNSs", witness=True)), steps=(), groups=()))

    assert (result.rule, result.what) == ("", "")


def test_the_leader_gives_up_its_vote_and_keeps_its_group() -> None:
    with World(nodes=3, seed=1, log="raft", timing=WAN, compaction_entries=20) as world:
        world.form()
        leader = world.leader
        assert leader is not None
        group = world.make_group("sql", {"a": []}, on=f"n{leader}")
        world.run_until(lambda: world.online_on(group) == f"n{leader}")
        epoch = world.config.groups[group].epoch

        assert not weigh(world, leader, 0)
        # The others do not wait for an election timeout.
        world.run_until(lambda: world.leader not in (None, leader), limit_ms=WAN.raft_election_ms // 2)
        await_votes(world)

        assert (world.online_on(group), world.config.groups[group].epoch) == (f"n{leader}", epoch)
        assert world.do(SetVoter(node=leader, voter=True, voters_version=world.config.voters_version)) is not None

        # It is so far behind after this that it needs a snapshot.
        world.crash(f"n{leader}")
        for number in range(15):
            world.make_group(f"more{number}", {"a": []})
        world.start()
        world.settle()
        assert not weigh(world, leader, 1)
        await_votes(world)
        assert len(world.config.voters) == 3


def test_a_vote_that_the_quorum_needs_is_not_removed() -> None:
    with World(nodes=3, seed=1, log="raft") as world:
        world.form()
        world.crash("n3")
        world.run_until(lambda: not world.config.nodes[NodeId(3)].up)

        assert "would lose quorum without its vote; start n3 first" in weigh(world, 2, 0)
        assert not weigh(world, 3, 0)
        await_votes(world)
        assert not weigh(world, 2, 0)
        await_votes(world)
        assert world.config.voters == {1}


def test_a_non_voter_does_not_acquire_the_quorum_disk() -> None:
    with World(nodes=2, seed=1, log="disk-leases") as world:
        world.form()
        owner = world.leader
        assert owner is not None
        assert not weigh(world, 3 - owner, 0)
        await_votes(world)
        world.run_for(500)

        world.crash(f"n{owner}")
        world.run_for(15_000)

        assert not world.members()
        world.start()
        world.settle()
        assert world.leader == owner


def test_the_status_of_a_stopping_node_may_lag_like_that_of_a_member() -> None:
    """A stopping node is asked for its status 13 ms after a resource has failed on another node."""
    result = run_scenario(draw_scenario(117, log=SITES))

    assert (result.rule, result.what) == ("", "")

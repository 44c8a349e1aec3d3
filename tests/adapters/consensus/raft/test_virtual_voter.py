"""Virtual voters: the guard answers for Raft members without a machine, and no acknowledged entry is lost."""

from __future__ import annotations

import random

import pytest

from clussvc.consensus.raft.values import Outcome, OutcomeKind, RaftSettings
from clussvc.model.ids import NodeId
from clussvc.quorum.virtual_voter import WitnessDecision, dropped_vote_voter, is_virtual_voter, witness_voter
from tests.adapters.consensus.raft.conftest import MakeWorld
from tests.adapters.consensus.raft.test_fuzz import inject_faults
from tests.adapters.consensus.raft.world import World

W = int(witness_voter(5))
SMALL_LOG = RaftSettings(election_timeout_ms=300, heartbeat_ms=60, compaction_entries=25)


def decision(world: World, dropped: int) -> WitnessDecision:
    return WitnessDecision(version=5, voters=frozenset(map(NodeId, world.founders)), dropped=NodeId(dropped))


def change(world: World, member: int, *, adding: bool) -> Outcome:
    """Make the leader change the members, and wait for the outcome."""
    outcomes: list[Outcome] = []
    leader = world.node(world.lead())
    (leader.add_member if adding else leader.remove_member)(member, outcomes.append)
    world.settle(lambda: bool(outcomes))
    return outcomes[0]


def with_virtual_voter(make_world: MakeWorld, size: int, stand_in: int, seed: int = 1) -> World:
    world = make_world(size, seed=seed)
    world.lead()
    assert change(world, stand_in, adding=True).kind is OutcomeKind.COMMITTED
    world.settle(lambda: all(stand_in in node.members for _, node in world.up()))
    return world


@pytest.mark.parametrize("leads", [True, False])
def test_one_of_two_nodes_continues_once_it_knows_the_decision(make_world: MakeWorld, leads: bool) -> None:
    """The survivor commits nothing before that, whichever of the two nodes fails."""
    world = with_virtual_voter(make_world, 2, W)
    leader = world.lead()
    lost = leader if leads else 3 - leader
    left = 3 - lost
    world.commit(left, b"both")
    world.crash(lost)
    world.propose(left, b"in vain", timeout_s=2.0)
    world.run(3.0)
    assert OutcomeKind.COMMITTED not in [world.outcomes[b"in vain"].kind]
    assert world.holder() is None

    world.node(left).use_decision(decision(world, lost))
    world.settle(lambda: world.holder() == left)
    world.commit(left, b"alone", b"and more")
    world.boot(lost)
    world.settle(lambda: world.history(lost) == world.history(left))


def test_node_whose_vote_was_dropped_cannot_continue_alone(make_world: MakeWorld) -> None:
    """The other node has failed and may have more entries."""
    world = with_virtual_voter(make_world, 2, W)
    world.node(2).use_decision(decision(world, 2))
    world.crash(1)
    world.run(5.0)

    assert world.holder() is None


def test_half_of_four_nodes_continue_but_fewer_do_not(make_world: MakeWorld) -> None:
    world = with_virtual_voter(make_world, 4, W)
    world.crash(3)
    world.crash(4)
    for node in (1, 2):
        world.node(node).use_decision(decision(world, 4))
    world.lead()
    world.commit(1, b"half")
    world.crash(1)
    world.run(3.0)
    assert world.holder() is None


def test_decision_for_another_version_or_other_members_is_ignored(make_world: MakeWorld) -> None:
    world = with_virtual_voter(make_world, 2, W)
    world.crash(2)
    for wrong in (
        WitnessDecision(version=4, voters=frozenset({NodeId(1), NodeId(2)}), dropped=NodeId(2)),
        WitnessDecision(version=5, voters=frozenset({NodeId(1), NodeId(3)}), dropped=NodeId(3)),
    ):
        world.node(1).use_decision(wrong)
        world.run(2.0)
        assert world.holder() is None


def test_failed_node_and_then_the_virtual_voter_are_removed(make_world: MakeWorld) -> None:
    """Afterwards the log has one member, which starts alone."""
    world = with_virtual_voter(make_world, 2, W)
    world.crash(2)
    assert change_refused_after_decision(world)
    assert change(world, 2, adding=False).kind is OutcomeKind.COMMITTED
    assert change(world, W, adding=False).kind is OutcomeKind.COMMITTED
    world.commit(1, b"one")
    world.crash(1)
    world.boot(1)
    world.lead()
    assert world.node(1).members == {1}
    assert b"one" in world.history(1)


def change_refused_after_decision(world: World) -> bool:
    """Return whether other membership changes are refused while the virtual voter is a member."""
    world.node(1).use_decision(decision(world, 2))
    world.lead()
    refused = change(world, int(dropped_vote_voter(NodeId(2))), adding=True)
    return refused.kind is OutcomeKind.REFUSED and "tie-breaker" in refused.detail


def test_a_dropped_vote_is_not_needed(make_world: MakeWorld) -> None:
    """Only one of two nodes has a vote. It continues without the other, but the other stops without it."""
    world = with_virtual_voter(make_world, 2, int(dropped_vote_voter(NodeId(2))))
    world.crash(2)
    world.lead()
    world.commit(1, b"alone")
    world.boot(2)
    world.settle(lambda: world.history(2) == world.history(1))
    world.crash(1)
    world.run(3.0)
    assert world.holder() is None


def test_virtual_voter_survives_a_snapshot_and_a_restart(make_world: MakeWorld) -> None:
    world = make_world(2, settings=SMALL_LOG)
    world.lead()
    assert change(world, W, adding=True).kind is OutcomeKind.COMMITTED
    world.commit(1, *(b"%d" % number for number in range(80)))
    world.converge()
    assert world.node(1).statistics().snapshots_written > 0
    for node in (1, 2):
        world.crash(node)
        world.boot(node)
    world.lead()
    assert W in world.node(1).members
    assert not [sent for sent in world.node(1).members if is_virtual_voter(sent) and sent != W]


@pytest.mark.parametrize("seed", range(2))
def test_nothing_acknowledged_is_lost_under_random_faults(make_world: MakeWorld, seed: int) -> None:
    """Clusters of two and four nodes in which only some know the decision. All invariants are checked throughout."""
    size = 2 if seed % 2 else 4
    world = make_world(size, seed=seed, settings=SMALL_LOG)
    world.lead()
    assert change(world, W, adding=True).kind is OutcomeKind.COMMITTED
    knows = [node for node in sorted(world.founders) if random.Random(seed).random() < 0.7] or [1]
    for node in knows:
        world.node(node).use_decision(decision(world, size))
    inject_faults(world, random.Random(seed), seconds=6.0)
    for node, running in world.up():
        if node in knows:
            running.use_decision(decision(world, size))
    world.converge()
    kinds = [outcome.kind for outcome in world.outcomes.values()]
    assert kinds.count(OutcomeKind.COMMITTED) > 10, "the storm left nothing to lose"

"""Raft nodes that were reverted to an earlier state, from a backup or a VM snapshot."""

from __future__ import annotations

import pytest

from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME
from clussvc.consensus.raft.values import PriorProgress, RaftSettings
from tests.adapters.consensus.raft.conftest import MakeWorld
from tests.adapters.consensus.raft.test_guard import commands, others
from tests.adapters.consensus.raft.world import World

REVERTED = PriorProgress(reverted=True)


def admit(world: World, node_id: int) -> None:
    """Commit the node's admission, as the coordinator does."""
    state = world.machines[node_id].state
    assert state is not None
    world.commit(world.lead(), state.admission)


def acknowledged_by_two(world: World) -> tuple[int, int, int]:
    """Commit on two nodes while the third is off, then revert one of the two and stop all.

    Returns the node that has the commands, the node that was off, and the reverted node.
    """
    leader = world.lead()
    off, reverted = others(world, leader)
    world.commit(leader, b"known to all")
    world.run(0.5)
    copy = world.copy(reverted)
    world.crash(off)
    world.commit(leader, *commands("x", 20))
    world.crash(leader)
    world.crash(reverted)
    world.put_back(reverted, copy)
    return leader, off, reverted


def test_nothing_is_lost_if_a_node_knows_it_was_reverted(make_world: MakeWorld) -> None:
    """The two nodes that lack the commands wait for the one that has them."""
    world = make_world(3)
    knows, off, reverted = acknowledged_by_two(world)
    world.boot(off)
    world.boot(reverted, prior=REVERTED)
    world.run(10.0)
    assert world.holder() is None

    world.boot(knows)
    world.lead()
    world.converge()
    assert not world.node(reverted).reverted


def test_commands_are_lost_if_the_reverted_node_votes(make_world: MakeWorld) -> None:
    """Negative control: without knowing that it was reverted, the node causes data loss."""
    world = make_world(3)
    _, off, reverted = acknowledged_by_two(world)
    world.boot(off)
    world.boot(reverted)
    world.lead()
    with pytest.raises(AssertionError, match="others applied"):
        world.commit(off, b"another history")


@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_cluster_recovers_once_all_members_are_present(make_world: MakeWorld, size: int) -> None:
    """If most or all nodes were reverted, they wait for the last member and continue with the newest log."""
    world = make_world(size)
    leader = world.lead()
    reverted = others(world, leader)
    copies = {}
    for number, node_id in enumerate(reverted):
        world.commit(leader, b"before copy %d" % number)
        world.run(0.5)
        copies[node_id] = world.copy(node_id)
    world.commit(leader, *commands("x", 10))
    for node_id in sorted(world.founders):
        world.crash(node_id)
    for node_id, copy in copies.items():
        world.put_back(node_id, copy)
        world.boot(node_id, prior=REVERTED)
    world.run(10.0)
    assert world.holder() is None

    world.boot(leader)
    assert world.lead() == leader
    world.converge()
    assert not any(node.reverted for _, node in world.up())
    assert commands("x", 10)[-1] in world.history(reverted[0])


def test_cluster_reverted_as_a_whole_recovers(make_world: MakeWorld) -> None:
    """The backups are from nearly the same moment, and the cluster continues with the newest one."""
    world = make_world(3)
    leader = world.lead()
    copies = {}
    for node_id in sorted(world.founders):
        world.commit(leader, b"before the copy of %d" % node_id)
        world.run(0.5)
        copies[node_id] = world.copy(node_id)
    world.commit(leader, *commands("lost", 10))
    for node_id in sorted(world.founders):
        world.crash(node_id)
    for node_id, copy in copies.items():
        world.put_back(node_id, copy)
    for command in commands("lost", 10):
        del world.acknowledged[command]
    world.order = {index: command for index, command in world.order.items() if not command.startswith(b"lost")}
    for node_id in sorted(world.founders):
        assert world.holder() is None
        world.boot(node_id, prior=REVERTED)
        world.run(3.0)
    world.converge()
    assert not any(node.reverted for _, node in world.up())


@pytest.mark.parametrize("compaction", [1_000, 25])
def test_vote_of_a_reverted_node_counts_again_after_admission(make_world: MakeWorld, compaction: int) -> None:
    """The node catches up by appends or a snapshot, but counts towards a majority only after its admission."""
    world = make_world(3, settings=RaftSettings(compaction_entries=compaction))
    leader = world.lead()
    reverted, other = others(world, leader)
    copy = world.copy(reverted)
    world.commit(leader, *commands("x", 100))
    world.run(0.5)
    world.crash(reverted)
    world.put_back(reverted, copy)
    node = world.boot(reverted, prior=REVERTED)
    world.settle(lambda: len(world.history(reverted)) == 100)
    assert (node.statistics().snapshots_installed > 0) == (compaction == 25)
    world.isolate(other)
    world.propose(leader, b"with the forgetful one alone", timeout_s=2.0)
    world.run(3.0)
    assert b"with the forgetful one alone" not in world.acknowledged
    assert node.reverted

    world.heal()
    admit(world, reverted)
    world.settle(lambda: not node.reverted)
    world.run(0.5)
    world.isolate(other)
    world.commit(leader, b"now it counts")
    world.crash(leader)
    world.heal()
    assert world.lead() in (reverted, other)
    world.converge()


def test_reminder_from_peers_reveals_a_reverted_node(make_world: MakeWorld) -> None:
    """Only peers can detect that a whole machine was reverted. A node that has all the reported entries is
    unaffected.
    """
    world = make_world(3)
    leader = world.lead()
    reverted, other = others(world, leader)
    copy = world.copy(reverted)
    world.commit(leader, *commands("x", 20))
    world.run(0.5)
    world.crash(reverted)
    world.put_back(reverted, copy)
    world.isolate(leader)
    for node_id in (reverted, other):
        if world.machines[node_id].node is None:
            world.boot(node_id)
        world.node(other).remind(reverted, 20)
        world.machines[other].wake_s = world.now_s
    world.run(0.1)
    assert world.node(reverted).reverted

    world.node(reverted).remind(other, 20)
    world.machines[reverted].wake_s = world.now_s
    world.run(0.1)
    assert not world.node(other).reverted
    world.heal()
    admit(world, reverted)
    world.settle(lambda: not world.node(reverted).reverted)
    world.node(other).remind(reverted, 1_000)
    world.machines[other].wake_s = world.now_s
    world.run(0.1)
    assert not world.node(reverted).reverted


def test_reverted_node_does_not_vote_twice(make_world: MakeWorld) -> None:
    """The node does not vote in the term in which it recovers, even after another restart."""
    world = make_world(3)
    leader = world.lead()
    reverted = others(world, leader)[0]
    copy = world.copy(reverted)
    world.crash(reverted)
    world.put_back(reverted, copy)
    world.boot(reverted, prior=REVERTED)
    admit(world, reverted)
    world.settle(lambda: not world.node(reverted).reverted)
    world.crash(reverted)
    node = world.boot(reverted)
    assert node._journal.getVotedForNodeId() is not None
    assert node._journal.getCurrentTerm() == world.node(leader).statistics().term


@pytest.mark.parametrize("compaction", [1_000, 25])
def test_node_ahead_of_a_reverted_majority_stops(make_world: MakeWorld, compaction: int) -> None:
    """Two nodes were reverted undetectably and continued. The third node stops and reports the reason.

    It neither mistakes their entries for its own nor waits for ever. Once its files are removed, it replicates from
    them.
    """
    world = make_world(3, settings=RaftSettings(compaction_entries=compaction))
    world.wall_s = 1.7e9
    leader = world.lead()
    off, reverted = others(world, leader)
    world.run(0.5)
    copies = {node_id: world.copy(node_id) for node_id in (off, reverted)}
    world.commit(leader, *commands("x", 60))
    world.run(0.5)
    applied = len(world.history(leader))
    for node_id in sorted(world.founders):
        world.crash(node_id)
    for node_id, copy in copies.items():
        world.put_back(node_id, copy)
        world.boot(node_id)
    world.order.clear()
    world.acknowledged.clear()
    world.outcomes.clear()
    world.commit(world.lead(), *commands("y", 5))

    reported: list[str] = []
    world._fatal = lambda node_id, error: reported.append(f"{type(error).__name__} on {node_id}")  # type: ignore[method-assign]
    world.boot(leader, prior=PriorProgress(applied=applied))
    world.settle(lambda: bool(reported))
    assert reported == [f"CommittedEntryLost on {leader}"]

    world.crash(leader)
    for path in world.machines[leader].folder.iterdir():
        path.unlink()
    world.machines[leader].booted = False
    world.boot(leader, joining=True, prior=REVERTED)
    admit(world, leader)
    world.settle(lambda: not world.node(leader).reverted)
    assert commands("y", 5) == world.history(leader)[:5]
    assert (world.machines[leader].folder / JOURNAL_NAME).exists()


def test_terms_are_not_reused(make_world: MakeWorld) -> None:
    """Terms are at least the wall-clock seconds, so a reverted node does not repeat one. A wrong clock does no harm."""
    world = make_world(3)
    world.wall_s = 1.7e9
    leader = world.lead()
    assert world.node(leader).statistics().term >= 1.7e9
    world.wall_s = -5e9
    world.crash(leader)
    assert world.node(world.lead()).statistics().term < 1.8e9
    world.boot(leader)
    world.converge()

"""Nodes whose files are those of an earlier moment: restored from a backup, or with a snapshot of their machine."""

from __future__ import annotations

import pytest

from clussvc.global_update.raft.beginning import JOURNAL_NAME
from clussvc.global_update.raft.replicator import RaftSettings
from clussvc.global_update.raft.values import Past
from tests.adapters.raft.conftest import MakeWorld
from tests.adapters.raft.test_guard import commands, others
from tests.adapters.raft.world import World

FORGETFUL = Past(has_forgotten=True)


def admit(world: World, node_id: int) -> None:
    """What the coordinator does for a node that asks: it writes that in the log."""
    state = world.machines[node_id].state
    assert state is not None
    world.commit(world.lead(), state.admission)


def acknowledged_by_two(world: World) -> tuple[int, int, int]:
    """One node is off, two have acknowledged something, and one of these has lost it. All are off; the answer names
    who has it, who was off, and who has forgotten it."""
    leader = world.lead()
    off, forgetful = others(world, leader)
    world.commit(leader, b"known to all")
    world.run(0.5)
    copy = world.copy(forgetful)
    world.crash(off)
    world.commit(leader, *commands("x", 20))
    world.crash(leader)
    world.crash(forgetful)
    world.put_back(forgetful, copy)
    return leader, off, forgetful


def test_nothing_is_lost_if_a_node_knows_that_it_has_forgotten(make_world: MakeWorld) -> None:
    """The two that lack it wait for the one that has it."""
    world = make_world(3)
    knows, off, forgetful = acknowledged_by_two(world)
    world.boot(off)
    world.boot(forgetful, past=FORGETFUL)
    world.run(10.0)
    assert world.holder() is None

    world.boot(knows)
    world.lead()
    world.converge()
    assert not world.node(forgetful).has_forgotten


def test_it_would_be_lost_if_it_voted(make_world: MakeWorld) -> None:
    """The same without that knowledge: the test above can fail."""
    world = make_world(3)
    _, off, forgetful = acknowledged_by_two(world)
    world.boot(off)
    world.boot(forgetful)
    world.lead()
    with pytest.raises(AssertionError, match="others applied"):
        world.commit(off, b"another history")


@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_when_everybody_is_there_nothing_can_be_missing_that_there_is(make_world: MakeWorld, size: int) -> None:
    """Most nodes have forgotten, or all of them: they wait for the last one, and go on with the newest log of all."""
    world = make_world(size)
    leader = world.lead()
    forgetful = others(world, leader)
    copies = {}
    for number, node_id in enumerate(forgetful):
        world.commit(leader, b"before copy %d" % number)
        world.run(0.5)
        copies[node_id] = world.copy(node_id)
    world.commit(leader, *commands("x", 10))
    for node_id in sorted(world.founders):
        world.crash(node_id)
    for node_id, copy in copies.items():
        world.put_back(node_id, copy)
        world.boot(node_id, past=FORGETFUL)
    world.run(10.0)
    assert world.holder() is None

    world.boot(leader)
    assert world.lead() == leader
    world.converge()
    assert not any(node.has_forgotten for _, node in world.up())
    assert commands("x", 10)[-1] in world.history(forgetful[0])


def test_a_cluster_that_was_put_back_as_a_whole_goes_on(make_world: MakeWorld) -> None:
    """From copies of nearly the same moment: with the newest of them, which is all that there is."""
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
        world.boot(node_id, past=FORGETFUL)
        world.run(3.0)
    world.converge()
    assert not any(node.has_forgotten for _, node in world.up())


@pytest.mark.parametrize("compaction", [1_000, 25])
def test_its_vote_counts_again_when_it_was_admitted(make_world: MakeWorld, compaction: int) -> None:
    """It follows the log, by appends or a snapshot, but a majority needs the others; after its admission it counts."""
    world = make_world(3, settings=RaftSettings(compaction_entries=compaction))
    leader = world.lead()
    forgetful, other = others(world, leader)
    copy = world.copy(forgetful)
    world.commit(leader, *commands("x", 100))
    world.run(0.5)
    world.crash(forgetful)
    world.put_back(forgetful, copy)
    node = world.boot(forgetful, past=FORGETFUL)
    world.settle(lambda: len(world.history(forgetful)) == 100)
    assert (node.statistics().snapshots_installed > 0) == (compaction == 25)
    world.isolate(other)
    world.propose(leader, b"with the forgetful one alone", timeout_s=2.0)
    world.run(3.0)
    assert b"with the forgetful one alone" not in world.acknowledged
    assert node.has_forgotten

    world.heal()
    admit(world, forgetful)
    world.settle(lambda: not node.has_forgotten)
    world.run(0.5)
    world.isolate(other)
    world.commit(leader, b"now it counts")
    world.crash(leader)
    world.heal()
    assert world.lead() in (forgetful, other)
    world.converge()


def test_others_remind_a_node_of_what_it_had(make_world: MakeWorld) -> None:
    """Nobody else can know it where a whole machine was put back. Who has all of that has forgotten nothing."""
    world = make_world(3)
    leader = world.lead()
    forgetful, other = others(world, leader)
    copy = world.copy(forgetful)
    world.commit(leader, *commands("x", 20))
    world.run(0.5)
    world.crash(forgetful)
    world.put_back(forgetful, copy)
    world.isolate(leader)
    for node_id in (forgetful, other):
        if world.machines[node_id].node is None:
            world.boot(node_id)
        world.node(other).remind(forgetful, 20)
        world.machines[other].wake_s = world.now_s
    world.run(0.1)
    assert world.node(forgetful).has_forgotten

    world.node(forgetful).remind(other, 20)
    world.machines[forgetful].wake_s = world.now_s
    world.run(0.1)
    assert not world.node(other).has_forgotten
    world.heal()
    admit(world, forgetful)
    world.settle(lambda: not world.node(forgetful).has_forgotten)
    world.node(other).remind(forgetful, 1_000)
    world.machines[other].wake_s = world.now_s
    world.run(0.1)
    assert not world.node(forgetful).has_forgotten


def test_a_vote_that_was_forgotten_is_not_given_twice(make_world: MakeWorld) -> None:
    """In the term in which it remembers everything again it votes no more, not even after another start."""
    world = make_world(3)
    leader = world.lead()
    forgetful = others(world, leader)[0]
    copy = world.copy(forgetful)
    world.crash(forgetful)
    world.put_back(forgetful, copy)
    world.boot(forgetful, past=FORGETFUL)
    admit(world, forgetful)
    world.settle(lambda: not world.node(forgetful).has_forgotten)
    world.crash(forgetful)
    node = world.boot(forgetful)
    assert node._journal.getVotedForNodeId() is not None
    assert node._journal.getCurrentTerm() == world.node(leader).statistics().term


@pytest.mark.parametrize("compaction", [1_000, 25])
def test_who_remembers_more_than_the_majority_is_told(make_world: MakeWorld, compaction: int) -> None:
    """Two have forgotten, nobody could know, and they have gone on. The third one ends with the reason instead of
    taking other entries for its own or waiting for ever; without its files it follows the others."""
    world = make_world(3, settings=RaftSettings(compaction_entries=compaction))
    world.wall_s = 1.7e9
    leader = world.lead()
    off, forgetful = others(world, leader)
    world.run(0.5)
    copies = {node_id: world.copy(node_id) for node_id in (off, forgetful)}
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

    told: list[str] = []
    world._fatal = lambda node_id, error: told.append(f"{type(error).__name__} on {node_id}")  # type: ignore[method-assign]
    world.boot(leader, past=Past(applied=applied))
    world.settle(lambda: bool(told))
    assert told == [f"Overruled on {leader}"]

    world.crash(leader)
    for path in world.machines[leader].folder.iterdir():
        path.unlink()
    world.machines[leader].booted = False
    world.boot(leader, joining=True, past=FORGETFUL)
    admit(world, leader)
    world.settle(lambda: not world.node(leader).has_forgotten)
    assert commands("y", 5) == world.history(leader)[:5]
    assert (world.machines[leader].folder / JOURNAL_NAME).exists()


def test_terms_are_not_held_twice(make_world: MakeWorld) -> None:
    """They are at least the seconds of the clock, so who has forgotten one does not repeat it; a wrong clock does no
    harm."""
    world = make_world(3)
    world.wall_s = 1.7e9
    leader = world.lead()
    assert world.node(leader).statistics().term >= 1.7e9
    world.wall_s = -5e9
    world.crash(leader)
    assert world.node(world.lead()).statistics().term < 1.8e9
    world.boot(leader)
    world.converge()

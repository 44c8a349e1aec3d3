"""Ties whose fault stays in place. Each story starts with an open witness, and demands that the right side wins."""

from __future__ import annotations

from clussvc.model.ids import GroupId
from clussvc.state.updates import CreateGroup
from tests.simulation.world import World


def prefer(world: World, node: str) -> GroupId:
    """Give a node the head start by running a group there, and wait for a random moment between two heartbeats."""
    group = world.make_group(f"on-{node}", {f"app-{node}": []}, on=node)
    world.run_until(lambda: world.online_on(group) == node)
    world.run_for(3_000 + world.random.randrange(100))
    return group


def await_winner(world: World, side: set[str]) -> None:
    """Wait until only this side is active and a change commits there."""
    world.run_until(
        lambda: len(world.config.voters) % 2 == 1 and world.members() == side, limit_ms=8_000, what=f"a win of {side}"
    )
    assert world.do(CreateGroup(group=GroupId("g-later"), name="later"), on=min(side)) is None


def deaf_node(world: World) -> None:
    """The preferred node still sends to its peer and to the witness, but receives nothing."""
    prefer(world, "n2")
    world.witness.answers_lost.add(world.node("n2").id)
    world.cut_one_way("n1", "n2")
    await_winner(world, {"n1"})


def slow_witness(world: World) -> None:
    """No claim is answered in time."""
    prefer(world, "n1")
    world.witness.slow_writes = True
    world.crash("n2")
    await_winner(world, {"n1"})


def full_disk(world: World) -> None:
    """The link fails while the preferred node cannot write."""
    prefer(world, "n2")
    world.node("n2").disk.full = True
    world.run_for(500)
    world.partition({"n1"}, {"n2"})
    await_winner(world, {"n1"})


def broken_half(world: World) -> None:
    """The preferred half of four nodes is cut off, and loses its own link too."""
    prefer(world, "n1")
    world.partition({"n1"}, {"n2"}, {"n3", "n4"})
    await_winner(world, {"n3", "n4"})


def short_gap(world: World) -> None:
    """A follower wins a tie that ends before the coordinator notices the decision. Later that follower fails."""
    leader, follower = ("n1", "n2") if world.leader == 1 else ("n2", "n1")
    prefer(world, follower)
    world.witness.cut_off.add(world.node(leader).id)
    world.cut_one_way(leader, follower)
    world.run_until(lambda: bool(world.witness.decisions))
    world.heal()
    world.run_for(200)
    world.witness.clear_faults()
    world.run_for(10_000)
    world.crash(follower)
    await_winner(world, {leader})

"""Quorum disks, with and without reservations: which nodes continue, which release, and that no change is lost."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.model.ids import GroupId
from clussvc.model.settings import LAN
from clussvc.state.updates import CreateGroup, EvictNode
from tests.simulation.components.quorum_disk import SharedDisk
from tests.simulation.logs.switching import SwitchingLog
from tests.simulation.world import World

KINDS = ("disk-reservations", "disk-leases")


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def two(kind: str) -> Iterator[World]:
    with World(nodes=2, seed=5, log=kind) as world:
        world.form()
        yield world


def disk_of(world: World) -> SharedDisk:
    assert isinstance(world.log, SwitchingLog) and world.log.disk is not None
    return world.log.disk


def owner_and_other(world: World) -> tuple[str, str]:
    """Return the disk's owner and one other node."""
    leader = world.leader
    assert leader is not None
    other = next(machine for machine in world.nodes.values() if machine.id != leader)
    return world.nodes[leader].name, other.name


def create(world: World, name: str, *, on: str) -> None:
    """Create a group, as a change that is acknowledged."""
    assert world.do(CreateGroup(group=GroupId(f"g-{name}"), name=name), on=on) is None


def test_survivor_of_two_nodes_takes_over_within_two_seconds(two: World) -> None:
    """Either the disk's owner or the other node fails. No invariant is violated and no change is lost."""
    for victim_owns in (True, False):
        two.settle()
        owner, other = owner_and_other(two)
        victim, left = (owner, other) if victim_owns else (other, owner)
        group = two.make_group(f"web-{victim_owns}", {"a": [], "b": ["a"]}, on=victim)
        two.run_until(lambda group=group, victim=victim: two.online_on(group) == victim)  # type: ignore[misc]
        create(two, f"kept-{victim_owns}", on=victim)
        two.crash(victim)
        crashed_ms = two.now_ms
        two.run_until(lambda group=group, left=left: two.online_on(group) == left)  # type: ignore[misc]
        assert two.now_ms - crashed_ms < 2_000
        assert two.config.group_named(f"kept-{victim_owns}") is not None
        two.start(victim)


def test_disk_owner_survives_a_partition_of_two_nodes(two: World) -> None:
    """The owner keeps the disk if it runs as much as the other node."""
    owner, other = owner_and_other(two)
    own, group = two.make_group("sql", {"a": []}, on=owner), two.make_group("web", {"a": []}, on=other)
    two.run_until(lambda: (two.online_on(own), two.online_on(group)) == (owner, other))
    two.partition({owner}, {other})
    two.run_until(lambda: two.online_on(group) == owner)
    assert two.members() == {owner}
    two.run_for(5_000)
    assert two.members() == {owner}
    two.heal()
    two.settle()


def test_node_with_client_connectivity_wins_a_partition(two: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in MSCS 2003, an owner that reaches no clients releases its groups and yields to a node that does."""
    owner, other = owner_and_other(two)
    group = two.make_group("web", {"a": []}, on=owner)
    two.run_until(lambda: two.online_on(group) == owner)
    alone = two.node(owner).id
    monkeypatch.setattr(
        "clussvc.core.peers.PeerNetwork.client_networks_working",
        property(lambda network: int(network._context.node != alone)),
    )
    two.run_for(500)
    two.partition({owner}, {other})
    two.run_until(lambda: two.online_on(group) == other)
    assert two.running_on(group) == {other}
    two.heal()
    two.settle()


def test_side_with_the_disk_survives_an_even_partition(kind: str) -> None:
    with World(nodes=4, seed=6, log=kind) as world:
        world.form()
        owner, _ = owner_and_other(world)
        rest = [machine.name for machine in world.nodes.values() if machine.name != owner]
        world.partition({owner, rest[0]}, {rest[1], rest[2]})
        world.run_until(lambda: world.members() == {owner, rest[0]})
        create(world, "later", on=rest[0])
        world.heal()
        world.settle()
        world.run_until(lambda: all(machine.config == world.config for machine in world.nodes.values()))


def test_owner_that_loses_the_disk_is_replaced(two: World) -> None:
    owner, other = owner_and_other(two)
    disk_of(two).cut_off.add(two.node(owner).id)
    two.run_until(lambda: two.leader == two.node(other).id)
    two.settle()
    create(two, "through the other one", on=owner)


def test_all_nodes_stop_when_all_lose_the_disk(two: World) -> None:
    """When the disk is back, all nodes recover and no change is lost."""
    _, other = owner_and_other(two)
    group = two.make_group("web", {"a": []}, on=other)
    two.run_until(lambda: two.online_on(group) == other)
    create(two, "kept", on=other)
    disk_of(two).cut_off |= set(two.nodes)
    two.run_until(lambda: not two.members())
    two.run_for(3_000)
    assert two.running_on(group) == set()
    disk_of(two).clear_faults()
    two.settle()
    two.run_until(lambda: two.online_on(group) is not None)
    assert two.config.group_named("kept") is not None


@pytest.mark.parametrize("holds", [0.5, 3.0])
def test_stalled_disk_is_tolerated_only_within_the_disk_lease(two: World, holds: float) -> None:
    """A stall shorter than the disk lease has no effect. After a longer one the owner releases, and all recover."""
    owner, other = owner_and_other(two)
    until_us = two.scheduler.now_us + int(holds * 1.4 * LAN.lease_ms * 1000)
    disk_of(two).stalled_until_us = dict.fromkeys(two.nodes, until_us)
    short = holds < 1
    for _ in range(40):
        two.run_for(50)
        if short:
            assert two.members() == {owner, other}
    two.settle()
    assert short is all(node.incarnation == 1 for node in two.config.nodes.values())


def test_owner_that_stops_cleanly_hands_over_the_disk(two: World) -> None:
    """The other node stays a member throughout."""
    owner, other = owner_and_other(two)
    group = two.make_group("web", {"a": []}, on=owner)
    two.run_until(lambda: two.online_on(group) == owner)
    two.stop_service(owner)
    two.run_until(lambda: two.leader == two.node(other).id)
    two.run_until(lambda: two.online_on(group) == other)
    assert two.config.nodes[two.node(other).id].incarnation == 1


def test_a_node_that_has_lost_its_database_reads_the_disk(two: World) -> None:
    """The node starts alone with an empty database, and recovers the whole configuration."""
    owner, other = owner_and_other(two)
    create(two, "kept", on=other)
    two.crash(owner, other)
    two.node(other).stored = []
    two.start(other)
    two.run_until(lambda: two.members() == {other})
    core = two.node(other).core
    assert core is not None and core.config is not None and core.config.group_named("kept") is not None


def test_third_node_joins(two: World) -> None:
    two.join_new_machine(lambda script, then: _run(two, script, then))
    two.run_until(lambda: len(two.members()) == 3)


def _run(world: World, script: object, then: object) -> None:
    """Send the commands of a script one after another."""
    assert hasattr(script, "send") and callable(then)
    answer = None
    try:
        while True:
            answer = world.do(script.send(answer))
    except StopIteration:
        then()


def test_evicted_node_releases_the_disk(kind: str) -> None:
    """The node is evicted while it is down and is the first to start again.

    It takes the disk before it reads of its eviction in the log. No other node could be admitted if it stayed the
    owner.
    """
    with World(nodes=3, seed=7, log=kind) as world:
        world.cleans_evicted = False
        world.form()
        owner, _ = owner_and_other(world)
        away = next(machine.name for machine in world.nodes.values() if machine.name != owner)
        others = [machine.name for machine in world.nodes.values() if machine.name != away]
        number = world.node(away).id
        world.crash(away)
        world.run_until(lambda: not world.config.nodes[number].up)
        assert world.do(EvictNode(node=number), on=owner) is None
        world.run_until(lambda: number in world.config.evicted)
        create(world, "kept", on=owner)
        world.crash(*others)
        world.start(away)
        world.run_until(lambda: world.leader == number, what="the evicted node owns the disk")
        world.run_until(lambda: world.leader is None, what="it releases the disk")
        world.start(*others)
        world.run_until(lambda: world.members() == set(others))
        assert world.leader != number
        create(world, "also kept", on=others[0])

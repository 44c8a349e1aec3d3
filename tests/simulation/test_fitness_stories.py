"""Nodes that are heard and cannot act: they let go, healthy ones take over, and they come back when they can act."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.global_update.update import MoveGroup, SetGroupProperties, SetPreferredOwners
from clussvc.model.ids import GroupId
from clussvc.model.states import MoveCause
from tests.simulation.administrator import Administrator, create_fence_device, require_fencing
from tests.simulation.world import World

LOGS = ("raft", "ordered", "disk-leases")
with_the_real_log = pytest.mark.parametrize("world", ["raft"], indirect=True)


@pytest.fixture(params=LOGS)
def world(request: pytest.FixtureRequest) -> Iterator[World]:
    """Three nodes that are members, with the log of that kind."""
    with World(nodes=3, seed=7, log=request.param, restarts=True) as made:
        made.form()
        yield made


def online(world: World, on: str) -> GroupId:
    group = world.make_group("sql", {"disk": [], "app": ["disk"]}, on=on)
    world.run_until(lambda: world.online_on(group) is not None)
    if world.online_on(group) != on:
        assert world.do(move(world, group, on)) is None
        world.run_until(lambda: world.online_on(group) == on)
    return group


def move(world: World, group: GroupId, to: str) -> MoveGroup:
    return MoveGroup(group=group, to=world.node(to).id, cause=MoveCause.ADMIN, because="for the story")


def follower(world: World) -> str:
    """A node that does not lead the log."""
    return next(machine.name for machine in world.nodes.values() if machine.id != world.leader)


@pytest.mark.parametrize(
    ("world", "ways"),
    [("raft", {"to": True}), ("ordered", {"to": False, "by": True}), ("disk-leases", {"by": True})],
    indirect=["world"],
)
def test_a_node_that_no_stream_reaches_loses_its_groups(world: World, ways: dict[str, bool]) -> None:
    deaf = follower(world)
    group = online(world, deaf)
    world.close_port(deaf, **ways)
    world.run_until(lambda: world.online_on(group) not in (None, deaf), limit_ms=20_000)

    assert deaf not in world.members()
    assert "cannot act" in world.config.nodes[world.node(deaf).id].down_because
    world.run_for(15_000)
    assert world.online_on(group) not in (None, deaf)
    world.open_ports()
    world.run_until(lambda: deaf in world.members(), limit_ms=20_000)


def test_a_coordinator_that_no_stream_reaches_is_followed_by_another(world: World) -> None:
    """Its groups go to the others; with a quorum disk it gives up nothing before somebody else can own the disk."""
    leader = world.nodes[world.leader or 1].name
    group = online(world, leader)
    world.close_port(leader, to=True, by=True)
    if world.quorum.on_disk:
        # It owns the disk, so it acts, and the others are the ones who cannot.
        world.run_until(lambda: world.members() == {leader}, limit_ms=30_000)
        assert world.online_on(group) == leader
    else:
        world.run_until(lambda: world.online_on(group) not in (None, leader), limit_ms=30_000)
    world.open_ports()
    world.settle(limit_ms=60_000)


@with_the_real_log
def test_nobody_lets_go_where_streams_work_for_nobody(world: World) -> None:
    """There is no cluster that could do better; what runs goes on, and so do its leases."""
    group = online(world, "n1")
    for name in ("n1", "n2", "n3"):
        world.close_port(name, to=True, by=True)
    world.run_for(30_000)
    assert world.running_on(group) == {"n1"}
    world.open_ports()
    world.settle(limit_ms=30_000)
    assert world.online_on(group) == "n1"


@with_the_real_log
def test_a_service_that_starts_behind_a_firewall_is_given_nothing(world: World) -> None:
    """It is heard, and its group prefers it; it comes home when the node can act."""
    name = follower(world)
    group = online(world, name)
    prefers = SetPreferredOwners(group=group, nodes=(world.node(name).id,))
    assert world.do(prefers) is None
    assert world.do(SetGroupProperties(group=group, common={"AutoFailbackType": 1})) is None
    world.crash(name)
    world.run_until(lambda: world.online_on(group) not in (None, name))
    world.close_port(name, to=True, by=True)
    world.start(name)
    before = world.config.nodes[world.node(name).id].incarnation
    world.run_for(20_000)

    assert world.config.nodes[world.node(name).id].incarnation == before
    assert world.online_on(group) not in (None, name)
    world.open_ports()
    world.run_until(lambda: world.online_on(group) == name, limit_ms=120_000)


@with_the_real_log
def test_a_node_with_a_full_disk_is_not_admitted_again(world: World) -> None:
    """However often its service is started."""
    name = follower(world)
    group = online(world, name)
    world.node(name).disk.full = True
    world.run_until(lambda: world.online_on(group) not in (None, name), limit_ms=20_000)
    before = world.config.nodes[world.node(name).id].incarnation
    for _ in range(5):
        world.run_for(2_000)
        world.start(name)
        assert world.config.nodes[world.node(name).id].incarnation == before
    world.node(name).disk.full = False
    world.start(name)
    world.run_until(lambda: name in world.members(), limit_ms=20_000)


@with_the_real_log
def test_a_group_that_its_owner_does_not_begin_is_taken_back(world: World) -> None:
    """Its resource monitor has died, and no other one starts."""
    name, other = (each.name for each in list(world.nodes.values())[:2])
    group = online(world, other)
    world.monitor_start_ms = 10**9
    world.kill_monitor(name, leaving=False)
    assert world.do(move(world, group, name)) is None
    world.run_until(lambda: world.config.groups[group].owned == world.node(name).id)
    world.run_until(lambda: world.online_on(group) not in (None, name), limit_ms=60_000)

    assert "has not begun it" in world.config.groups[group].placed_because


@with_the_real_log
def test_a_node_that_lets_go_by_itself_is_not_switched_off(world: World) -> None:
    """Also where nobody is declared down without that: it says itself that it holds nothing."""
    deaf = follower(world)
    group = online(world, deaf)
    administrator = Administrator(world)
    administrator.run(create_fence_device("pdu", world.node(deaf).id))
    administrator.run(require_fencing(1))
    world.run_until(lambda: not administrator.under_way)
    assert world.config.fencing_required
    assert world.config.fence_devices
    power = world.node(deaf).power
    world.close_port(deaf, to=True, by=True)
    world.run_until(lambda: world.online_on(group) not in (None, deaf), limit_ms=20_000)
    world.run_for(15_000)

    assert world.node(deaf).power == power


@with_the_real_log
def test_a_group_is_not_stopped_to_be_moved_to_a_node_that_cannot_act(world: World) -> None:
    """Whoever asks is told why, before the node is declared down."""
    deaf, home = follower(world), world.nodes[world.leader or 1].name
    group = online(world, home)
    epoch = world.config.groups[group].epoch
    world.close_port(deaf, to=True, by=True)
    world.run_for(3_500)
    assert deaf in world.members()
    refusal = world.do(move(world, group, deaf), on=home)

    assert refusal is not None
    assert refusal.code == "node-unfit"
    assert (world.online_on(group), world.config.groups[group].epoch) == (home, epoch)

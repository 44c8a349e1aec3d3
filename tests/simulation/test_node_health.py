"""Node health: a node that sends heartbeats but cannot act releases its groups, and rejoins when it is healthy."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.model.ids import GroupId
from clussvc.model.states import MoveCause
from clussvc.state.updates import MoveGroup, SetGroupProperties, SetPreferredOwners
from tests.simulation.components.administrator import Administrator, create_fence_device, require_fencing
from tests.simulation.components.health import ADMISSION_SLACK_MS
from tests.simulation.world import World

LOGS = ("raft", "ordered", "disk-leases")
with_the_real_log = pytest.mark.parametrize("world", ["raft"], indirect=True)


@pytest.fixture(params=LOGS)
def world(request: pytest.FixtureRequest) -> Iterator[World]:
    """Three member nodes, with each kind of log."""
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
    return MoveGroup(group=group, to=world.node(to).id, cause=MoveCause.ADMIN, because="test scenario")


def follower(world: World) -> str:
    """Return a node that is not the leader."""
    return next(machine.name for machine in world.nodes.values() if machine.id != world.leader)


@pytest.mark.parametrize(
    ("world", "ways"),
    [("raft", {"to": True}), ("ordered", {"to": False, "by": True}), ("disk-leases", {"by": True})],
    indirect=["world"],
)
def test_a_node_that_no_stream_reaches_loses_its_groups(world: World, ways: dict[str, bool]) -> None:
    blocked = follower(world)
    group = online(world, blocked)
    world.close_port(blocked, **ways)
    world.run_until(lambda: world.online_on(group) not in (None, blocked), limit_ms=20_000)

    assert blocked not in world.members()
    assert "is unhealthy" in world.config.nodes[world.node(blocked).id].down_because
    world.run_for(15_000)
    assert world.online_on(group) not in (None, blocked)
    world.open_ports()
    world.run_until(lambda: blocked in world.members(), limit_ms=20_000)


def test_coordinator_with_blocked_streams_is_replaced(world: World) -> None:
    """The coordinator's groups fail over. With a quorum disk it keeps them, because no other node can own the disk."""
    leader = world.nodes[world.leader or 1].name
    group = online(world, leader)
    world.close_port(leader, to=True, by=True)
    if world.quorum.on_disk:
        # The node owns the disk, so it can act and the others cannot.
        world.run_until(lambda: world.members() == {leader}, limit_ms=30_000)
        assert world.online_on(group) == leader
    else:
        world.run_until(lambda: world.online_on(group) not in (None, leader), limit_ms=30_000)
    world.open_ports()
    world.settle(limit_ms=60_000)


@with_the_real_log
def test_no_node_withdraws_when_all_streams_are_blocked(world: World) -> None:
    """No healthy cluster could take over, so resources keep running and their leases continue."""
    group = online(world, "n1")
    for name in ("n1", "n2", "n3"):
        world.close_port(name, to=True, by=True)
    world.run_for(30_000)
    assert world.running_on(group) == {"n1"}
    world.open_ports()
    world.settle(limit_ms=30_000)
    assert world.online_on(group) == "n1"


@with_the_real_log
def test_service_started_behind_a_firewall_gets_no_groups(world: World) -> None:
    """The node sends heartbeats and is the preferred owner. The group fails back only when the node is healthy."""
    name = follower(world)
    group = online(world, name)
    prefers = SetPreferredOwners(group=group, nodes=(world.node(name).id,))
    assert world.do(prefers) is None
    assert world.do(SetGroupProperties(group=group, common={"AutoFailbackType": 1})) is None
    world.crash(name)
    world.run_until(lambda: world.online_on(group) not in (None, name))
    world.close_port(name, to=True, by=True)
    world.start(name)
    epoch = world.config.groups[group].epoch
    # The node may be admitted once, before it has noticed the firewall.
    world.run_for(ADMISSION_SLACK_MS)
    before = world.config.nodes[world.node(name).id].incarnation
    world.run_for(20_000)

    member = world.config.nodes[world.node(name).id]
    assert (member.incarnation, member.up, world.config.groups[group].epoch) == (before, False, epoch)
    assert world.online_on(group) not in (None, name)
    world.open_ports()
    world.run_until(lambda: world.online_on(group) == name, limit_ms=120_000)


@with_the_real_log
def test_a_node_with_a_full_disk_is_not_admitted_again(world: World) -> None:
    """The node stays out however often its service is restarted."""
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
def test_group_is_reassigned_if_its_owner_does_not_start_it(world: World) -> None:
    """The owner's resource monitor has died, and no replacement starts."""
    name, other = (each.name for each in list(world.nodes.values())[:2])
    group = online(world, other)
    world.monitor_start_ms = 10**9
    world.kill_monitor(name, leaving=False)
    assert world.do(move(world, group, name)) is None
    world.run_until(lambda: world.config.groups[group].owned == world.node(name).id)
    world.run_until(lambda: world.online_on(group) not in (None, name), limit_ms=60_000)

    assert "did not start it" in world.config.groups[group].placed_because


@with_the_real_log
def test_node_that_withdraws_is_not_fenced(world: World) -> None:
    """This holds even if fencing is required, because the node itself announces that it runs nothing."""
    blocked = follower(world)
    group = online(world, blocked)
    administrator = Administrator(world)
    administrator.run(create_fence_device("pdu", world.node(blocked).id))
    administrator.run(require_fencing(1))
    world.run_until(lambda: not administrator.under_way)
    assert world.config.fencing_required
    assert world.config.fence_devices
    power = world.node(blocked).power
    world.close_port(blocked, to=True, by=True)
    world.run_until(lambda: world.online_on(group) not in (None, blocked), limit_ms=20_000)
    world.run_for(15_000)

    assert world.node(blocked).power == power


@with_the_real_log
def test_move_to_an_unhealthy_node_is_refused(world: World) -> None:
    """The move is refused with a reason before the node is declared down, and the group keeps running."""
    blocked, home = follower(world), world.nodes[world.leader or 1].name
    group = online(world, home)
    epoch = world.config.groups[group].epoch
    world.close_port(blocked, to=True, by=True)
    world.run_for(3_500)
    assert blocked in world.members()
    refusal = world.do(move(world, group, blocked), on=home)

    assert refusal is not None
    assert refusal.code == "node-unfit"
    assert (world.online_on(group), world.config.groups[group].epoch) == (home, epoch)

"""Restored, cloned and split quorum disks, and the reports about an unreachable disk."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.diagnostics.resilience import tolerates_failure
from clussvc.model.levels import LEVEL_MAX
from tests.simulation.components.machine import Machine
from tests.simulation.faults.cloned_disks import DETECTION_MS, disk_of, fork, isolate
from tests.simulation.quorum.test_disk import create
from tests.simulation.world import World


@pytest.fixture
def world() -> Iterator[World]:
    with World(nodes=2, seed=5, log="disk-leases", restarts=True) as made:
        made.form()
        assert made.config.level == LEVEL_MAX
        yield made


def roles(world: World) -> list[Machine]:
    """Return the disk's owner, then the standby."""
    return sorted(world.nodes.values(), key=lambda machine: machine.id != world.leader)


@pytest.mark.parametrize("renamed", [True, False], ids=["renamed", "in place"])
def test_the_owner_rewrites_a_restored_disk_without_stopping_anything(world: World, renamed: bool) -> None:
    owner, standby = roles(world)
    copy = disk_of(world).copy()
    create(world, "after the copy", on=owner.name)
    disk_of(world).restore(copy, renamed=renamed)
    world.run_for(DETECTION_MS)
    assert [node.incarnation for node in world.config.nodes.values()] == [1, 1]

    world.crash()
    standby.stored = []
    world.start(standby.name)
    world.settle()

    assert standby.config is not None and standby.config.group_named("after the copy") is not None


def test_a_restore_that_overwrites_only_the_log_is_noticed(world: World) -> None:
    """A slow restore reaches the log areas after the owner has rewritten them."""
    owner, standby = roles(world)
    disk = disk_of(world)
    before = disk.copy()
    create(world, "after the copy", on=owner.name)
    slots = {sector: data for sector, data in disk.copy().items() if sector < 512}
    disk.restore(before | slots, renamed=False)
    world.run_for(3_000)

    world.crash(owner.name)

    world.run_until(lambda: world.leader == standby.id, limit_ms=5_000)


@pytest.mark.parametrize("fault", ["unreachable", "hanging", "copy"])
def test_a_standby_reports_a_disk_that_it_could_not_take_over(world: World, fault: str) -> None:
    owner, standby = roles(world)
    disk = disk_of(world)
    assert tolerates_failure(world.config, "node", now_ms=0).safe
    if fault == "unreachable":
        disk.cut_off.add(standby.id)
    elif fault == "hanging":
        disk.stalled_until_us[standby.id] = world.scheduler.now_us + 4_000_000
    else:
        disk.private[standby.id] = disk.copy()

    world.run_until(lambda: bool(world.config.nodes[standby.id].quorum_trouble), limit_ms=4_000)

    (reason,) = tolerates_failure(world.config, "node", now_ms=0).because
    assert reason.startswith(f"Without {owner.name}, {standby.name} cannot use the quorum disk")
    disk.cut_off.clear()
    disk.private.clear()
    world.run_until(lambda: tolerates_failure(world.config, "node", now_ms=0).safe, limit_ms=10_000)


def test_an_isolated_standby_does_not_take_over_a_copy(world: World) -> None:
    owner, standby = roles(world)
    disk_of(world).private[standby.id] = disk_of(world).copy()
    world.run_for(1_000)
    isolate(world, standby)
    world.run_for(8_000)

    assert world.members() == {owner.name}


@pytest.mark.parametrize("streams_heal", [True, False], ids=["whole network", "heartbeats only"])
def test_one_of_two_disk_owners_stops_its_resources_when_they_reconnect(world: World, streams_heal: bool) -> None:
    first, second = world.nodes.values()
    if world.leader == first.id:
        world.stop_service(first.name)
        world.run_until(lambda: world.leader == second.id and not first.alive)
        world.start(first.name)
        world.settle()
    group = world.make_group("web", {"a": []}, on=second.name)
    world.run_until(lambda: world.online_on(group) == second.name)
    fork(world, second)
    world.run_until(lambda: world.running_on(group) == {first.name, second.name})

    if not streams_heal:
        world.close_port(second.name, to=True, by=True)
    world.heal()

    world.run_until(lambda: world.running_on(group) == {first.name}, limit_ms=7_000)
    world.open_ports()
    world.run_until(lambda: not second.forked and second.config == world.config and len(world.members()) == 2)
    assert world.running_on(group) == {first.name}

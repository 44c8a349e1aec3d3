"""In-place restarts of the service, both fast and too slow. RESTART_SEEDS sets the number of random scenarios."""

import os
from dataclasses import replace
from functools import partial

import pytest

from clussvc.groups.owner.restart_state import RestartState
from clussvc.model.settings import WAN
from clussvc.state.updates import SetClusterProperties
from clussvc.system import codec
from tests.simulation.checker import Violation
from tests.simulation.test_node_health import move, online
from tests.simulation.world import World


def restart(world, name, takes_ms, meanwhile=lambda: None, corrupt=lambda restart_state: restart_state):
    machine, reports = world.node(name), []
    world.run_until(
        lambda: not machine.inbox and isinstance(machine.core.restart_state(machine.clock.now_ms), RestartState)
    )
    left = codec.encode_value(corrupt(machine.core.restart_state(machine.clock.now_ms)))
    sent, monitors, machine.monitors = machine.heartbeats._native.statistics()["composed"], machine.monitors, {}
    world._end_service(machine)
    machine.monitors = monitors

    def connect(report):
        for monitor in monitors.values():
            monitor._environment = replace(monitor._environment, report=report)

    connect(lambda *arguments: reports.append(arguments))
    meanwhile()
    world.run_for(takes_ms)
    connect(deliver := partial(world._monitor_reported, machine, machine.generation))
    world._start(machine, codec.decode_value(RestartState, left), sent)
    for arguments in reports:
        deliver(*arguments)


@pytest.mark.parametrize("nodes", [1, 2, 3])
def test_restart_in_place_stops_and_starts_nothing(nodes):
    with World(nodes=nodes, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        group = online(world, "n1")
        world.run_for(20_000)
        before = world.config
        world.checker.starts = lambda *what: pytest.fail(f"started: {what}")
        for name in sorted(world.members()) * 2:
            restart(world, name, 4_500)
            world.run_for(20_000)
        assert world.online_on(group) == "n1"
        assert (world.config.nodes, world.config.groups) == (before.nodes, before.groups)


@pytest.mark.parametrize("seed", range(int(os.environ.get("RESTART_SEEDS", "7"))))
def test_restart_in_place_is_safe_under_random_faults(seed):
    with World(nodes=3, seed=seed, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        name, other, third = world.random.sample(["n1", "n2", "n3"], 3)
        group = online(world, name)
        faults = (
            lambda: None,
            lambda: world.partition({name}, {other, third}),
            lambda: world.cut_one_way(name, other),
            lambda: world.crash(other),
            lambda: world.fail_resource("sql-app"),
            lambda: world.command(move(world, group, third), on=other),
            lambda: world.command(SetClusterProperties(common={"TimingProfile": "lan"}, quicker=True), on=other),
        )
        chosen = [faults[seed % len(faults)], world.random.choice(faults[:3])]
        restart(world, name, world.random.randrange(14_000), lambda: [each() for each in chosen])
        world.run_for(15_000)
        world.heal()
        world.start()
        world.run_until(lambda: len(world.members()) == 3 and world.online_on(group) is not None)
        world.settle()


def test_checker_detects_a_lease_extended_during_the_restart():
    def corrupt(restart_state):
        return replace(
            restart_state,
            leases_until_ms={node: at_ms + 20_000 for node, at_ms in restart_state.leases_until_ms.items()},
        )

    with World(nodes=3, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        online(world, "n2")
        restart(world, "n2", 1_000, partial(world.partition, {"n2"}, {"n1", "n3"}), corrupt)
        with pytest.raises(Violation):
            world.run_for(30_000)


@pytest.mark.parametrize(("log", "why"), [("ordered", "its lease is too short"), ("disk-leases", "quorum disk")])
def test_restart_in_place_is_refused_with_a_short_lease_or_a_quorum_disk(log, why):
    with World(nodes=2, log=log) as world:
        world.form()
        world.run_for(3_000)
        assert why in world.node("n1").core.restart_state(world.node("n1").clock.now_ms)


@pytest.mark.parametrize("late", ["n1", "n2", "n3"])
def test_node_that_reads_a_slower_profile_late_keeps_its_lease(late):
    with World(nodes=3, log="raft") as world:
        world.form()
        world.run_for(1_000)
        world.command(SetClusterProperties(common={"TimingProfile": "wan"}), on="n1")
        world.run_for(1)
        world.stall(world.node(late), 100)
        world.run_for(10_000)
        assert world.config.timing == WAN
        assert [each.incarnation for each in world.config.nodes.values()] == [1, 1, 1]

"""Services that restart in place, quickly and too slowly, before the referee. RESTART_SEEDS asks for more stories."""

import os
from dataclasses import replace
from functools import partial

import pytest

from clussvc import codec
from clussvc.global_update.update import SetClusterProperties
from clussvc.groups.estate import Estate
from clussvc.model.settings import WAN
from tests.simulation.referee import Violation
from tests.simulation.test_fitness_stories import move, online
from tests.simulation.world import World


def restart(world, name, takes_ms, meanwhile=lambda: None, spoil=lambda estate: estate):
    machine, said = world.node(name), []
    world.run_until(lambda: not machine.inbox and isinstance(machine.core.estate(machine.clock.now_ms), Estate))
    left = codec.encode_value(spoil(machine.core.estate(machine.clock.now_ms)))
    sent, monitors, machine.monitors = machine.beacon._native.statistics()["composed"], machine.monitors, {}
    world._end_service(machine)
    machine.monitors = monitors

    def connect(report):
        for monitor in monitors.values():
            monitor._environment = replace(monitor._environment, report=report)

    connect(lambda *words: said.append(words))
    meanwhile()
    world.run_for(takes_ms)
    connect(hears := partial(world._monitor_says, machine, machine.generation))
    world._start(machine, codec.decode_value(Estate, left), sent)
    for words in said:
        hears(*words)


@pytest.mark.parametrize("nodes", [1, 2, 3])
def test_nothing_is_stopped_or_started(nodes):
    with World(nodes=nodes, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        group = online(world, "n1")
        world.run_for(20_000)
        before = world.config
        world.referee.starts = lambda *what: pytest.fail(f"started: {what}")
        for name in sorted(world.members()) * 2:
            restart(world, name, 4_500)
            world.run_for(20_000)
        assert world.online_on(group) == "n1"
        assert (world.config.nodes, world.config.groups) == (before.nodes, before.groups)


@pytest.mark.parametrize("seed", range(int(os.environ.get("RESTART_SEEDS", "7"))))
def test_whatever_happens_meanwhile(seed):
    with World(nodes=3, seed=seed, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        name, other, third = world.random.sample(["n1", "n2", "n3"], 3)
        group = online(world, name)
        troubles = (
            lambda: None,
            lambda: world.partition({name}, {other, third}),
            lambda: world.cut_one_way(name, other),
            lambda: world.crash(other),
            lambda: world.fail_resource("sql-app"),
            lambda: world.command(move(world, group, third), on=other),
            lambda: world.command(SetClusterProperties(common={"TimingProfile": "lan"}, quicker=True), on=other),
        )
        chosen = [troubles[seed % len(troubles)], world.random.choice(troubles[:3])]
        restart(world, name, world.random.randrange(14_000), lambda: [each() for each in chosen])
        world.run_for(15_000)
        world.heal()
        world.start()
        world.run_until(lambda: len(world.members()) == 3 and world.online_on(group) is not None)
        world.settle()


def test_the_referee_would_catch_a_lease_that_grows_on_the_way():
    def spoil(estate):
        return replace(estate, leases_until_ms={node: at_ms + 20_000 for node, at_ms in estate.leases_until_ms.items()})

    with World(nodes=3, timing=WAN, log="raft") as world:
        world.form(limit_ms=200_000)
        online(world, "n2")
        restart(world, "n2", 1_000, partial(world.partition, {"n2"}, {"n1", "n3"}), spoil)
        with pytest.raises(Violation):
            world.run_for(30_000)


@pytest.mark.parametrize(("log", "why"), [("ordered", "its lease is too short"), ("disk-leases", "quorum disk")])
def test_where_it_is_refused(log, why):
    with World(nodes=2, log=log) as world:
        world.form()
        world.run_for(3_000)
        assert why in world.node("n1").core.estate(world.node("n1").clock.now_ms)


@pytest.mark.parametrize("late", ["n1", "n2", "n3"])
def test_a_node_that_reads_late_of_a_slower_profile_keeps_its_lease(late):
    with World(nodes=3, log="raft") as world:
        world.form()
        world.run_for(1_000)
        world.command(SetClusterProperties(common={"TimingProfile": "wan"}), on="n1")
        world.run_for(1)
        world.stall(world.node(late), 100)
        world.run_for(10_000)
        assert world.config.timing == WAN
        assert [each.incarnation for each in world.config.nodes.values()] == [1, 1, 1]

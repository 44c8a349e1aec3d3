"""Random and chosen scenarios for groups that need no quorum, and deliberate bugs that they must catch."""

import pytest

from clussvc.core.resources import LocalResources
from clussvc.groups.autonomy import held, permits
from clussvc.groups.autonomy.held import HeldInstances
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.resources.monitor_pool import MonitorPool
from clussvc.state import updates
from tests.simulation.autonomy.scenario import FARM, SERVER, SETTLE_MS, FarmWorld, Scenario
from tests.simulation.checker import Violation
from tests.simulation.mutations.base import broken_by
from tests.simulation.outages.table import recorded_outages

ALL = {"n1", "n2", "n3"}


@pytest.mark.parametrize("seed", range(1, 7))
def test_random_scenario(seed):
    Scenario(seed).run()


def farm(**common):
    world = FarmWorld(nodes=3, seed=1)
    world.open_farm(**common)
    return world


def instance_on(world, name):
    return next(group for group in world.config.instances_of(FARM) if group.owner == world.node(name).id)


def isolate(world, name):
    world.partition({name}, ALL - {name})
    world.run_for(SETTLE_MS)


def test_a_cut_off_host_keeps_running_and_has_no_outage():
    world = farm()
    starts = world.starts.copy()
    isolate(world, "n3")
    assert world.serving() == ALL
    world.heal()
    world.run_for(SETTLE_MS)

    assert world.starts == starts
    instance = instance_on(world, "n3")
    assert [] == [outage for outage in recorded_outages(world) if outage.subject == instance.id]


def test_a_missed_change_restarts_the_instance_when_it_returns():
    world = farm()
    isolate(world, "n3")
    assert world.do(updates.SetResourceProperties(resource=SERVER, private={"CommandLine": "new"})) is None
    world.heal()
    world.run_for(SETTLE_MS)

    server = f"{SERVER}#{instance_on(world, 'n3').instance}"
    assert (world.serving(), world.started_with["n3", server]) == (ALL, {"CommandLine": "new"})


def test_an_instance_that_a_spare_has_taken_stops_before_another_one_starts():
    world = farm(MaxInstances=2)
    cut_off, lost = sorted(world.serving())
    isolate(world, cut_off)
    assert world.serving() == ALL
    world.behaviour.stop_ms = (8_000, 8_000)
    world.crash(lost)
    world.heal()
    world.run_for(3 * SETTLE_MS)

    assert world.serving() == ALL - {lost}
    assert all(world.recorded_online(instance.id) for instance in world.config.instances_of(FARM))


def test_the_last_host_retries_a_server_that_has_no_restarts_left():
    world = farm()
    world.crash("n2", "n3")
    server = f"{SERVER}#{instance_on(world, 'n1').instance}"
    world.behaviour.dead.add(server)
    world.node("n1").monitors["autonomous"].fail(server)
    world.run_for(30_000)
    assert not world.serving()
    world.behaviour.dead.clear()

    world.run_until(lambda: world.serving() == {"n1"}, limit_ms=120_000)


def test_a_host_starts_alone_after_a_clean_reboot_but_not_after_a_drain():
    world = farm()
    assert world.do(updates.PauseNode(node=world.node("n2").id)) is None
    world.stop_service("n1")
    world.stop_service("n2")
    world.run_for(SETTLE_MS)
    world.crash()
    world.partition({"n1"}, {"n2"})
    world.start("n1", "n2")
    world.run_for(SETTLE_MS)

    assert world.serving() == {"n1"}


def test_a_host_remembers_the_stop_that_it_learned_from_a_peer():
    world = FarmWorld(nodes=4, seed=1)
    world.open_farm()
    world.crash("n4")
    world.run_for(SETTLE_MS)
    assert world.do(updates.OfflineGroup(group=instance_on(world, "n4").id), on="n1") is None
    world.crash("n2", "n3")
    world.run_for(SETTLE_MS)
    world.knows_of_stop.add("n4")
    world.start("n4")
    world.run_for(SETTLE_MS)
    assert world.serving() == {"n1"}

    world.crash()
    world.start("n4")
    world.run_for(SETTLE_MS)
    assert not world.serving()


@pytest.mark.parametrize("how", ["stop", "evict", "pause"])
def test_a_cut_off_host_obeys_the_roster_despite_a_peer_that_knows_less(how):
    world = FarmWorld(nodes=5, seed=1)
    world.open_farm()
    world.partition({"n5"}, ALL | {"n4"})
    world.run_for(SETTLE_MS)
    world.partition({"n4"}, {"n5"}, ALL)
    world.run_for(SETTLE_MS)
    world.broadcast_roster("n1")
    world.run_for(2_000)
    assert "n5" in world.serving()
    changes = {
        "stop": updates.OfflineGroup(group=instance_on(world, "n5").id),
        "evict": updates.EvictNode(node=world.node("n5").id),
        "pause": updates.PauseNode(node=world.node("n5").id),
    }
    assert world.do(changes[how], on="n1") is None
    world.broadcast_roster("n1")
    world.knows_of_stop.add("n5")

    world.crash(*ALL, "n5")
    world.heal()
    world.start("n5")
    world.run_for(SETTLE_MS)

    assert world.serving() == {"n4"}


def test_running_instances_adopt_the_setting_one_at_a_time():
    world = farm(QuorumRequired=1)
    assert world.do(updates.SetGroupProperties(group=FARM, common={"QuorumRequired": 0})) is None
    counts = set()
    for _ in range(500):
        world.run_for(10)
        counts.add(len(world.serving()))
    assert counts == {2, 3}

    isolate(world, "n3")
    assert world.serving() == ALL


def test_a_group_that_requires_quorum_stops_without_it():
    world = farm()
    assert world.do(updates.SetGroupProperties(group=FARM, common={"QuorumRequired": 1})) is None
    world.run_for(2_000)
    isolate(world, "n3")

    assert world.serving() == {"n1", "n2"}


def first_seeds():
    for seed in range(1, 13, 2):
        Scenario(seed).run()


def _forgets(stored, answers, conclude=permits.conclude):
    return conclude(permits.Permit(), answers)


def _asks_nobody(stored, answers, conclude=permits.conclude):
    return conclude(stored, ())


REMEMBERS = test_a_host_remembers_the_stop_that_it_learned_from_a_peer
MUTATIONS = {
    "a lost lease stops all monitors": (first_seeds, "last host", (MonitorPool, "leased", lambda pool: [*pool])),
    "a new epoch starts afresh": (first_seeds, "one instance", (OwnedGroups, "_continues", lambda *_: False)),
    "nothing starts alone": (first_seeds, "last host", (LocalResources, "peers_consulted", lambda *_: None)),
    "no peer is asked": (REMEMBERS, "stays stopped", (permits, "conclude", _asks_nobody)),
    "the permit is not stored": (REMEMBERS, "stays stopped", (permits, "conclude", _forgets)),
    "the permit is ignored": (REMEMBERS, "stays stopped", (HeldInstances, "_detached", lambda _, __, own, ___: own)),
    "an older permit ends an exclusion": (
        lambda: test_a_cut_off_host_obeys_the_roster_despite_a_peer_that_knows_less("stop"),
        "stays stopped",
        (permits.Permit, "updated", lambda own, other: max(own, other, key=lambda permit: permit.position)),
    ),
    "a sibling does not wait": (
        test_an_instance_that_a_spare_has_taken_stops_before_another_one_starts,
        "one instance",
        (HeldInstances, "_withheld", lambda *_: []),
    ),
    "no instance is kept": (first_seeds, "last host", (held, "own_instances", lambda *_: [])),
}


@pytest.mark.parametrize("name", MUTATIONS)
def test_mutation_is_detected(name):
    scenario, rule, change = MUTATIONS[name]
    with broken_by(change)(), pytest.raises(Violation, match=f"^{rule}"):
        scenario()

"""What ends or limits a measured wait, and predicted against simulated outages."""

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.prediction import Loss, expected_outages
from clussvc.model.facts.resources.details import Started
from clussvc.model.objects.groups import Group
from clussvc.model.settings import auto_timing
from clussvc.state.apply import groups as group_rules
from clussvc.state.updates import (
    AdoptDefaults,
    ConfirmNodeDown,
    NodeFenced,
    OnlineGroup,
    SetClusterProperties,
    SetGroupProperties,
    SetLevel,
)
from tests.simulation.mutations.base import broken_by
from tests.simulation.test_node_health import move
from tests.simulation.test_suspension import pause
from tests.simulation.waiting.hindsight import Fault, add_fence_devices, outages_ms, start_group
from tests.simulation.world import FenceAgent, World, new_resource

CRASH, PAUSE = Fault("crash", "n1"), Fault("pause", "n1", 3_000)


@pytest.fixture
def world():
    with World(nodes=3) as formed:
        formed.form()
        yield formed


def configure(world, group, **common):
    assert world.do(SetGroupProperties(group=group, common=common)) is None


def predicted(world, group):
    return expected_outages(world.config, [world.config.groups[group]], 0)[group]


def start_group_with_former_delay(world, name, start_ms):
    """Start a group as a conversion leaves it: its FailoverDelay is 0, although nobody has set that."""
    with broken_by((group_rules, "Group", lambda **fields: Group(**{**fields, "failover_delay_s": 0})))():
        return start_group(world, name, start_ms)


def problem_of(world, name):
    machine = world.node("n2")
    view = machine.core.view(machine.clock.now_ms)
    now_ms = world.entries[-1][0].at_ms
    return next(problem for problem in Assessment(world.config, view, now_ms).problems if problem.group == name)


def assert_predicts_the_crash(world, *groups):
    world.run_for(1_000)
    expected = {group: predicted(world, group).total_ms for group in groups}
    measured = outages_ms(world, Fault("crash", world.online_on(groups[0])), groups)
    assert expected == pytest.approx(measured, abs=300, rel=0.05)
    return measured


def test_a_light_group_leaves_at_once_while_a_slow_one_keeps_its_node_from_being_fenced(world):
    add_fence_devices(world)
    slow, light = start_group(world, "slow", 10_000), start_group(world, "light", 50)

    outages = outages_ms(world, Fault("pause", "n1", 7_000), [slow, light])

    assert outages[light] < 1_500
    assert outages[slow] < 8_000
    assert world.node("n1").power == 0
    outages_ms(world, Fault("isolation", "n1", 10_000), [slow])
    assert world.node("n1").power == 1


@pytest.mark.parametrize("proof", ["confirmed", "fenced", "rebooted"])
def test_nobody_waits_for_an_owner_that_turns_out_to_be_gone(world, proof):
    group = start_group(world, "slow", 8_000)
    world.crash("n1")
    world.run_for(2_000)
    assert not world.running_on(group)
    assert problem_of(world, "slow").summary == "slow waits for n1"

    node = world.config.node_named("n1")
    if proof == "rebooted":
        world.monitor_start_ms = 5_000
        world.start("n1")
    else:
        fenced = NodeFenced(node=node.id, incarnation=node.incarnation, because="by hand")
        assert world.do(fenced if proof == "fenced" else ConfirmNodeDown(node=node.id), on="n2") is None
    world.run_for(500)

    assert world.running_on(group) in ({"n2"}, {"n3"})


def test_a_group_that_would_restart_anyway_does_not_wait(world):
    world.behaviour.online_detail["slow-r0"] = Started(is_suspendable=False, proves_readiness=True)
    group = start_group(world, "slow", 5_000)

    assert assert_predicts_the_crash(world, group)[group] < 6_500


def test_a_resource_that_is_added_to_a_running_group_counts(world):
    group = start_group(world, "app", 50)
    world.behaviour.own_start_ms["app-late"] = 5_000
    assert world.do(new_resource("app", "late", group)) is None
    assert world.do(OnlineGroup(group=group)) is None
    world.run_for(6_000)

    assert outages_ms(world, PAUSE, [group])[group] < 4_000
    assert predicted(world, group).start_ms == pytest.approx(5_000, abs=50), "a resume is no start"


def test_the_wait_respects_a_recovery_time_unless_it_was_set(world):
    fitted, stubborn = start_group(world, "fitted", 6_000), start_group(world, "stubborn", 6_000)
    configure(world, fitted, RecoveryTime=10_000)
    configure(world, stubborn, RecoveryTime=10_000, FailoverDelay=5)
    assert [predicted(world, group).misses_recovery_time for group in (fitted, stubborn)] == [False, True]

    outages = assert_predicts_the_crash(world, fitted, stubborn)

    assert 8_500 < outages[fitted] < 10_000 < outages[stubborn]


@pytest.mark.parametrize("kind", ["FirmDependencies", "FirmLocalDependencies"])
@pytest.mark.parametrize("starts_ms", [(50, 5_000), (5_000, 50)])
def test_dependent_groups_ride_through_a_pause_together(world, kind, starts_ms):
    provider, dependent = start_group(world, "db", starts_ms[0]), start_group(world, "app", starts_ms[1])
    configure(world, dependent, **{kind: ("db",)})

    assert max(outages_ms(world, PAUSE, [provider, dependent]).values()) < 4_000
    assert_predicts_the_crash(world, provider, dependent)


@pytest.mark.parametrize("setting", ["FencingRequired", "FencingTieBreaker"])
def test_fencing_is_measured_and_predicted(setting):
    with World(nodes=3 if setting == "FencingRequired" else 2, log="raft") as world:
        world.form()
        add_fence_devices(world)
        world.agents |= {f"pdu-n{number}": FenceAgent(takes_ms=2_000) for number in (1, 2, 3)}
        assert world.do(SetClusterProperties(common={setting: 1, "FencingTieDelay": 2})) is None
        group = start_group(world, "slow", 7_000)
        assert "fence device is unknown" in predicted(world, group).text
        outages_ms(world, CRASH, [group])
        world.start("n1")
        world.run_for(5_000)

        assert not predicted(world, group).unknowns
        assert_predicts_the_crash(world, group)


@pytest.mark.parametrize("log", ["raft", "disk-leases", "disk-reservations"])
@pytest.mark.parametrize("owner", ["n1", "n2"])
def test_the_prediction_holds_with_each_quorum(log, owner):
    with World(nodes=3, log=log) as world:
        world.form()
        groups = start_group(world, "light", 50, on=owner), start_group(world, "slow", 2_000, 2_000, on=owner)
        assert_predicts_the_crash(world, *groups)


def test_an_upgraded_cluster_waits_from_level_5_on_and_knows_the_starts_from_before():
    with World(nodes=3, upgrading=True) as world:
        world.form()
        group, hurried = start_group_with_former_delay(world, "slow", 5_000), start_group(world, "hurried", 5_000)
        configure(world, hurried, FailoverDelay=0)
        world.run_for(1_000)
        assert predicted(world, group).wait_ms == 0

        assert world.do(SetLevel(level=5)) is None

        outages_ms(world, PAUSE, [group, hurried])
        assert world.online_on(group) == "n1" != world.online_on(hurried)


@pytest.mark.parametrize("adopts", [False, True])
def test_a_pause_lengthens_the_lease_for_a_slow_group_until_it_gets_the_measured_wait(adopts):
    with World(nodes=3, timing=auto_timing(500), upgrading=True) as world:
        world.form()
        group = start_group_with_former_delay(world, "slow", 3_000)
        if adopts:
            assert world.do(AdoptDefaults()) is None
        world.run_for(1_000)

        outages_ms(world, Fault("pause", "n1", 2_000), [group])

        assert (world.config.timing.lease_ms == 500) == adopts


def test_a_provider_stays_for_the_delay_of_its_dependent_unless_it_has_its_own(world):
    provider, dependent = start_group(world, "db", 50), start_group(world, "app", 50)
    configure(world, dependent, FirmLocalDependencies=("db",), FailoverDelay=20)
    outages_ms(world, PAUSE, [provider, dependent])
    assert world.behaviour.data.resumes == 2

    configure(world, provider, FailoverDelay=1)
    assert assert_predicts_the_crash(world, provider, dependent)[dependent] < 3_000


def test_a_recovery_time_covers_the_node_of_a_provider(world):
    start_group(world, "db", 5_000)
    dependent = start_group(world, "app", 500, on="n2")
    configure(world, dependent, FirmDependencies=("db",))
    assert "Without n1, it would be down for about 11 s" in predicted(world, dependent).text
    configure(world, dependent, RecoveryTime=3_000)

    outage = predicted(world, dependent)

    assert (outage.node, outage.misses_recovery_time) == ("n1", True)
    assert outage in Loss(world.config, [world.node("n1").id], 0).outages()


def test_with_required_fencing_a_set_delay_wins_until_a_move_ends_it(world):
    add_fence_devices(world)
    assert world.do(SetClusterProperties(common={"FencingRequired": 1})) is None
    patient, hurried = start_group(world, "patient", 50), start_group(world, "hurried", 50)
    configure(world, patient, FailoverDelay=20)
    configure(world, hurried, RecoveryTime=6_000)
    world.suspend("n1")
    world.run_for(8_000)
    assert world.node("n1").power == 0
    assert "FailoverDelay, in about 12 s" in problem_of(world, "patient").cause

    assert world.do(move(world, patient, "n2"), on="n2") is None
    world.run_until(lambda: world.online_on(patient) == "n2", limit_ms=2_000)


def test_a_pause_of_all_nodes_does_not_lengthen_the_failback_delay(world):
    for _ in range(2):
        pause(world, "n1", "n2", "n3")
        world.run_for(2_000)

    machine = world.node("n1")
    assert [uptime.losses for uptime in machine.core.view(machine.clock.now_ms).trials.values()] == [0, 0, 0]

"""What an owner reports about a group whose resources run: their own problems, its pauses and its isolation."""

import pytest

from clussvc.core.events import MonitorReported, WitnessChecked, WitnessPinged
from clussvc.groups.resources.monitor_pool import DEFAULT_MONITOR
from clussvc.model.facts.serving import OwnerCutOff, OwnerHeardNobody, OwnerPaused, ResourceNotServing
from clussvc.model.monitor_messages import MonitorDied, ServingChanged
from clussvc.model.settings import VM
from clussvc.state.updates import ReportServing, SetClusterProperties
from tests.simulation.components.scheduler import WALL_START_MS
from tests.simulation.world import World


@pytest.fixture
def world():
    with World(nodes=3, timing=VM) as made:
        made.form()
        yield made


def running_group(world):
    group = world.make_group("web", {"app": []}, on="n1")
    world.run_until(lambda: world.online_on(group) is not None)
    world.run_for(1_000)
    return group


def gaps(world):
    updates = {proposal.request: proposal.update for proposal, _, _ in world.entries}.values()
    return [gap for update in updates if isinstance(update, ReportServing) for gap in update.gaps]


def lengths_ms(gap):
    return gap.latest_ago_ms - gap.earliest_end_ago_ms, gap.earliest_ago_ms - gap.ended_ago_ms


def report(world, problem):
    machine = world.node("n1")
    now_ms = machine.core._context.now_ms
    (resource,) = world.config.resources
    change = ServingChanged(
        resource=resource, key="check", problem=problem, earliest_ms=now_ms, likely_ms=now_ms, latest_ms=now_ms
    )
    machine.monitors[DEFAULT_MONITOR].send_report(change)


def test_a_problem_is_reported_when_it_begins_and_when_it_ends(world):
    group = running_group(world)

    report(world, "HTTP 500")
    world.run_for(5_000)
    report(world, "")
    world.run_for(1_000)

    began, ended = gaps(world)
    assert (group, None) == (began.group, began.ended_ago_ms)
    assert "HTTP 500" == ResourceNotServing.within(began.cause).problem
    assert began.key == ended.key
    assert 5_000 == pytest.approx(lengths_ms(ended)[0], abs=VM.heartbeat_interval_ms)


def test_a_problem_outlasts_a_suspension(world):
    running_group(world)
    report(world, "HTTP 500")
    world.run_for(1_000)

    for name in ("n1", "n2", "n3"):
        world.suspend(name)
    world.run_for(3 * VM.lease_ms)
    for name in ("n1", "n2", "n3"):
        world.resume(name)
    world.run_for(10_000)

    assert [True, False, True] == [gap.ended_ago_ms is None for gap in gaps(world)]


def test_a_pause_within_the_lease_lies_within_its_bounds(world):
    group = running_group(world)

    world.suspend("n1")
    world.run_for(900)
    world.resume("n1")
    world.run_for(2_000)

    (gap,) = gaps(world)
    shortest_ms, longest_ms = lengths_ms(gap)
    assert group == gap.group
    assert OwnerPaused.occurs_in(gap.cause)
    assert shortest_ms <= 900 <= longest_ms <= shortest_ms + VM.heartbeat_interval_ms


@pytest.mark.parametrize("paused", [(), ("n2",)])
def test_a_cut_within_the_lease_lies_within_its_bounds(world, paused):
    group = running_group(world)

    world.partition({"n1"}, {"n2", "n3"})
    for name in paused:
        world.suspend(name)
    world.run_for(1_000)
    for name in paused:
        world.resume(name)
    world.heal()
    world.run_for(2_000)

    (gap,) = (gap for gap in gaps(world) if gap.group == group)
    shortest_ms, longest_ms = lengths_ms(gap)
    assert OwnerHeardNobody.occurs_in(gap.cause)
    assert shortest_ms <= 1_000 <= longest_ms <= 1_000 + 2 * VM.heartbeat_interval_ms
    estimate_ms = gap.began_ago_ms - gap.ended_ago_ms
    assert estimate_ms == pytest.approx(500 if paused else 1_000, abs=VM.heartbeat_interval_ms)


def test_a_cut_or_a_pause_of_other_nodes_is_no_downtime(world):
    group = running_group(world)

    world.partition({"n2"}, {"n1", "n3"})
    world.run_for(1_000)
    world.heal()
    world.run_for(2_000)
    for name in ("n2", "n3"):
        world.suspend(name)
    world.run_for(1_000)
    for name in ("n2", "n3"):
        world.resume(name)
    world.run_for(2_000)

    assert [] == [gap for gap in gaps(world) if gap.group == group]


def test_a_delay_of_the_core_alone_is_no_downtime(world):
    running_group(world)

    world.stall(world.node("n1"), 900)
    world.run_for(3_000)

    assert [] == gaps(world)


@pytest.mark.parametrize("answers_pings", [True, False])
def test_a_sole_voter_that_loses_the_witness_keeps_its_group_and_reports_it_as_down(answers_pings):
    with World(nodes=2, log="raft") as world:
        world.form()
        world.choose_witness()
        group = running_group(world)
        world.crash("n2")
        world.run_until(lambda: len(world.config.voters) == 1)
        world.run_for(3_000)
        machine = world.node("n1")
        now_ms, incarnation = machine.core._context.now_ms, world.config.nodes[machine.id].incarnation

        world.post(machine, WitnessChecked(problem="it rejects the credential"))
        world.run_for(1_000)
        assert [] == gaps(world)
        silence = WitnessPinged(answered_ms=now_ms, unanswered_ms=now_ms + 200)
        world.post(machine, silence if answers_pings else WitnessChecked(problem="no answer", silent_ms=800))
        world.run_for(5_000)
        world.post(machine, WitnessChecked(problem="", response_ms=1))
        world.run_for(1_000)

        began, ended = gaps(world)
        assert OwnerCutOff.occurs_in(began.cause)
        assert 6_000 == pytest.approx(lengths_ms(ended)[0], abs=300)
        assert world.online_on(group) is not None
        assert incarnation == world.config.nodes[machine.id].incarnation


def test_a_monitor_that_dies_while_the_service_is_frozen_is_dated_by_the_freeze(world):
    group = running_group(world)
    world.freeze("n1")
    world.run_for(10)
    world.kill_monitor("n1", DEFAULT_MONITOR, leaving=False)
    killed_ms = WALL_START_MS + world.now_ms
    world.run_for(VM.heartbeat_interval_ms + 200)
    world.thaw("n1")
    world.run_for(1_000)

    (outage,) = world.config.outages.groups[group].outages
    assert outage.began_ms <= killed_ms <= outage.latest_ms


def test_a_stalled_node_may_have_served_until_the_lease_of_its_former_timing_ended(world):
    running_group(world)
    assert world.do(SetClusterProperties(common={"TimingProfile": "fast"}, quicker=True)) is None
    machine = world.node("n1")
    world.run_until(lambda: machine.core.config.timing.lease_ms < VM.lease_ms)
    lease_until_ms = machine.monitors[DEFAULT_MONITOR].lease_until_ms
    world.stall(machine, 2 * VM.lease_ms)
    world.run_until(lambda: machine.core.outage is not None)

    assert machine.core.outage.began_ms + machine.core.outage.uncertainty_ms >= lease_until_ms


def test_a_monitor_that_is_reported_after_its_cleanup_is_dated_by_its_exit(world):
    group = running_group(world)
    machine = world.node("n1")
    died = MonitorDied(why="it was killed", at_ms=machine.clock.now_ms)
    exited_ms = WALL_START_MS + world.now_ms
    machine.monitors[DEFAULT_MONITOR].kill(leaving=True)
    world.post_later(machine, 200, MonitorReported(monitor=DEFAULT_MONITOR, report=died))
    world.run_for(1_000)

    (outage,) = world.config.outages.groups[group].outages
    assert exited_ms == pytest.approx(outage.began_ms, abs=2)

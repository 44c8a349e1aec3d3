"""A resource does not pay for the crash of a monitor that it shares, and a monitor that keeps crashing is left."""

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.groups.resources.monitor_pool import SUCCESSOR_WAIT_MS
from clussvc.groups.resources.restart_policy import CRASHES_TOLERATED
from clussvc.model.facts.nodes.releasing import MonitorDoesNotStart
from clussvc.model.facts.resources.causes import MonitorFailed
from clussvc.model.ids import GroupId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.settings import LAN
from clussvc.model.states import NodePhase
from clussvc.state import updates
from tests.simulation.world import World

WEB, DB = GroupId("g-WEB"), GroupId("g-DB")
at_each_level = pytest.mark.parametrize("world", [LEVEL_MIN, LEVEL_MAX], indirect=True)


@pytest.fixture
def world(request):
    with World(nodes=3, seed=5, timing=LAN, upgrading=getattr(request, "param", LEVEL_MAX) == LEVEL_MIN) as world:
        world.form()
        world.make_group("WEB", {"ip": [], "app": ["ip"]}, on="n1")
        world.make_group("DB", {"app": []}, on="n1")
        world.run_until(lambda: owners(world) == {"n1"})
        world.run_for(6_000)
        yield world


def owners(world):
    return {world.online_on(WEB), world.online_on(DB)}


def crash(world, node="n1", monitor="", times=1):
    for _ in range(times):
        world.kill_monitor(node, monitor, leaving=False)
        world.run_for(3_000)


def configure(world, name, **common):
    assert world.do(updates.SetResourceProperties(resource=world.resource(name), common=common)) is None


def problems(world):
    machine = world.node("n2")
    view = machine.core.view(machine.clock.now_ms)
    return Assessment(machine.config, view, machine.clock.wall_ms).problems


def subjects(world):
    return [(problem.code, problem.object, problem.count) for problem in problems(world)]


@at_each_level
def test_victims_keep_their_restarts(world):
    configure(world, "WEB app", RestartThreshold=1)
    configure(world, "DB app", RestartThreshold=0)
    crash(world, times=CRASHES_TOLERATED)
    assert owners(world) == {"n1"}

    world.fail_resource("WEB app")
    world.run_for(3_000)
    assert owners(world) == {"n1"}


@at_each_level
def test_status_has_one_problem_about_the_monitor(world):
    crash(world, times=2)

    assert subjects(world) == [("monitor-died", "n1", 2)]


def test_a_later_failure_of_a_victim_is_its_first(world):
    crash(world, times=2)
    world.fail_resource("WEB app")
    world.run_for(3_000)

    assert sorted(subjects(world)) == [("monitor-died", "n1", 2), ("resource-recovered", "WEB app", 1)]


def test_a_victim_that_may_not_restart_is_reported_as_failed(world):
    configure(world, "DB app", RestartAction=0)
    crash(world)

    assert subjects(world) == [("resource-failed", "DB app", 1), ("monitor-died", "n1", 1)]


@at_each_level
def test_groups_leave_a_monitor_that_keeps_crashing(world):
    crash(world, times=CRASHES_TOLERATED + 1)

    assert owners(world) <= {"n2", "n3"}
    assert subjects(world) == [("monitor-died", "n1", CRASHES_TOLERATED + 1)]


def test_that_move_is_not_a_failover_of_theirs(world):
    crash(world, times=CRASHES_TOLERATED + 1)

    assert [world.config.groups[group].failovers for group in (WEB, DB)] == [(), ()]


def test_crashes_that_follow_a_group_to_every_node_count_as_its_failovers(world):
    visited = []
    while not world.config.groups[WEB].failovers:
        owner = world.online_on(WEB)
        assert owner not in visited
        visited.append(owner)
        crash(world, owner, times=CRASHES_TOLERATED + 1)

    assert sorted(visited) == ["n1", "n2", "n3"]


def test_the_problem_ends_with_the_restart_period(world):
    for name in ("WEB ip", "WEB app", "DB app"):
        configure(world, name, RestartPeriod=5_000)
    crash(world)
    assert subjects(world) == [("monitor-died", "n1", 1)]
    world.run_for(3_000)

    assert subjects(world) == []


def test_a_resource_pays_for_the_crash_of_its_separate_monitor(world):
    own = world.resource("DB app")
    configure(world, "DB app", SeparateMonitor=1, RestartThreshold=1)
    for update in (updates.OfflineResource(resource=own), updates.OnlineResource(resource=own)):
        assert world.do(update) is None
        world.run_for(3_000)
    crash(world, monitor=own, times=2)

    assert world.online_on(DB) in ("n2", "n3")
    assert len(world.config.groups[DB].failovers) == 1
    assert subjects(world) == [("resource-recovered", "DB app", 2)]


def test_a_successor_that_starts_slowly_does_not_cost_the_lease(world):
    incarnation = world.config.nodes[world.node("n1").id].incarnation
    world.monitor_start_ms = 4 * LAN.lease_ms
    crash(world)

    assert owners(world) == {"n1"}
    assert world.config.nodes[world.node("n1").id].incarnation == incarnation


def test_the_wait_for_a_successor_is_bounded(world):
    world.monitor_start_ms = 10**9
    crash(world)

    world.run_until(lambda: world.node("n1").core.phase is not NodePhase.MEMBER, limit_ms=SUCCESSOR_WAIT_MS)


def test_leftovers_that_can_act_get_no_time_beyond_the_lease(world):
    world.monitor_start_ms = 4 * LAN.lease_ms
    world.kill_monitor("n1", leaving=True)

    world.run_until(lambda: bool(world.fenced), limit_ms=LAN.lease_ms + LAN.release_budget_ms + 100)


def crash_at_each_start(world, monkeypatch, monitor=""):
    start_monitor = world._start_monitor

    def start_and_crash(machine, name):
        start_monitor(machine, name)
        if (machine.name, name) == ("n1", monitor):
            world.scheduler.later(world.monitor_start_ms / 2, lambda: world.kill_monitor("n1", name, leaving=False))

    monkeypatch.setattr(world, "_start_monitor", start_and_crash)


@at_each_level
def test_groups_leave_a_monitor_that_cannot_start(world, monkeypatch):
    crash_at_each_start(world, monkeypatch)
    crash(world)
    world.run_for(SUCCESSOR_WAIT_MS)

    assert owners(world) <= {"n2", "n3"}
    assert not world.fenced
    assert [problem.object for problem in problems(world)] == ["n1"]
    assert MonitorDoesNotStart.occurs_in(world.config.node_named("n1").down_because)


@pytest.mark.parametrize("nodes", [1, 2, 3])
@pytest.mark.parametrize("log", ["ordered", "raft", "disk-reservations"])
def test_the_node_rejoins_when_its_monitor_starts_again(monkeypatch, nodes, log):
    with World(nodes=nodes, seed=5, timing=LAN, log=log) as world:
        world.form()
        world.make_group("WEB", {"app": []}, on="n1")
        world.run_until(lambda: world.online_on(WEB) == "n1")
        crash_at_each_start(world, monkeypatch)
        crash(world)
        world.run_for(2 * SUCCESSOR_WAIT_MS)
        assert not world.config.node_named("n1").up
        assert (world.online_on(WEB) is not None) == (nodes > 1)

        monkeypatch.undo()
        world.run_until(lambda: "n1" in world.members() and world.online_on(WEB) is not None)


def test_groups_leave_a_successor_that_hangs_at_its_start(world):
    world.monitor_start_ms = 10**9
    crash(world)
    world.run_for(SUCCESSOR_WAIT_MS)

    assert owners(world) <= {"n2", "n3"}


def test_a_group_leaves_a_separate_monitor_that_has_never_started(world, monkeypatch):
    own = world.resource("WEB app")
    crash_at_each_start(world, monkeypatch, own)
    assert world.do(updates.OfflineResource(resource=own)) is None
    configure(world, "WEB app", SeparateMonitor=1)
    world.run_for(3_000)
    assert world.do(updates.OnlineResource(resource=own)) is None
    world.run_for(5_000)

    assert world.online_on(WEB) in ("n2", "n3")
    assert world.online_on(DB) == "n1"
    assert [MonitorFailed.occurs_in(problem.cause) for problem in problems(world)] == [True]


def test_a_node_whose_leftovers_can_act_never_reports_a_release(world, monkeypatch):
    monkeypatch.setattr(world, "_fence", lambda machine, why: None)
    world.monitor_start_ms = 10**9
    world.kill_monitor("n1", leaving=True)
    world.run_for(3 * SUCCESSOR_WAIT_MS)

    assert world.node("n1").core.phase is NodePhase.RELEASING
    assert world.config.node_named("n1").up

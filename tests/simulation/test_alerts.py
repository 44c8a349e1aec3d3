"""Alerts in simulated clusters: every node runs the watch, and the tests count what all of them send."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from clussvc.core.events import CommandArrived
from clussvc.diagnostics.alerts.tracker import PATIENCE_MS
from clussvc.diagnostics.alerts.watch import AlertWatch
from clussvc.model.facts.alerts import GroupsMoved, NodesReturned, ResourceHadFailed, WasOutOfService
from clussvc.model.ids import GroupId
from clussvc.model.outages.open_incidents import ALERT_STATE_LEVEL
from clussvc.model.records import Author, history_entries
from clussvc.model.settings import LAN, PROFILES
from clussvc.model.states import MoveCause, NodePhase
from clussvc.state import updates
from clussvc.state.format_versions import allowed_at_level
from tests.simulation.waiting.test_waits import add_fence_devices
from tests.simulation.world import World

WEB = GroupId("g-WEB")
QUIET_MS = 40_000


class AlertingWorld(World):
    """Runs each node's watch once a second, as the service's worker does."""

    def watch_alerts(self):
        self.sent = []
        self._watches = {}
        self._step_watches()

    def _watch_of(self, machine):
        core, watch = self._watches.get(machine.id, (None, None))
        if core is not machine.core:
            watch = AlertWatch(machine.id, str, machine.clock.now_ms)
            self._watches[machine.id] = machine.core, watch
        return watch

    def _turn(self, machine, core, event):
        index = core.index
        super()._turn(machine, core, event)
        is_member = machine.core is core and core.phase is NodePhase.MEMBER
        if hasattr(self, "sent") and is_member and core.index > index and hasattr(event, "records"):
            for entry in history_entries(event.index, event.proposal.at_ms, event.records):
                self._watch_of(machine).add_event(core.config, entry, machine.clock.now_ms)

    def _step_watches(self):
        self.scheduler.later(1_000, self._step_watches)
        for machine in self.nodes.values():
            if machine.alive and machine.config is not None and not machine.frozen:
                self._step_watch(machine)

    def _step_watch(self, machine):
        watch, clock, config = self._watch_of(machine), machine.clock, machine.config
        view = machine.core.view(clock.now_ms)
        alerts = watch.step(config, view, lambda: view, clock.now_ms, clock.wall_ms)
        self.sent += [(machine.name, alert) for alert in alerts]
        if watch.state not in (None, config.alerts) and config.level >= ALERT_STATE_LEVEL:
            self.command(updates.SetAlertState(state=watch.state), on=machine.name)

    def alerts_within(self, duration_ms):
        """Return the alerts since the last call, after this much more time."""
        self.run_for(duration_ms)
        sent, self.sent = self.sent, []
        self.senders = [name for name, _ in sent]
        return [alert for _, alert in sent]

    def administer(self, update):
        request = self.new_request()
        self.checker.command_sent(request)
        self._dispatch(self.nodes[self.leader], CommandArrived(request=request, update=update, author=Author(who="a")))
        self.run_until(lambda: request in self.replies)
        assert self.replies[request] is None
        self.run_for(8_000)

    @property
    def coordinator(self):
        return f"n{self.leader}"

    @property
    def followers(self):
        return sorted(self.members() - {self.coordinator})


@contextmanager
def cluster(*, nodes=3, on_coordinator=False, **options):
    with AlertingWorld(nodes=nodes, seed=3, **options) as world:
        world.form(limit_ms=300_000)
        if nodes == 2:
            world.choose_witness()
        world.make_group("WEB", {"app": []}, on=world.coordinator if on_coordinator else world.followers[0])
        world.run_until(lambda: world.online_on(WEB))
        world.watch_alerts()
        assert world.alerts_within(3_000) == []
        yield world


@pytest.fixture
def world():
    with cluster(timing=PROFILES["vm"]) as world:
        yield world


def states(alerts):
    return [alert.state for alert in alerts]


def codes(alert):
    return [problem.code for problem in alert.problems]


def assert_two_alerts_for_a_crash(world):
    victim, quiet_ms = world.online_on(WEB), 25_000 + 2 * world.timing.down_after_ms()
    world.crash(victim)
    (begin,) = world.alerts_within(quiet_ms)
    assert begin.subject == f"{victim} is down; WEB moved to {world.online_on(WEB)}"
    assert (begin.state, codes(begin)) == ("firing", ["node-down"])
    world.start(victim)
    (end,) = world.alerts_within(quiet_ms)
    assert (end.state, end.incident, end.subject) == ("resolved", begin.incident, NodesReturned(nodes=(victim,)))


@pytest.mark.parametrize("on_coordinator", [False, True], ids=["follower", "coordinator"])
@pytest.mark.parametrize("profile", PROFILES)
def test_a_crash_and_return_give_two_alerts(profile, on_coordinator):
    with cluster(timing=PROFILES[profile], on_coordinator=on_coordinator) as world:
        assert_two_alerts_for_a_crash(world)


@pytest.mark.parametrize(
    "options",
    [{"log": "raft"}, {"log": "disk-leases"}, {"log": "raft", "nodes": 2}, {"upgrading": True}, {"networks": 2}],
    ids=str,
)
def test_so_does_the_crash_of_the_coordinator_in_other_clusters(options):
    with cluster(timing=LAN, on_coordinator=True, **options) as world:
        assert_two_alerts_for_a_crash(world)


def test_a_node_that_returns_at_once_has_both_alerts_too():
    with cluster(timing=LAN) as world:
        victim = world.online_on(WEB)
        world.crash(victim)
        world.run_for(2_000)
        world.start(victim)
        assert states(world.alerts_within(QUIET_MS)) == ["firing", "resolved"]


@pytest.mark.parametrize(("upgrading", "repeated"), [(False, []), (True, ["firing"])], ids=["level 5", "level 4"])
def test_a_new_coordinator_sends_the_all_clear(upgrading, repeated):
    with cluster(nodes=5, timing=PROFILES["vm"], upgrading=upgrading) as world:
        assert allowed_at_level(world.config, updates.SetAlertState(state=world.config.alerts)) != upgrading
        victim, first = world.online_on(WEB), world.coordinator
        world.crash(victim)
        (begin,) = world.alerts_within(QUIET_MS)
        world.stop_service(first)
        again = world.alerts_within(QUIET_MS)
        assert states(again) == repeated
        world.start(victim)
        (end,) = world.alerts_within(QUIET_MS)
        assert (end.state, end.incident) == ("resolved", [begin, *again][-1].incident)
        assert world.senders != [first]


def test_a_successor_sends_what_the_coordinator_had_no_time_for(world):
    world.fail_resource("WEB app")
    world.run_for(2_000)
    world.crash(world.coordinator)
    (alert,) = world.alerts_within(QUIET_MS)
    assert {"resource.failed", "node.down"} <= {entry.record.name for entry in alert.events}


def test_each_side_of_a_partition_alerts_once():
    with cluster(nodes=5, timing=PROFILES["vm"], log="raft", on_coordinator=True) as world:
        minority = {world.coordinator, world.followers[0]}
        world.partition(minority, world.members() - minority)
        alerts = world.alerts_within(60_000)
        assert sorted(map(codes, alerts)) == [["no-quorum"], ["node-down", "node-down"]]
        world.heal()
        ends = world.alerts_within(60_000)
        assert states(ends) == ["resolved"] * 2
        assert {alert.incident for alert in ends} == {alert.incident for alert in alerts}


@pytest.mark.parametrize("fault", ["link", "cable", "fenced node"])
def test_other_faults_give_two_alerts_too(fault):
    with cluster(timing=LAN, log="raft", networks=1 + (fault == "cable")) as world:
        first, second = world.followers
        if fault == "link":
            world.cut_one_way(first, second)
        elif fault == "cable":
            world.pull_cable(1, second)
        else:
            add_fence_devices(world)
            world.crash(first)
        (begin,) = world.alerts_within(60_000)
        assert ("node.fenced" in {entry.record.name for entry in begin.events}) == (fault == "fenced node")
        world.heal()
        world.start()
        assert states(world.alerts_within(90_000)) == ["resolved"]


def test_a_blackout_alerts_once_afterwards():
    with cluster(timing=PROFILES["vm"], log="raft") as world:
        world.crash("n1", "n2", "n3")
        world.run_for(60_000)
        world.start("n1")
        world.run_for(30_000)
        world.start()
        (alert,) = world.alerts_within(60_000)
        assert (alert.state, WasOutOfService.within(alert.subject).name) == ("occurred", "SIM")


def test_own_changes_alert_nobody(world):
    target = world.node(world.coordinator).id
    world.administer(updates.MoveGroup(group=WEB, to=target, cause=MoveCause.ADMIN, because="asked"))
    world.administer(updates.RestartResources(group=WEB))
    world.administer(updates.OfflineGroup(group=WEB))
    world.administer(updates.OnlineGroup(group=WEB))
    world.administer(updates.PauseNode(node=target))
    world.administer(updates.ResumeNode(node=target))
    for name in ("n1", "n2", "n3"):
        world.stop_service(name)
        world.run_for(30_000)
        world.start(name)
        world.settle()
    world.administer(updates.SetMaintenanceMode(key="cluster", until_ms=world.node("n1").clock.wall_ms + 600_000))
    world.fail_resource("WEB app")
    assert world.alerts_within(QUIET_MS) == []


def test_a_shutdown_of_one_node_after_the_other_alerts_nobody(world):
    for name in ("n1", "n2"):
        world.stop_service(name)
        world.run_for(10_000)
    assert world.alerts_within(60_000) == []


@pytest.mark.parametrize("fault", ["program", "monitor"])
def test_a_program_that_was_restarted_alerts_once(world, fault):
    owner = world.online_on(WEB)
    if fault == "program":
        world.fail_resource("WEB app")
    else:
        world.kill_monitor(owner)
    (alert,) = world.alerts_within(QUIET_MS)
    assert alert.state == "occurred"
    assert ResourceHadFailed.within(alert.subject).fields == {
        "resource": "WEB app",
        "node": owner,
        "was_restarted": True,
    }


def test_a_failover_after_failures_alerts_once(world):
    world.behaviour.fails[world.resource("WEB app")] = {world.node(world.online_on(WEB)).id}
    world.fail_resource("WEB app")
    (alert,) = world.alerts_within(60_000)
    assert GroupsMoved.within(alert.subject).nodes == (world.online_on(WEB),)


def test_a_program_that_never_starts_alerts_once_and_is_cleared(world):
    world.behaviour.dead.add(world.resource("WEB app"))
    world.fail_resource("WEB app")
    assert states(world.alerts_within(300_000)) == ["firing"]
    world.behaviour.dead.clear()
    world.administer(updates.OnlineGroup(group=WEB))
    assert states(world.alerts_within(60_000)) == ["resolved"]


def test_a_flapping_warning_does_not_flood():
    with cluster(timing=PROFILES["cloud"]) as world:
        resource, node = world.resource("WEB app"), world.node(world.online_on(WEB)).id
        for text in ("the disk is full", "") * 10:
            assert world.do(updates.SetResourceWarning(resource=resource, node=node, key="full", text=text)) is None
            world.run_for(20_000)
        assert states(world.alerts_within(0)) == ["firing", "resolved", "firing", "resolved", "firing"]
        assert states(world.alerts_within(PATIENCE_MS)) == ["resolved"]

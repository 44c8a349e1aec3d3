"""Patch runs whose update breaks a service, and runs that cause a failback."""

import pytest

from clussvc import api
from clussvc.api.engine.rolling.instances import Lost
from clussvc.api.support.arguments import assigned
from clussvc.state.updates import ReportStates, ResourceFailure
from tests.operations.scenarios.patching import create_application
from tests.operations.test_patching import SHORT, Patching, moves, outcomes


def create_groups(access, cluster):
    """WEB runs on every node, and APP on NODE1."""
    create_application(access, cluster)
    cluster("group", "APP", "/create")
    cluster("res", "Job", "/create", "/group:APP", "/type:Generic Application", "/priv", "CommandLine=/bin/true")
    cluster("group", "APP", "/online:NODE1")


class Breaking(Patching):
    """The resource ``victim`` crashes whenever it has run on a ``broken`` node for five seconds."""

    def __init__(self):
        super().__init__(create_groups)
        self.victim, self.broken, self._since_s = "Job", set(), {}

    def owner(self, group="APP"):
        return self.send(api.group.status(group))[0]["node"]

    def crash(self, resource):
        config = self.access.config()
        node = config.nodes[config.groups[resource.group].owned]
        failure = ResourceFailure(resource=resource.id, detail="it ended with exit status 1")
        update = ReportStates(node=node.id, incarnation=node.incarnation, lines=(), failures=(failure,))
        assert self.access.execute(update) is None

    def patch(self, nodes=None, hook=lambda driver: None, **settings):
        def at_point(driver, is_before):
            hook(driver)
            config, since_s = self.access.config(), {}
            for resource in config.resources.values():
                owner = config.groups[resource.group].owned
                runs = resource.name.partition("#")[0] == self.victim and resource.state.value == "Online"
                if runs and owner is not None and config.node_name(owner) in self.broken:
                    since_s[owner] = self._since_s.get(owner, driver.now_s())
                    if driver.now_s() - since_s[owner] >= 5:
                        self.crash(resource)
                        del since_s[owner]
            self._since_s = since_s

        self.finish(self.send(api.patch.run_with(SHORT | settings, nodes))["number"], at_point)
        return self.send(api.patch.report())

    def break_by_update(self):
        self.machines.on_start = lambda node, action: action == "update" and self.broken.add(node)

    def have_no_updates(self, *nodes):
        self.machines.replies = {(node, "check"): {"pending": 0} for node in nodes}


@pytest.fixture
def world():
    return Breaking()


def test_the_last_working_node_of_a_group_is_never_updated(world):
    world.break_by_update()

    report = world.patch()

    assert outcomes(report) == {"NODE2": "patched", "NODE3": "patched", "NODE1": "failed"}
    notes = {row["node"]: " ".join(row["notes"]) for row in report["nodes"]}
    assert "It was not updated." in notes["NODE1"] and "has failed there" in notes["NODE2"] + notes["NODE3"]
    target = report["nodes"][2]["moves"][0]["target"]
    assert f"APP has failed on {target}" in report["error"]
    assert "exit status 1" in report["error"]
    assert "APP is online on NODE1" in report["remedy"]
    assert world.unfinished() == [target, "NODE1"]
    assert (world.owner(), report["groups"], world.states()) == ("NODE1", {"APP": "NODE1"}, ["Up"] * 3)
    assert "operation-incomplete" in world.problems()

    assert world.patch(["NODE1"])["status"] == "failed"
    assert (world.machines.started("update"), world.owner()) == (["NODE2", "NODE3"], "NODE1")

    world.broken.clear()
    world.machines.on_start = lambda node, action: None
    assert world.patch()["status"] == "succeeded"


def test_the_next_run_tries_the_group_again_before_it_updates_another_node(world):
    world.send(api.group.move("APP", "NODE3"))
    world.break_by_update()
    assert world.patch(["NODE2", "NODE3"], hook=lambda _: world.broken.add("NODE1"))["status"] == "failed"
    failed_on = world.send(api.patch.report())["nodes"][1]["moves"][0]["target"]
    world.have_no_updates(failed_on)

    report = world.patch()

    assert list(outcomes(report).values()) == ["up to date", "failed", "not started"]
    assert list(outcomes(report))[:2] == [failed_on, "NODE3"]


def test_a_later_failure_on_a_patched_node_stops_the_run(world):
    def crash_once(node, action):
        if action == "update" and node == "NODE3":
            config = world.access.config()
            instance = next(one for one in config.groups_owned_by(config.node_named("NODE2").id) if one.instance_of)
            world.crash(next(config.resources_of(instance.id)))

    world.machines.on_start = crash_once

    report = world.patch(PatchReboot="never")

    assert "has failed on NODE2" in report["error"]
    assert outcomes(report) == {"NODE2": "patched", "NODE3": "patched", "NODE1": "not started"}


def test_a_run_does_not_succeed_while_a_moved_group_fails(world):
    def crash_once(node, action):
        if action == "update" and node == "NODE1":
            world.crash(world.access.config().resource_named("Job"))

    world.machines.on_start = crash_once

    report = world.patch(PatchReboot="never")

    assert (report["status"], set(outcomes(report).values())) == ("failed", {"patched"})


def test_a_run_does_not_succeed_while_a_moved_group_has_no_owner(world, monkeypatch):
    monkeypatch.setattr("clussvc.admin.handlers.cluster.POLL_WAIT_MS_MAX", 0)
    world.send(api.resource.remove_owner("Job", "NODE3"))
    world.send(api.node.pause("NODE1"))
    world.machines.on_start = lambda node, action: action == "update" and world.access.kill("NODE2")

    report = world.patch(["NODE1"], PatchReboot="never")

    assert world.owner() == "(none)"
    assert "The run has moved that group" in report["error"]


def test_a_watch_does_not_start_over_for_ever(world, monkeypatch):
    def lose(*_):
        raise Lost

    monkeypatch.setattr("clussvc.rollouts.patching.operations.trials.await_healthy", lose)

    assert "APP stopped or moved 5 times" in world.patch(["NODE1"])["error"]


def test_a_group_that_was_broken_before_does_not_keep_the_updates_out(world):
    world.access.failing.add("Job")
    world.access.settle()

    report = world.patch()

    assert (report["status"], set(outcomes(report).values())) == ("failed", {"patched"})
    assert "Job" in report["error"]


def test_an_instance_must_stay_healthy_in_this_run_and_the_next(world):
    world.victim = "App"
    world.break_by_update()

    for _ in range(2):
        assert outcomes(world.patch()) == {"NODE2": "failed", "NODE3": "not started", "NODE1": "not started"}
        assert world.states() == ["Up", "Paused", "Up"]


def test_a_delayed_failback_is_awaited_and_reported(world, monkeypatch):
    world.send(api.group.set_owners("APP", ["NODE1"]))
    world.send(api.group.set_properties("APP", [assigned("AutoFailbackType", 1)], []))
    preview = world.send(api.operation.preview(api.patch.run()))["details"]
    resumed_s = []
    consider = "clussvc.groups.planning.planner._consider_failback"
    monkeypatch.setattr(consider, lambda draft, group: None)

    def end_delay(driver):
        if "NODE1" in world.machines.started("reboot") and world.states()[0] == "Up":
            resumed_s.append(driver.now_s())
            if driver.now_s() - resumed_s[0] >= 2:
                monkeypatch.undo()
                world.access.settle()

    report = world.patch(hook=end_delay)

    assert (report["status"], report["groups"]) == ("succeeded", {"APP": "NODE1"})
    assert moves(report["nodes"]) == moves(preview["nodes"]) == [("APP", "NODE1", "NODE2"), ("APP", "NODE2", "NODE1")]

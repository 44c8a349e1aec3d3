"""Patch runs on a fake cluster: the order, the checks, failures, the schedule and the roles."""

import json
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.admin.roles import Role
from clussvc.admin.server import AdminServer
from clussvc.api.engine.arguments import unpack
from clussvc.api.engine.cluster import Failed
from clussvc.api.support.arguments import assigned
from clussvc.rollouts.patching.node.scheduler import PatchScheduler
from clussvc.state.updates import SetSyncSet
from tests.cli.declared_results import validate
from tests.operations.fake_machines import FakeMachines
from tests.operations.harness import World, prepared_access, run_command
from tests.operations.scenarios.patching import create_services, open_window

SHORT = {"PatchUpdateTimeout": "5s", "PatchRebootTimeout": "5s", "PatchHealthTimeout": "3s"}
FAILED = {"state": "failed", "error": "apt exited with status 100", "output": "Unpacking\nE: broken"}


class Patching(World):
    def __init__(self, prepare=create_services):
        super().__init__(prepared_access(prepare))
        self.access.planned = True
        self.machines = FakeMachines(self.access)

    def patch(self, nodes=None, force=False, **settings):
        """Run to the end, and return the report."""
        self.finish(self.send(api.patch.run_with(SHORT | settings, nodes, force))["number"])
        validate(api.patch.status, self.send(api.patch.status()))
        return self.send(api.patch.report())

    def unfinished(self):
        left = self.send(api.patch.continuation())
        validate(api.patch.continuation, left)
        return left["nodes"]

    def states(self):
        return [node["state"] for node in self.send(api.node.status())]

    def problems(self):
        return {problem["code"]: problem for problem in self.send(api.insight.health())["problems"]}

    def set_in_sync(self, *nodes):
        config = self.access.config()
        primary = config.resource_named("SQL Primary")
        group, ids = config.groups[primary.group], tuple(config.node_named(node).id for node in nodes)
        update = SetSyncSet(resource=primary.id, node=group.owned, epoch=group.epoch, term=primary.term, nodes=ids)
        assert self.access.execute(update) is None


@pytest.fixture
def world():
    return Patching()


def outcomes(report):
    return {row["node"]: row["outcome"] for row in report["nodes"]}


def moves(rows):
    return [(move["group"], move["source"], move["target"]) for row in rows for move in row["moves"]]


def refusal(world, request, **options):
    with pytest.raises(Failed) as refused:
        world.send(request, accept=(), **options)
    return refused.value


def test_the_primary_moves_once_as_the_preview_says(world):
    preview = world.send(api.operation.preview(api.patch.run()))["details"]

    report = world.patch()

    assert report["status"] == "succeeded", report
    assert world.machines.started("reboot") == ["NODE2", "NODE3", "NODE1"]
    assert len(moves(report["nodes"])) == 1
    assert (moves(preview["nodes"]), preview["groups"]) == (moves(report["nodes"]), report["groups"])
    assert not any(groups for (_, _, action), groups in world.machines.jobs.items() if action != "check")
    assert world.states() == ["Up"] * 3
    assert {group["state"] for group in world.send(api.group.status()) if group["resources"]} == {"Online"}


def test_a_group_goes_to_a_patched_node_against_its_preference(world):
    world.send(api.group.set_owners("SQL", ["NODE1", "NODE3", "NODE2"]))
    world.send(api.group.create("TWO"))
    world.send(api.resource.create("Two", "Generic Application", "TWO"))
    world.send(api.resource.set_private("Two", [assigned("CommandLine", "/bin/true")], []))
    world.send(api.group.set_owners("TWO", ["NODE2", "NODE1"]))
    world.send(api.group.online("TWO", "NODE2"))

    report = world.patch()

    assert moves(report["nodes"]) == [("TWO", "NODE2", "NODE3"), ("SQL", "NODE1", "NODE3")]


def test_an_explicit_failback_is_honoured(world):
    world.send(api.group.set_owners("SQL", ["NODE1"]))
    world.send(api.group.set_properties("SQL", [assigned("AutoFailbackType", 1), assigned("FailbackDelay", 0)], []))

    assert world.patch()["groups"] == {"SQL": "NODE1"}


def test_load_balancing_hosts_leave_first_and_return_last():
    def prepare(access, cluster):
        create_services(access, cluster)
        values = ("ClusterIPAddress=10.0.0.200", "ClusterNetworkMask=255.255.255.0")
        values += ("HostParameters=NODE1 priority=1,NODE2 priority=2,NODE3 priority=3",)
        cluster("group", "FARM", "/create", "/prop", "GroupType=parallel")
        cluster("res", "FARM", "/create", "/group:FARM", "/type:Network Load Balancing", "/priv", *values)
        cluster("group", "FARM", "/online")

    world = Patching(prepare)
    known = len(world.events("group.released")), len(world.events("group.placed"))

    assert world.patch(["NODE2"], PatchReboot="never")["status"] == "succeeded"

    released, placed = world.events("group.released")[known[0] :], world.events("group.placed")[known[1] :]
    assert [event.object.startswith("FARM") for event in released] == [True, False, False]
    assert [event.object.startswith("FARM") for event in placed] == [False, False, True]


def test_a_node_without_updates_is_left_alone(world):
    world.machines.replies["NODE1", "check"] = {"pending": 0}

    report = world.patch()

    assert outcomes(report) == {"NODE2": "patched", "NODE3": "patched", "NODE1": "up to date"}
    assert moves(report["nodes"]) == []


def test_without_a_reboot_an_upgraded_service_is_restarted(world):
    world.machines.replies["NODE2", "update"] = {"is_outdated": True}

    (row,) = world.patch(["NODE2"], PatchReboot="never")["nodes"]

    assert [action for _, action in world.machines.started()] == ["check", "update", "restart"]
    assert row["notes"] == ["It still needs a reboot, because a kernel was installed."]


def test_a_paused_node_is_patched_and_stays_paused(world):
    world.send(api.node.pause("NODE3"))

    assert world.patch()["status"] == "succeeded"

    assert world.states() == ["Up", "Up", "Paused"]
    assert world.send(api.group.status("WEB"))[0]["state"] == "Online"


def test_a_failed_update_stops_the_run_and_the_next_run_begins_there(world):
    world.machines.replies["NODE3", "update"] = FAILED

    report = world.patch()

    assert outcomes(report) == {"NODE2": "patched", "NODE3": "failed", "NODE1": "not started"}
    assert "apt exited with status 100" in report["error"]
    assert report["output"] == FAILED["output"]
    assert report["remedy"].endswith("To continue: cluster patch continue 1")
    assert world.unfinished() == ["NODE3", "NODE1"]
    assert world.send(api.patch.node_state("NODE3"))["online"] == []
    assert next(iter(world.problems())) == "operation-incomplete"
    assert "The next run clears this problem" in world.problems()["operation-incomplete"]["next_step"]
    assert world.problems()["node-paused"]["next_step"].endswith("cluster patch report")

    world.machines.replies = {(node, "check"): {"pending": 0} for node in ("NODE2", "NODE3")}
    assert list(outcomes(world.patch()).items()) == [
        ("NODE3", "patched"),
        ("NODE2", "up to date"),
        ("NODE1", "patched"),
    ]
    assert world.states() == ["Up"] * 3
    assert "operation-incomplete" not in world.problems()
    assert "patch continue" not in world.send(api.patch.report(1))["remedy"]


def test_resuming_a_failed_node_brings_its_instances_back(world):
    world.machines.replies["NODE2", "update"] = FAILED
    world.patch(["NODE2"])
    assert world.unfinished() == ["NODE2"]

    world.send(api.node.resume("NODE2"))

    assert len(world.send(api.patch.node_state("NODE2"))["online"]) == 2


@pytest.mark.parametrize(
    ("action", "reply", "state", "words"),
    [
        ("check", FAILED, "Up", "The check for updates failed on NODE2"),
        ("before", FAILED, "Up", "The pre-update hook failed"),
        ("update", FAILED | {"began": False, "error": "apt is still locked"}, "Up", "still locked"),
        ("update", {"state": "running"}, "Paused", "It was left running"),
        ("update", {"state": "interrupted", "rebooted": True}, "Paused", "the machine rebooted"),
        ("reboot", {"rebooted": False}, "Down", "NODE2 did not return from its reboot within 5s"),
        ("after", FAILED, "Paused", "The post-update hook failed"),
    ],
)
def test_only_a_doubtful_node_stays_out(world, action, reply, state, words):
    world.machines.replies["NODE2", action] = reply

    report = world.patch(PatchBefore="true", PatchAfter="true")

    assert words in report["error"]
    assert world.states() == ["Up", state, "Up"]
    assert {node for node, job in world.machines.started() if job != "check"} <= {"NODE2"}
    assert ("NODE2 stays paused" in report["remedy"]) == (state != "Up")


def test_a_replica_that_does_not_catch_up_stops_the_run(world):
    world.machines.on_start = lambda node, action: action == "update" and world.set_in_sync("NODE1", "NODE3")

    report = world.patch()

    assert "the replica of SQL Primary on NODE2 is not in sync" in report["error"]
    assert world.states() == ["Up", "Paused", "Up"]


def test_no_reboot_after_another_node_has_died(world):
    world.machines.on_start = lambda node, action: action == "update" and world.access.kill("NODE3")

    report = world.patch()

    assert "Quorum would be lost" in report["error"]
    assert world.machines.started("reboot") == []
    assert world.states() == ["Up", "Up", "Down"]


def test_a_second_cancellation_gives_up_a_hanging_update(world):
    world.machines.replies["NODE2", "update"] = {"state": "running"}
    number = world.send(api.patch.run())["number"]

    def cancel(driver, is_before):
        if is_before and world.machines.started("update") and not world.access.config().operations[-1].given_up:
            awaits = world.access.config().operations[-1].progress.awaited
            if awaits or world.send(api.operation.show(number))["can_cancel"]:
                world.send(api.operation.cancel(number))

    row = world.finish(number, cancel)

    assert "stopped waiting for the update on NODE2. NODE2 stays paused" in row["left_behind"]
    assert outcomes(world.send(api.patch.report()))["NODE2"] == row["status"]


def test_a_reboot_whose_end_was_not_seen_is_reported_as_started(world):
    world.machines.replies["NODE2", "reboot"] = {"rebooted": False}

    row = world.patch()["nodes"][0]

    assert (row["rebooted"], row["reboot_started"]) == (False, True)


def test_the_error_names_the_package(world):
    output = "Errors were encountered while processing:\n demo\nE: Sub-process /usr/bin/dpkg returned an error code (1)"
    world.machines.replies["NODE2", "update"] = FAILED | {"output": f"Unpacking\n{output}"}

    report = world.patch(PatchCommand="apt-get install 'demo'")

    assert "while processing: demo E: Sub-process" in report["error"]


def test_the_plan_warns_about_an_enabled_unit_of_a_clustered_server(world):
    world.machines.facts["enabled_units"] = ["postgresql.service"]

    (warning,) = world.send(api.operation.preview(api.patch.run()))["warnings"]

    assert "postgresql.service is enabled on NODE2, NODE3, NODE1" in warning
    assert "postgresql.service" in world.machines.question["units"]


def test_an_instance_that_only_stops_is_not_said_to_move(world):
    world.patch(["NODE2"])

    assert all(" is stopping on NODE2" in event.message for event in world.events("group.moving")[-2:])


def pin(world):
    for node in ("NODE2", "NODE3"):
        world.send(api.resource.remove_owner("App", node))


@pytest.mark.parametrize(
    ("damage", "nodes", "words"),
    [
        (lambda world: world.access.kill("NODE3"), None, "NODE3 cannot be patched"),
        (lambda world: world.access.kill("NODE3"), ["NODE2"], "Quorum would be lost"),
        (lambda world: world.set_in_sync("NODE1", "NODE2"), ["NODE2"], "the replica on NODE3 is not in sync"),
        (lambda world: world.set_in_sync("NODE1"), ["NODE1"], "Group SQL would stop"),
        (lambda world: world.send(api.upkeep.hold("group", "WEB", 60)), None, "maintenance mode"),
        (lambda world: world.machines.facts.update(unmanaged="it is a lab"), None, "refuses to update packages"),
        (lambda world: world.send(api.group.rolling_restart("WEB")), None, "has locked"),
        (pin, ["NODE1"], "no other node has an instance"),
    ],
)
def test_a_run_is_refused_before_anything_changes(world, damage, nodes, words):
    damage(world)

    assert words in refusal(world, api.patch.run(nodes)).message
    assert world.machines.started() == []


def test_force_stops_a_group_that_cannot_move_and_starts_it_again(world):
    world.send(api.resource.remove_owner("SQL Primary", "NODE2"))
    world.send(api.resource.remove_owner("SQL Primary", "NODE3"))

    report = world.patch(["NODE1"], force=True)

    assert report["status"] == "succeeded", report
    assert not any(groups for (_, _, action), groups in world.machines.jobs.items() if action != "check")
    assert world.send(api.group.status("SQL"))[0]["state"] == "Online"


@pytest.mark.parametrize("has_obstacle", [False, True])
def test_the_record_has_force_only_if_an_obstacle_was_accepted(world, has_obstacle):
    """A coordinator of 0.5.0 decides by this argument whether the command to continue needs --force."""
    if has_obstacle:
        world.send(api.resource.remove_owner("SQL Primary", "NODE2"))
        world.send(api.resource.remove_owner("SQL Primary", "NODE3"))

    world.send(api.patch.run_with(SHORT, ["NODE1"]), accept=["all"])

    record = world.access.config().operations[-1]
    assert unpack(record.packed_arguments)["force"] is has_obstacle
    assert json.loads(record.arguments)["force"] is has_obstacle


def test_two_nodes_need_a_witness_to_reboot(world):
    world.access.kill("NODE3")
    world.send(api.node.evict("NODE3"))

    assert "Quorum would be lost" in refusal(world, api.patch.run()).message
    assert world.patch(PatchReboot="never")["status"] == "succeeded"

    config = world.access.config()
    witness = replace(config.witness, path="/mnt/witness", token="token", opened=config.voters_version)
    world.access._config = replace(config, witness=witness)
    assert world.send(api.patch.obstacles("NODE2")) == []


def test_a_run_locks_out_other_operations(world):
    world.send(api.patch.run())

    assert refusal(world, api.patch.run()).code == "operation-conflict"
    assert "has locked the whole cluster" in refusal(world, api.group.rolling_restart("WEB")).message


def test_the_report_fits_with_many_packages_and_outlasts_other_operations(world):
    packages = {"packages": [f"package-{number} 1.0.0-1 -> 1.0.0-2" for number in range(300)], "package_count": 900}
    world.machines.replies = {(node, "update"): packages for node in ("NODE2", "NODE3")}
    number = world.patch(["NODE2", "NODE3"])["operation"]
    patched, *_ = world.access.config().operations
    others = (replace(patched, kind="Other", number=later, ended_ms=patched.ended_ms + 1) for later in range(2, 30))
    world.access._config = replace(world.access.config(), operations=(patched, *others))

    world.send(api.group.rolling_restart("WEB"))

    rows = world.send(api.patch.report(number))["nodes"]
    assert [(row["package_count"], 100 < len(row["packages"]) < 300) for row in rows] == [(900, True)] * 2


@pytest.mark.parametrize(
    "request_",
    [
        api.patch.run_with({"PatchCommand": "id"}),
        api.patch.run_with({}, None, True),
        api.patch.run_scheduled(0, 1),
        api.cluster.set_private([assigned("PatchCommand", "id")], []),
        api.cluster.change_many([api.cluster.set_private([assigned("PatchBefore", "id")], [])]),
        api.configuration.apply({"cluster": {"private": {"PatchAfter": "id"}}}, ""),
        api.configuration.apply_in_steps({"cluster": {"private": {"PatchAfter": "id"}}}, ""),
        api.configuration.undo(1, ""),
        api.configuration.undo_in_steps(1, ""),
        api.patch.job("NODE1", "update"),
        api.patch.stop_rest("NODE1", [], []),
    ],
    ids=lambda request: request.method,
)
def test_an_operator_cannot_choose_or_run_a_command(world, request_):
    assert refusal(world, request_, role=Role.OPERATOR).code == "access-denied"


def test_an_operator_starts_a_run_with_the_stored_settings(world):
    assert refusal(world, api.patch.job("NODE1", "update")).code == "access-denied"

    row = world.finish(world.send(api.patch.run(["NODE2"]), role=Role.OPERATOR)["number"])

    assert row["status"] == "succeeded"


def test_a_window_starts_one_run_whichever_node_coordinates(world):
    window = open_window(world)
    assert world.access.config().operations == ()

    PatchScheduler(world.access).start_due_run(window["start_ms"])
    assert world.finish(1)["status"] == "succeeded"
    PatchScheduler(world.access).start_due_run(window["start_ms"] + 1)

    assert len(world.access.config().operations) == 1
    assert refusal(world, api.patch.run_scheduled(window["start_ms"], window["end_ms"])).code == "window-not-due"


def test_a_missed_window_is_a_problem_with_its_cause(world):
    window, scheduler = open_window(world), PatchScheduler(world.access)
    world.access.kill("NODE3")

    scheduler.start_due_run(window["start_ms"])
    assert world.access.config().operations == ()
    assert "NODE3 is down" in world.problems()["patch-window-blocked"]["cause"]
    assert "NODE3 is down" in world.send(api.patch.status())["obstacle"]
    scheduler.start_due_run(window["end_ms"])
    world.finish(1)

    problem = world.problems()["operation-incomplete"]
    assert "was missed. NODE3 cannot be patched" in problem["cause"]
    assert not any(words in json.dumps(problem) for words in ("--nodes", "is incomplete", "left paused"))
    assert "patch-window-blocked" not in world.problems()


def test_a_run_that_is_about_to_start_is_shown_and_awaited(world, tmp_path):
    world.patch(["NODE2"])
    open_window(world)

    with AdminServer(world.access, tmp_path / "s"):
        assert "Patch window: open until" in run_command(tmp_path, "status").output
        waited = run_command(tmp_path, "patch", "wait", "--timeout", "1")

    assert waited.exit_code != 0
    assert "has not started" in waited.output


def test_the_scheduler_wakes_when_the_window_opens(world):
    open_window(world)
    start_ms = world.send(api.patch.status())["next_window"]["start_ms"]

    assert PatchScheduler(world.access).pause_s(start_ms - 2_000) == 2


def test_no_node_is_begun_after_the_window(world, monkeypatch):
    window = open_window(world)
    PatchScheduler(world.access).start_due_run(window["start_ms"])

    def close_window(node, action):
        if action == "update":
            monkeypatch.setattr("clussvc.rollouts.patching.handler.wall_ms", lambda: window["end_ms"])

    world.machines.on_start = close_window
    assert world.finish(1)["error"]["code"] == "window-ended"

    assert list(outcomes(world.send(api.patch.report())).values()) == ["patched", "not started", "not started"]
    assert "operation-incomplete" in world.problems()


def test_the_commands(world, tmp_path):
    def cluster(*words, status=0):
        result = run_command(tmp_path, *words)
        assert result.exit_code == status, result.output
        return result.output

    world.access.runs_operations = True
    world.machines.replies["NODE2", "before"] = FAILED | {"output": "\x1b[2J<b>no</b>"}
    with AdminServer(world.access, tmp_path / "s"):
        world.machines.facts["reboot_reason"] = "a kernel was installed"
        preview = cluster("patch", "--dry-run")
        assert "SQL to NODE" in preview
        assert "NODE1 already needs a reboot, because a kernel was installed" in preview
        assert "--reboot-timeout" in cluster("patch", "--help")
        assert "--min-healthy" in cluster("deploy", "--help")
        assert "PatchAfter has its default" in cluster("patch", "set", "--reboot-timeout", "30", "--after", "")
        assert " 30s" in cluster("patch", "show")
        assert "lasts 21h" in cluster("patch", "schedule", "Sun 05:00-02:00")
        cluster("patch", "set", "--before", "echo 'a, b' | logger", "--reboot", "never")
        assert "CET" in cluster("patch", "schedule", "2099-01-04", "02:00-05:00", "--time-zone", "Europe/Berlin")
        assert "has passed" in cluster("patch", "schedule", "2020-01-01 02:00", status=2)
        assert "not one of" in cluster("config", "set", "PatchReboot=maybe", status=2)
        assert "echo 'a, b' | logger" in cluster("patch", "show")
        cluster("config", "set", 'PatchAfter=echo "c, d", e')
        cluster("patch", "set", "--command", "")
        assert 'echo "c, d", e' in cluster("patch", "show")
        assert "Next patch window: Sun 2099-01-04 02:00 CET" in cluster("status")
        assert "PatchSchedule: 2099-01-04 02:00-05:00" in cluster("config", "export")
        world.machines.replies["NODE2", "check"] = FAILED | {"output": "\x1b[2J<b>no</b>"}
        failed = cluster("patch", status=1)
        assert "<b>no</b>" in failed
        assert "\x1b" not in failed
        assert "<b>no</b>" in cluster("patch", "--force", "--wait", status=1)
        assert "<b>no</b>" in cluster("patch", "wait", status=1)
        assert "No node stays paused" in cluster("patch", "/report")
        assert json.loads(cluster("patch", "report", "-o", "json"))["nodes"][0]["outcome"] == "failed"

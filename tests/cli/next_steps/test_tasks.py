"""What the commands report about scheduled tasks. The test stores the records that a task's owner would."""

from __future__ import annotations

import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.programs.task_runs import RUNS, Outcome, TaskRecord, TaskRun
from clussvc.resources.types.task.exporter import metrics
from clussvc.state.updates import SetResourceProperties
from tests.cli.fake_access import FakeAccess
from tests.cli.next_steps.user import covers
from tests.operations.large_clusters import LargeCluster

TASK = "--type 'Scheduled Task' CommandLine=true Schedule=@daily"
STOPS = [
    "group move JOBS NODE3",
    "group stop JOBS",
    "group restart JOBS",
    "resource stop Job",
    "resource restart Job",
    "node drain NODE2",
]
SHUTDOWNS = ["node stop NODE2", "stop --all"]


@pytest.fixture
def user(connect):
    user = connect(FakeAccess())
    user.run("cluster group create JOBS --node NODE2", f"cluster resource create Job --group JOBS {TASK}")
    user.run("cluster group start JOBS")
    return user


def record_run(user, duration_ms=None, **fields):
    task = user.access.config().resource_named("Job")
    now_ms = time.time_ns() // 1_000_000
    run = TaskRun(started_ms=now_ms - (duration_ms or 0), node="NODE2", **fields)
    record = TaskRecord.of(task.private).with_start(run)
    if duration_ms:
        record = record.with_end(replace(run, ended_ms=now_ms))
    update = SetResourceProperties(resource=task.id, private={RUNS: record.encoded()}, because="it ran")
    assert user.access.execute(update, timeout_ms=1_000) is None


def output(user, line):
    return " ".join(user.paste(f"cluster {line}", exits=None).split())


@covers("task-failed")
def test_a_task_is_degraded_until_a_run_succeeds(user):
    changes = user.access.config().changes
    record_run(user, 2_000, outcome=Outcome.FAILED, detail="exit status 3")
    assert user.access.config().changes == changes
    assert "exit status 3" in user.run("cluster status JOBS --check", exits=(3,))
    assert "@daily failed" in output(user, "task list")
    assert "NODE2 schedule 2 s failed: exit status 3" in output(user, "task show Job")
    samples = {family.name: family.samples for family in metrics(SimpleNamespace(config=user.access.config()))}
    assert samples["clussvc_task_consecutive_failures"][0].value == 1

    user.paste(user.suggestion("task-failed", "cluster task run"))
    assert "already running" in output(user, "task run Job")
    record_run(user, 2_000, outcome=Outcome.SUCCEEDED, request=1)
    assert not user.steps("task-failed")


def test_every_preview_of_a_stop_names_the_run(user):
    record_run(user)
    for line in [*STOPS, "deploy Job MemoryLimit=64"]:
        assert "Its stop waits until the run ends" in output(user, f"{line} --dry-run"), line
    for line in SHUTDOWNS:
        assert "Its stop waits up to 3 min" in output(user, f"{line} --dry-run"), line
    assert "Task Job" not in output(user, "node drain NODE3 --dry-run")
    assert "finishes with the previous values" in output(user, "deploy Job CommandLine=false --dry-run")


@pytest.mark.parametrize("line", ["group move JOBS NODE3", "group restart JOBS", "node drain NODE2"])
def test_a_stop_names_the_run(user, line):
    record_run(user)

    assert "Its stop waits until the run ends" in output(user, line)


@pytest.mark.parametrize(
    "line", ["group move JOBS NODE3", "node drain NODE2", "deploy Job MemoryLimit=64 --min-healthy 0"]
)
def test_the_run_is_named_once_and_before_the_result(user, line, monkeypatch):
    record_run(user)
    monkeypatch.setattr("cluster_cli.streams.print_error", print)

    *earlier, last = user.paste(f"cluster {line} --wait", exits=None).strip().splitlines()

    assert sum("Its stop waits" in text for text in earlier) == 1
    assert "Its stop waits" not in last


def test_a_stop_that_would_lose_the_run_needs_force(user):
    record_run(user, 3_600_000, outcome=Outcome.SUCCEEDED)
    user.run("cluster resource set Job StopTimeout=3min")
    record_run(user)
    for line in [*STOPS, SHUTDOWNS[0]]:
        assert "raise its StopTimeout. Nothing was changed; add --force" in output(user, line), line

    user.run("cluster resource set Job StopTimeout=2h", "cluster group stop JOBS")


def test_a_shutdown_needs_force_unless_the_run_is_known_to_be_short(user):
    record_run(user)
    assert "set its StopTimeout. Nothing was changed; add --force" in output(user, "node stop NODE2")

    record_run(user, 2_000, outcome=Outcome.SUCCEEDED)
    record_run(user)
    user.run("cluster node stop NODE2")


def test_only_new_tasks_take_the_time_zone_of_the_cluster(user, tmp_path):
    def zones():
        return [user.access.config().resource_named(name).private.get("TimeZone") for name in ("Job", "New")]

    task = "{Type: Scheduled Task, Parameters: {CommandLine: 'true', Schedule: '@daily'}}"
    (tmp_path / "jobs.yaml").write_text(f"groups:\n  JOBS:\n    Resources:\n      Job: {task}\n      New: {task}")
    user.run("cluster config set TimeZone=Europe/Berlin", f"cluster config apply {tmp_path}/jobs.yaml")
    assert [None, "Europe/Berlin"] == zones()

    user.run("cluster config set TimeZone=Asia/Tokyo", f"cluster config apply {tmp_path}/jobs.yaml --prune --force")
    assert [None, "Europe/Berlin"] == zones()

    user.run("cluster resource stop Job", "cluster resource delete Job --force", "cluster config undo last --force")
    assert [None, "Europe/Berlin"] == zones()


def test_no_task_gets_into_a_parallel_group(user, tmp_path):
    task = "{Type: Scheduled Task, Parameters: {CommandLine: /bin/true, Schedule: '@daily'}}"
    (tmp_path / "new.yaml").write_text(f"groups:\n  NEW:\n    GroupType: parallel\n    Resources:\n      Other: {task}")
    user.run("cluster group stop JOBS", "cluster group create FARM GroupType=Parallel")
    for line in (
        f"deploy {tmp_path}/new.yaml --dry-run",
        f"resource create Other --group FARM {TASK}",
        "group set JOBS GroupType=Parallel",
    ):
        assert "cannot be in a parallel group" in output(user, line), line


def test_the_time_zone_of_the_cluster_is_checked(user):
    assert "no time zone 'Berlin'" in output(user, "config set TimeZone=Berlin")
    assert not user.access.config().time_zone
    user.run("cluster config set TimeZone=Europe/Berlin")
    assert "no effect while TimeZone is set" in output(user, "config set UtcOffsetMinutes=60")


def test_a_deployment_that_restarts_a_provider_names_the_run(user):
    user.run("cluster resource create App --group JOBS --type 'Generic Application' CommandLine=true")
    user.run("cluster group start JOBS")
    record_run(user)
    assert "Task Job" not in output(user, "deploy App CommandLine=false --dry-run")
    user.run("cluster res Job /adddep:App")
    assert "Its stop waits" in output(user, "deploy App CommandLine=false --dry-run")


def test_patching_names_a_run_and_waits_for_a_long_one_that_begins_later():
    world = LargeCluster(groups=1, name_length=5)
    (group,) = (row["name"] for row in world.send(api.group.status()))
    world.send(api.resource.delete("Job"))
    world.send(api.resource.create("Job", "Scheduled Task", group))
    world.send(api.resource.set_private("Job", [assigned("CommandLine", "true"), assigned("Schedule", "@daily")], []))
    world.send(api.resource.set_private("Job", [assigned("StopTimeout", 180)], []))
    world.send(api.resource.online("Job"))
    record_run(world)
    assert "Its stop waits" in str(world.send(api.operation.preview(api.patch.run()))["warnings"])
    record_run(world, 3_600_000, outcome=Outcome.SUCCEEDED)
    polls = []

    def run_for_minutes(driver, is_before):
        if not polls:
            record_run(world)
        if not polls or (not is_before and driver.last_query and driver.last_query.method == "obstacles"):
            polls.append(world.send(api.group.status())[0]["node"])
            if len(polls) == 100:
                record_run(world, 3_600_000, outcome=Outcome.SUCCEEDED)

    report = world.patch(["NODE1"], at_point=run_for_minutes, PatchHealthTimeout="30min")

    assert report["status"] == "succeeded", report["error"]
    assert polls[99] == "NODE1"

"""Scheduled tasks on three machines: a task follows its group, and never runs twice for the same scheduled time."""

from __future__ import annotations

from datetime import datetime

from clussvc.resources.types.task.runner import STORE_TIMEOUT_MS
from tests.waiting import wait_until


def test_a_task_follows_its_group(cluster):
    first, second, _ = cluster.lab.nodes
    runs = cluster.lab.directory / "task-runs"
    runs.touch()
    values = (f"CommandLine=sh -c 'echo $CLUSSVC_NODE >>{runs}'", "Schedule=every 1s")
    cluster.command("group", "TASKS", "/create")
    cluster.command("res", "Task", "/create", "/group:TASKS", "/type:Scheduled Task", "/priv", *values)
    cluster.command("group", "TASKS", f"/online:{second.name}", "/wait:60")
    wait_until(lambda: second.name in runs.read_text(), "the task runs")
    second.crash()
    wait_until(lambda: len(set(runs.read_text().split())) == 2, "the task runs on another node")
    cluster.command("group", "TASKS", "/offline", "/wait:60")

    events = cluster.query("events", "/object:Task", "/limit:500", on=first)["events"]
    noted = [str(change["new"]).split() for each in events for change in each["changes"]]
    begun = [int(datetime.fromisoformat(words[0]).timestamp()) for words in noted if words[1:] == ["begun"]]
    assert len(set(begun)) == len(begun) >= len(runs.read_text().split())
    cluster.command("res", "Task", "/delete")
    cluster.command("group", "TASKS", "/delete")


def test_a_run_outlasts_a_deployment_and_a_move(cluster):
    first, second, _ = cluster.lab.nodes
    gate = cluster.lab.directory / "task-gate"
    command = f"CommandLine=sh -c 'until [ -e {gate} ]; do sleep 0.1; done; exit $STATUS'"
    values = (command, "Schedule=every 99999d", "Environment=STATUS=3")

    def run(*words, exits=0):
        result = first.cluster(*words, timeout_s=90)
        assert result.returncode == exits, result.stdout + result.stderr
        return result.stdout + result.stderr

    def task():
        return cluster.query("task", "Job", "/show", on=first)[0]

    run("group", "create", "JOBS", "--node", first.name)
    run("resource", "create", "Job", "--group", "JOBS", "--type", "Scheduled Task", *values)
    run("group", "start", "JOBS", "--wait")
    run("task", "run", "Job")
    wait_until(lambda: task()["running"], "the task runs")
    assert "finishes with the previous values" in run("deploy", "Job", "Environment=STATUS=0", "--min-healthy", "0")
    run("group", "move", "JOBS", second.name, "--no-wait")
    wait_until(lambda: task()["state"] == "Offline Pending", "the stop waits")
    gate.touch()
    wait_until(lambda: task()["state"] == "Online", "the task has moved", limit_s=STORE_TIMEOUT_MS / 1_000 - 1)
    assert "exit status 3" in run("status", "JOBS", "--check", exits=3)
    assert "succeeded" in run("task", "run", "Job", "--wait")
    run("status", "JOBS", "--check")

    assert [(past["node"], past["exit_status"]) for past in task()["runs"]] == [(second.name, 0), (first.name, 3)]
    run("group", "delete", "JOBS", "--force")

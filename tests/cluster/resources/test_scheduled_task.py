"""Scheduled tasks on three machines: a task follows its group, and never runs twice for the same scheduled time."""

from __future__ import annotations

from datetime import datetime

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

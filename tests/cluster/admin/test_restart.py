"""Restarts of resources and groups, and the stop and start of the whole cluster, on real nodes."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Lab, environment
from tests.cluster.admin.test_disaster_recovery import install
from tests.cluster.timing import LONG_LEASE
from tests.waiting import wait_until

SCRIPT = """
import time
def note(resource, what):
    with open(resource.Log, "a") as log:
        print(what, resource.name, resource.Colour, file=log)
def online(resource):
    if resource.Colour == "broken":
        raise RuntimeError("no such colour")
    note(resource, "start")
def offline(resource):
    time.sleep(float(resource.StopSeconds))
    note(resource, "stop")
def is_alive(resource): return True
looks_alive = is_alive
"""


def resource(directory, **more):
    values = {
        "ScriptFilepath": f"{directory}/script.py",
        "Log": f"{directory}/calls",
        "Colour": "red",
        "StopSeconds": 0,
    }
    return {"Type": "Generic Script", "RestartThreshold": 0, "RestartAction": 1, "Parameters": values | more}


def configuration(directory, groups):
    (directory / "script.py").write_text(SCRIPT)
    (directory / "groups.yaml").write_text(json.dumps({"groups": groups}))
    return f"/apply:{directory}/groups.yaml"


def new_calls(directory):
    lines = (directory / "calls").read_text().splitlines()
    (directory / "calls").write_text("")
    return lines


@pytest.fixture
def shop(cluster, tmp_path):
    """The running group KIOSK, in which App depends on Store and Other depends on nothing."""
    resources = {name: resource(tmp_path) for name in ("Store", "App", "Other")}
    cluster.command(configuration(tmp_path, {"KIOSK": {"Resources": resources}}), "/yes")
    cluster.command("res", "App", "/adddep:Store")
    cluster.command("group", "KIOSK", "/online:NODE2", "/wait:60")
    new_calls(tmp_path)
    yield cluster
    for name in ("App", "Store", "Other"):
        cluster.command("res", name, "/delete")
    cluster.delete_group("KIOSK")


def pending(cluster):
    problems = cluster.query("/health", on=cluster.lab[1])["problems"]
    return [(each["object"], each["cause"]) for each in problems if each["code"] == "restart-pending"]


def test_a_restart_applies_a_pending_change_and_counts_no_failure(shop, tmp_path):
    preview = shop.lab[1].cluster("res", "Store", "/priv", "Colour=blue", "/whatif")
    assert "Resource 'Store' needs a restart to apply Colour." in preview.stderr
    marked = [("Store", "a restart is needed to apply Colour")]
    for colour, expected in (("blue", marked), ("red", []), ("blue", marked)):
        shop.command("res", "Store", "/priv", f"Colour={colour}")
        wait_until(lambda expected=expected: pending(shop) == expected, f"the mark follows the colour {colour}")
    assert "restart pending" in shop.lab[1].cluster("status").stdout

    assert "KIOSK on NODE2: Store, App" in shop.command("res", "Store", "/restart", "/whatif")
    assert not shop.lab[1].cluster("resource", "restart", "Store", "--wait").returncode

    assert new_calls(tmp_path) == ["stop App red", "stop Store red", "start Store blue", "start App red"]
    assert pending(shop) == []

    shop.command("group", "KIOSK", "/restart", "/wait:60")
    assert sorted(each.split()[0] for each in new_calls(tmp_path)) == ["start"] * 3 + ["stop"] * 3
    events = shop.command("events", "/object:KIOSK")
    assert "Group KIOSK is restarting on NODE2" in events
    assert "Resource Store no longer needs a restart to apply Colour." in events
    assert "failed" not in events


def test_a_restart_reports_a_failed_start_and_retries_a_failed_resource(shop):
    shop.command("res", "Other", "/priv", "Colour=broken")
    failed = run_cli(shop.lab[1].socket, ["res", "Other", "/restart", "/wait:60"])
    assert failed.returncode == 5038 & 0xFF, failed
    assert "no such colour" in failed.stdout

    shop.command("res", "Other", "/priv", "Colour=red")
    assert "Online" in shop.command("res", "Other", "/restart", "/wait:60")


def test_the_whole_cluster_stops_cleanly_and_starts_as_it_was(directory):
    path = f"{directory}:{Path(sys.executable).parent}:/usr/sbin:/usr/bin"
    env = environment(PATH=path, CLUSSVC_SSH=f"{directory}/ssh", XDG_CONFIG_HOME=str(directory))

    def sh(line, on=None, code=0):
        args = (on.enter if on else lab.enter_client)("sh", "-ec", line)
        completed = subprocess.run(args, env=env, text=True, capture_output=True, timeout=240, check=False)
        assert code in (None, completed.returncode), completed.stdout + completed.stderr
        return completed.stdout + completed.stderr

    def no_service():
        # A service stops answering some time before it exits, and its successor cannot start until then.
        return not any(each.processes() for each in lab.nodes)

    with Lab(directory=directory, nodes=3) as lab:
        install(lab)
        sh(f"cluster SHOP /create /nodes:NODE1,NODE2,NODE3 /profile:{LONG_LEASE}")
        # The slow stop outlasts the lease, so it is cut short unless the idle nodes keep the quorum.
        groups = {"SLOW": resource(directory, StopSeconds=3), "IDLE": resource(directory)}
        groups = {name: {"Resources": {name.title(): each}} for name, each in groups.items()}
        sh(f"cluster {configuration(directory, groups)} /yes; cluster group SLOW /on:NODE3 /wait:60", lab[1])
        assert "add /yes" in sh("cluster /shutdown", lab[1], code=1223 & 0xFF)
        assert "add --force" in sh("cluster stop --all", lab[1], code=None)

        assert "The cluster has stopped" in sh("cluster stop --all --force", lab[1])
        assert new_calls(directory) == ["start Slow red", "stop Slow red"]
        wait_until(no_service, "all services have exited")

        # The replacement for ssh works only outside the machines, so this starts the local node alone.
        alone = sh("mkdir -p /run/systemd/system; cluster start --all", lab[2], code=1)
        assert "The cluster service on NODE1, NODE3 was not started" in alone
        assert sh("cluster start --all --cluster SHOP").casefold().count(" up") == 3
        wait_until(lambda: "Online" in sh("cluster group SLOW", lab[2]), "the group runs again")
        assert new_calls(directory) == ["start Slow red"]

        sh("cluster SHOP /shutdown /yes")
        wait_until(no_service, "all services have exited again")
        assert "name them with /nodes" in sh("cluster SHOP /startup", code=None)
        assert sh("cluster SHOP /startup /nodes:NODE1,NODE2,NODE3").count(" Up") == 3

        # The shutdown is one log entry, which the nodes carry out without its client.
        wait_until(lambda: "Online" in sh("cluster group SLOW", lab[2]), "the group runs once more")
        new_calls(directory)
        assert "has not stopped" in sh("cluster stop --all --force --no-wait", lab[1], code=None)
        wait_until(no_service, "all services have exited by themselves")
        assert new_calls(directory) == ["stop Slow red"]

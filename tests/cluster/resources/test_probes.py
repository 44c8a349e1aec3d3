"""Probes: a service that is active outside the cluster is not started a second time, however the start is requested."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

SCRIPT = """
import os

def open(resource):
    resource.add_property("Flag", "/run/probed.flag")

def online(resource):
    resource.run(["touch", resource.Flag])

def offline(resource):
    resource.run(["rm", "-f", resource.Flag])

def is_alive(resource):
    return resource.run(["test", "-e", resource.Flag]).status == 0

looks_alive = is_alive
terminate = offline
"""
INIT_SCRIPT = """#!/bin/sh
case $1 in start) touch /run/probed.service;; stop) rm -f /run/probed.service;; *) test -e /run/probed.service;; esac
"""
ADDRESS = "10.77.0.171"


def run(cluster: Cluster, *words: str) -> subprocess.CompletedProcess[str]:
    return run_cli(cluster.lab[1].socket, words)


def shell(node: Node, line: str) -> None:
    completed = node.run("sh", "-ec", line)
    assert completed.returncode == 0, completed.stderr


@contextlib.contextmanager
def group(cluster: Cluster, resources: dict[str, tuple[str, ...]]) -> Iterator[None]:
    """Create the temporary group OLD, offline on NODE3. Each resource is given as its type and its properties."""
    cluster.command("group", "OLD", "/create", "/node:NODE3")
    for name, (kind, *values) in resources.items():
        cluster.command("res", name, "/create", "/group:OLD", f"/type:{kind}", "/priv", *values)
    yield
    cluster.command("group", "OLD", "/offline", "/wait:60")
    for name in resources:
        cluster.command("res", name, "/delete")
    cluster.command("group", "OLD", "/delete")


@pytest.mark.skipif(
    not os.path.exists("/dev/loop-control") or not os.path.exists("/usr/lib/ocf/resource.d/heartbeat/Dummy"),
    reason="needs loop devices and the package resource-agents",
)
def test_starting_a_service_active_on_another_node_is_refused_and_names_the_node(
    cluster: Cluster, tmp_path: Path
) -> None:
    second, disk = cluster.lab[2], tmp_path / "disk"
    subprocess.run(["mkfs.ext4", "-q", str(disk), "16M"], check=True, capture_output=True)
    (tmp_path / "script.py").write_text(SCRIPT)
    (tmp_path / "probed").write_text(INIT_SCRIPT)
    (tmp_path / "probed").chmod(0o755)
    resources = {
        "DISK": ("Physical Disk", f"Disk={disk}", "MountPoint=/run/probed"),
        "ADDRESS": ("IP Address", f"Address={ADDRESS}", "SubnetMask=24"),
        "AGENT": ("OCF Agent", "Agent=Dummy", "state=/run/probed.state"),
        "SERVICE": ("Generic Service", "ServiceName=probed", f"InitScriptFolder={tmp_path}"),
        "SCRIPT": ("Generic Script", f"ScriptFilepath={tmp_path}/script.py"),
        "PROGRAM": ("Generic Application", "CommandLine=sleep 987"),
    }
    with group(cluster, resources):
        shell(second, f"mkdir -p /run/old; mount -o loop {disk} /run/old; ip address add {ADDRESS}/32 dev lo")
        shell(second, "cd /run; touch probed.state probed.service probed.flag; sleep 987 >&- 2>&- & echo $! >old.pid")
        eventually(lambda: cluster.process(second, Path("987")), "the background shell has started the program")

        report = run(cluster, "validate", "OLD")
        assert report.returncode != 0
        shown = " ".join(report.stdout.split())
        assert [name for name in resources if f"'{name}' is already active on NODE2" not in shown] == []
        assert ("on NODE1" in shown, "on NODE3" in shown, "NODE2 passed all checks" in shown) == (False, False, False)

        exported = cluster.command("/export")
        (tmp_path / "online.yaml").write_text(re.sub(r"(?s)(AGENT:.*?PersistentState:) 0", r"\1 1", exported))
        for args in (
            ("group", "OLD", "/online"),
            ("group", "OLD", "/online:NODE1"),
            ("group", "*", "/online"),
            ("res", "DISK", "/online"),
            ("res", "ADDRESS", "/prop", "PersistentState=1"),
            (f"/apply:{tmp_path}/online.yaml", "/yes"),
        ):
            refused = run(cluster, *args)
            assert (refused.returncode != 0, "is already active on NODE2" in refused.stderr) == (True, True), refused
        # A disk is not taken over even where it is mounted: the start would fail there, and then fail over.
        assert "is mounted at /run/old" in run(cluster, "group", "OLD", "/online:NODE2").stderr
        assert cluster.command("/export") == exported

        # Services that the cluster can stop do not prevent the group from starting on that node.
        shell(second, f"umount /run/old; ip address delete {ADDRESS}/32 dev lo; kill $(cat /run/old.pid)")
        eventually(lambda: not cluster.process(second, Path("987")), "the program has exited")
        started = run(cluster, "group", "OLD", "/online:NODE2", "/wait:60")
        assert (started.returncode, "The cluster stops it first" in started.stderr) == (0, True), started

        # An instance that the cluster runs is not a conflict, but a second instance on a standby is.
        shell(cluster.lab[1], "touch /run/probed.state")
        shown = " ".join(run(cluster, "validate", "OLD").stdout.split())
        assert (shown.count("already active"), "'AGENT' is already active on NODE1" in shown) == (1, True), shown
        shell(cluster.lab[1], "rm /run/probed.state")

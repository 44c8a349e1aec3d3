"""The scenarios. Each runs under load, and returns its figures."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Mapping
from typing import Any, Final

from benchmarks.applications.figures import HOSTS, application_times, request_figures
from benchmarks.applications.setting import Setting, write_release
from clussvc.model.objects.groups import Group
from cluster_cli.lab.lab import eventually

MIN_HEALTHY_S: Final = next(field.default for field in dataclasses.fields(Group) if field.name == "min_healthy_s")
READY_TIMEOUT: Final = "20s"
"""Shortens the run. By default, a program has three minutes to become ready."""
AFTERMATH_S: Final = 2
"""How long the load continues after a command, to catch the failures that follow it."""
PATCHED_PACKAGE: Final = """
mkdir -p /srv/packages /var/tmp/package/DEBIAN; cd /var/tmp/package
build() {
    printf '%s: %s\\n' Package sample Version $1 Architecture all Maintainer root Description sample >DEBIAN/control
    dpkg-deb --build . /srv/packages/sample.deb
}
build 1; dpkg -i /srv/packages/sample.deb
printf '#!/bin/sh\\ntouch /run/reboot-required\\n' >DEBIAN/postinst; chmod +x DEBIAN/postinst
build 2; cd /srv/packages; dpkg-scanpackages . >Packages
rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
"""
"""Installs a package on a machine, and makes a newer version that needs a reboot the only one that apt can find."""


def good_deployments(setting: Setting, count: int) -> dict[str, Any]:
    """Deploy good releases with default settings, and time one planned move after each."""
    rounds = []
    with setting.load() as requests:
        for number in range(1, count + 1):
            release = f"good-{time.time_ns()}"
            file = write_release(setting.directory, release)
            deployed = setting.cluster("deploy", file)
            assert deployed.exit_code == 0, deployed.output
            moved = setting.cluster("group", "move", "MOVING", "--wait")
            assert moved.exit_code == 0, moved.output
            drains_s = [event["at_ms"] / 1000 for event in setting.events(deployed.start_s) if _begins_drain(event)]
            spent = application_times(setting.journal(), drains_s, release)
            own_s = (deployed.took_s - sum(spent.values())) / HOSTS - MIN_HEALTHY_S
            per_instance = {name: total_s / HOSTS for name, total_s in spent.items()}
            rounds.append({"took_s": deployed.took_s, **per_instance, "own_s": own_s, "move_s": moved.took_s})
            print(f"deployment {number}: {rounds[-1]}", flush=True)
        time.sleep(AFTERMATH_S)
    return {"rounds": rounds, **request_figures(requests), **_commits(setting, requests)}


def _begins_drain(event: Mapping[str, Any]) -> bool:
    return any("drainstop" in str(change["new"]) for change in event["changes"])


def bad_deployment(setting: Setting, fault: str) -> dict[str, Any]:
    """Deploy a broken release with the default minimum healthy time."""
    with setting.load() as requests:
        deployed = setting.cluster("deploy", write_release(setting.directory, fault), "--ready-timeout", READY_TIMEOUT)
        time.sleep(AFTERMATH_S)
    print(deployed.output, flush=True)
    answers = [request for request in requests if request["kind"] == "new" and request["ok"]]
    before = answers[0]["answer"].split()[1]
    after = {request["answer"] for request in answers if request["start_s"] > deployed.start_s + deployed.took_s}
    reverted = deployed.exit_code != 0 and after == {f"{node} {before}" for node in setting.lan.hosts}
    return {"reverted": reverted, "took_s": deployed.took_s, **request_figures(requests), **_commits(setting, requests)}


def patching(setting: Setting) -> dict[str, Any]:
    """Upgrade a package on all nodes with apt, and reboot them."""
    machines = setting.lan.hosts.values()
    for machine in machines:
        machine.sh(PATCHED_PACKAGE)
    boots = [machine.pid for machine in machines]
    with setting.load() as requests:
        started = setting.cluster("patch", "--no-wait")
        assert started.exit_code == 0, started.output
        eventually(lambda: _has_ended(setting, started.start_s), "the nodes are patched", timeout_s=900)
        time.sleep(AFTERMATH_S)
    print(setting.cluster("patch", "report").output, flush=True)
    events = setting.events(started.start_s)
    return {
        "took_s": _end_of_operation(events) - started.start_s,
        "upgraded": sum(machine.sh("dpkg-query -Wf '${Version}' sample") == "2" for machine in machines),
        "rebooted": sum(machine.pid != boot for machine, boot in zip(machines, boots, strict=True)),
        "switchovers": sum(event["name"] == "group.moved" and event["object"] == "SQL" for event in events),
        **request_figures(requests),
        **_commits(setting, requests),
    }


def _has_ended(setting: Setting, since_s: float) -> bool:
    time.sleep(3)  # The query competes with the cluster for the processor.
    try:
        return bool(_end_of_operation(setting.events(since_s)))
    except ValueError:  # The node is rebooting.
        return False


def _end_of_operation(events: list[dict[str, Any]]) -> float:
    ends = (
        event
        for event in events
        if event["name"] in ("operation.succeeded", "operation.failed", "operation.rolled_back")
    )
    return max((event["at_ms"] / 1000 for event in ends), default=0)


def _commits(setting: Setting, requests: list[dict[str, Any]]) -> dict[str, int]:
    acknowledged = {request["number"] for request in requests if request["kind"] == "write" and request["ok"]}
    stored = set(map(int, setting.sql("select number from orders")))
    return {"commits": len(acknowledged), "lost_commits": len(acknowledged - stored)}

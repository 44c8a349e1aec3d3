"""Promotion scores on real nodes: a promotable agent with stale data is promoted only when an administrator
forces it.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.waiting import wait_until

PROVIDER = "/usr/lib/ocf/resource.d/heartbeat"

AGENT = """#!/bin/sh
state=/run/$OCF_RESOURCE_INSTANCE.role
case $1 in
meta-data) echo '<resource-agent name="a"><parameters/><actions><action name="start"/><action name="stop"/>
    <action name="monitor"/><action name="promote"/><action name="demote"/></actions></resource-agent>' ;;
start | demote) echo replica >$state ;;
promote) echo primary >$state ;;
stop) rm -f $state ;;
monitor) [ -e $state ] || exit 7
    crm_master -v "$(cat /run/score)"
    if grep -q primary $state; then exit 8; fi ;;
esac
"""


def install(node, agent=AGENT):
    """Mount the agent over the installed ones, inside the node's own mount namespace and until it reboots."""
    script = f'mount -t tmpfs agents {PROVIDER}; printf %s "$0" >{PROVIDER}/store; chmod +x {PROVIDER}/store'
    assert not node.run("sh", "-ec", script, agent).returncode


@pytest.fixture
def agent(cluster):
    if not Path(PROVIDER).is_dir():
        pytest.skip("needs the package resource-agents")
    for node in cluster.lab.nodes:
        install(node)
    yield "store"
    for node in (each for each in cluster.lab.nodes if each.up):
        node.run("umount", "--lazy", PROVIDER)


def role(node):
    return node.run("cat", "/run/Store.role").stdout.strip()


def test_stale_data_waits_for_an_administrator(cluster, agent):
    first, second, third = cluster.lab.nodes
    for node, score in ((first, "10"), (second, "-INFINITY")):
        node.run("sh", "-c", f"echo {score} >/run/score")
    for group in ("COPIES", "LEAD"):
        cluster.command("group", group, "/create")
    cluster.command("group", "LEAD", f"/moveto:{third.name}", "/wait:60")
    cluster.command("group", "COPIES", "/prop", "GroupType=parallel")
    cluster.command("res", "Store", "/create", "/group:COPIES", "/type:OCF Agent", "/priv", f"Agent={agent}")
    cluster.command("res", "Store", f"/removeowner:{third.name}")
    cluster.command("res", "Lead", "/create", "/group:LEAD", "/type:Leadership", "/priv", "Of=Store")
    try:
        cluster.command("group", "COPIES", "/online", "/wait:60")
        cluster.command("group", "LEAD", "/online", "/wait:25")
        assert ["primary", "replica"] == [role(first), role(second)]
        refused = first.cluster("group", "LEAD", f"/moveto:{second.name}")
        assert refused.returncode and "-INFINITY" in refused.stdout + refused.stderr

        first.crash()
        wait_until(lambda: "has no owner" in cluster.command("explain", "LEAD", on=second), "the group waits")
        assert "resource promote" in cluster.command("explain", "LEAD", on=second)
        assert second.cluster("res", "Lead", f"/forceleader:{second.name}").returncode
        assert "replica" == role(second)

        cluster.command("res", "Lead", f"/forceleader:{second.name}", "/yes", on=second)
        wait_until(lambda: cluster.group("LEAD", on=second).state == "Online", "the forced promotion completes")
        assert "primary" == role(second)
    finally:
        for group, resource in (("LEAD", "Lead"), ("COPIES", "Store")):
            cluster.command("group", group, "/offline", "/wait:60", on=second)
            cluster.command("res", resource, "/delete", on=second)
        if not first.up:
            first.boot()
            install(first)  # Its service needs the agent to clean up after the crash.
        cluster.reset()
        for group in ("LEAD", "COPIES"):
            cluster.delete_group(group)

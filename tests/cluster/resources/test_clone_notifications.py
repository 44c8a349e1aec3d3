"""Notifications between the instances of a promotable OCF agent on real nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cluster.resources.test_promotion_scores import PROVIDER, install
from tests.waiting import wait_until

AGENT = """#!/bin/sh
state=/run/$OCF_RESOURCE_INSTANCE.role
record() {
    echo $OCF_RESKEY_CRM_meta_on_node "$@" primary: $OCF_RESKEY_CRM_meta_notify_master_uname >>JOURNAL
}
case $1 in
meta-data) echo '<resource-agent name="a"><parameters/><actions><action name="promote"/><action name="notify"/>
    </actions></resource-agent>' ;;
start | demote | promote) record $1; echo $1 >$state; crm_master -v 1 ;;
stop) rm -f $state ;;
monitor) [ -e $state ] || exit 7; if grep -q promote $state; then exit 8; fi ;;
notify) what=$OCF_RESKEY_CRM_meta_notify_operation
    record $OCF_RESKEY_CRM_meta_notify_type-$what $(printenv OCF_RESKEY_CRM_meta_notify_${what}_uname) ;;
esac
"""


@pytest.fixture
def journal(cluster):
    """Create the clone and its Leadership, and provide the file in which all instances record their actions."""
    if not Path(PROVIDER).is_dir():
        pytest.skip("needs the package resource-agents")
    path = cluster.lab.directory / "notifications"
    for node in cluster.lab.nodes:
        install(node, AGENT.replace("JOURNAL", str(path)))
    for group in ("COPIES", "LEAD"):
        cluster.command("group", group, "/create")
    cluster.command("group", "COPIES", "/prop", "GroupType=parallel")
    values = "Agent=store", "MetaAttributes=notify=true"
    cluster.command("res", "Clone", "/create", "/group:COPIES", "/type:OCF Agent", "/priv", *values)
    cluster.command("res", "Lead", "/create", "/group:LEAD", "/type:Leadership", "/priv", "Of=Clone")
    yield path
    cluster.reset()
    for group, resource in (("LEAD", "Lead"), ("COPIES", "Clone")):
        cluster.command("group", group, "/offline", "/wait:60")
        cluster.command("res", resource, "/delete")
        cluster.delete_group(group)
    for node in cluster.lab.nodes:
        node.run("umount", "--lazy", PROVIDER)


def test_all_instances_are_notified_before_and_after_each_action(cluster, journal):
    def expect(*steps):
        """Each step is the numbers of the nodes that record a line, in any order, and that line."""
        wait_until(lambda: journal.read_text().count("\n") >= sum(len(nodes) for nodes, _ in steps))
        lines = iter(journal.read_text().splitlines())
        for nodes, line in steps:
            assert {f"NODE{each} {line} primary: NODE1" for each in nodes} == {next(lines) for _ in nodes}
        assert [] == [*lines]
        journal.write_text("")

    cluster.command("group", "COPIES", "/online", "/wait:60")
    cluster.command("group", "LEAD", "/online:NODE1", "/wait:60")
    journal.write_text("")

    cluster.command("res", "Clone", "/removeowner:NODE3")
    expect(("123", "pre-stop NODE3"), ("12", "post-stop NODE3"))
    cluster.command("res", "Clone", "/addowner:NODE3")
    expect(("12", "pre-start NODE3"), ("3", "start"), ("123", "post-start NODE3"))
    cluster.command("group", "LEAD", "/moveto:NODE2", "/wait:60")
    expect(
        *(("123", "pre-demote NODE1"), ("1", "demote"), ("123", "post-demote NODE1")),
        *(("123", "pre-promote NODE2"), ("2", "promote"), ("123", "post-promote NODE2")),
    )

    cluster.lab[2].mute()
    wait_until(lambda: "NODE3 post-promote" in journal.read_text(), "another instance is promoted")
    seen = [line.split()[1] for line in journal.read_text().splitlines() if line.startswith("NODE3") and "-" in line]
    assert ["post-demote", "post-stop", "pre-promote", "post-promote"] == seen

"""``cluster explain``: the change that caused a failure, times, the failover order, and shared names."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from clussvc.model.records import Selection
from tests.cli.configuration.test_restore import APPLICATION, cluster

__all__ = ["cluster"]


@pytest.mark.parametrize("question", ["WEB /changes", "APP /changes", "/changes", "WEB /last"])
def test_the_change_that_broke_a_resource_comes_first_and_can_be_undone(cluster, question, monkeypatch):
    cluster(f"res OTHER /create /group:WEB {APPLICATION}", "group WEB /online", "res APP /priv CommandLine=/bin/false")
    cluster("res APP /prop Description=till", "res OTHER /prop Description=one", "group WEB /prop Description=two")
    assert "likely cause" not in cluster(f"explain {question}")
    cluster("res APP /offline")
    cluster.access.failing = {"APP"}
    cluster.access.hold = True
    cluster("res APP /online /wait:0", status=997 & 0xFF)
    cluster.access.hold = False
    cluster.access.settle()
    history = cluster.access.history
    (failure,) = history(after=0, limit=9, only=Selection(names=("group.failed",)))
    record = replace(failure.record, name="resource.failed", kind="resource", object="APP", node="NODE1")

    def with_failure(**arguments):
        """Add the event that a real owner reports, which the fake cluster leaves out."""
        found, only = history(**arguments), arguments.get("only", Selection())
        if "APP" in only.objects and only.newest and not only.numbered:
            found = sorted(
                [*found, replace(failure, cursor=failure.cursor + 99, record=record)], key=lambda e: e.cursor
            )
        return found

    monkeypatch.setattr(cluster.access, "history", with_failure)

    first, second, *_ = (line for line in cluster(f"explain {question}").splitlines() if "Undo: " in line)
    assert re.search("APP failed to start after this change, which is the likely cause: .* CommandLine of APP", first)
    assert "changed Description of APP" in second

    cluster(f"{first.partition('Undo: cluster ')[2]} /yes")
    assert cluster.resource("APP").private["CommandLine"] == "/bin/true"
    assert "likely cause" not in cluster("explain WEB /changes")


def test_a_node_failure_has_the_same_time_for_the_node_and_for_its_group(cluster, monkeypatch):
    cluster("group WEB /online:NODE2", *(f"group WEB /prop Description={each}" for each in range(8)))
    cluster.access.kill("NODE2")
    history = cluster.access.history

    def with_silence(**arguments):
        return [
            replace(each, record=replace(each.record, because="no heartbeat for 6000 ms"))
            if each.record.name == "node.down"
            else each
            for each in history(**arguments)
        ]

    monkeypatch.setattr(cluster.access, "history", with_silence)
    of_group, of_node = (cluster(f"explain {name} /last").splitlines()[:2] for name in ("WEB", "NODE2"))
    assert of_group == of_node
    assert re.fullmatch(r"NODE2 was declared down at .*, 6\.0 s after its last sign of life\.", of_node[1])


def test_the_failover_order_is_shown_if_the_owner_is_not_the_first_node(cluster):
    cluster("group WEB /setowners:NODE1,NODE2,NODE3")
    assert "Failover order" not in cluster("explain WEB")
    output = cluster("group WEB /moveto:NODE2", "explain WEB")
    assert "NODE3 is the next preferred owner" in output and "Failover order: NODE3, NODE1." in output


def test_a_name_that_a_group_shares_with_a_node_gets_a_note(cluster):
    assert "both" not in cluster("explain NODE2")
    output = cluster("group NODE2 /create /node:NODE3", "explain NODE2")
    assert "NODE3 owns NODE2" in output and "both a group and a node, and this explains the group" in output
    of_node = cluster(re.search("For the node, run: cluster (.*)", output)[1])
    assert "shut down" in of_node and "both" not in of_node
    assert "both" not in cluster("explain group NODE2")


def test_a_drain_is_advised_only_if_a_running_group_would_move(cluster):
    cluster("group WEB /moveto:NODE2", "group WEB /online")
    assert "Drain it first" in cluster("explain NODE2")
    assert "Drain it first" not in cluster("explain NODE3")


def test_a_node_without_quorum_does_not_vouch_for_another_node(cluster):
    cluster.access.quorum = False
    output = cluster("explain NODE2")
    assert "event history below may be out of date" in output and "shut down" not in output


def test_status_names_a_group_whose_client_network_does_not_work(cluster):
    for node in ("NODE1", "NODE2", "NODE3"):
        cluster.access.report_interfaces(node, "")
    subnet = cluster.access.config().node_named("NODE1").addresses[0].rpartition(".")[0]
    cluster(f"group SHOP /create /template:application program=serve address={subnet}.50/24", "group SHOP /online")
    assert "unreachable" not in cluster("explain SHOP")

    for node in ("NODE1", "NODE2", "NODE3"):
        cluster.access.report_interfaces(node, "", tuple({"NODE1", "NODE2", "NODE3"} - {node}))

    assert "SHOP may be unreachable for its clients" in cluster("explain SHOP")

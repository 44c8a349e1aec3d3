"""``cluster explain``: the change that caused a failure, times, the failover order, and shared names."""

from __future__ import annotations

import itertools
import json
import re
import time
from dataclasses import replace

import pytest

from clussvc.diagnostics.history import recorded
from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.facts.resources.details import RestartPending, StartFailed
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.view import SuspensionView
from clussvc.state.updates import (
    OnlineGroup,
    ReportLeaseNeed,
    ReportStates,
    ResourceFailure,
    SetResourceWarning,
)
from cluster_cli.main import execute
from cluster_cli.output import overview
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import APPLICATION, cluster

__all__ = ["cluster"]


@pytest.mark.parametrize("question", ["WEB /changes", "APP /changes", "/changes", "WEB /last"])
def test_the_change_that_broke_a_resource_comes_first_and_can_be_undone(cluster, question):
    cluster(f"res OTHER /create /group:WEB {APPLICATION}", "group WEB /online", "res APP /priv CommandLine=/bin/false")
    cluster("res APP /prop Description=till", "res OTHER /prop Description=one", "group WEB /prop Description=two")
    assert "likely cause" not in cluster(f"explain {question}")
    cluster("res APP /offline")
    cluster.access.failing = {"APP"}
    cluster.access.hold = True
    cluster("res APP /online /wait:0", status=997 & 0xFF)
    failure = ResourceFailure(resource=cluster.resource("APP").id, detail="online failed", count=1)
    assert cluster.access.execute(ReportStates(node=NodeId(1), incarnation=1, lines=(), failures=(failure,))) is None
    cluster.access.hold = False
    cluster.access.settle()

    first, *others = (line for line in cluster(f"explain {question}").splitlines() if "Undo: " in line)
    assert re.search("APP failed to start after this change, which is the likely cause: .* CommandLine of APP", first)
    if question.endswith("/last"):
        assert not others, "only the likely cause is offered for an undo"
    else:
        assert "changed Description of APP" in others[0]

    undo = first.partition("Undo: cluster config undo ")[2]
    _, opening, *lines = cluster("explain WEB").splitlines()
    step = next(line for line in lines if line.startswith("  Next: ")).removeprefix("  Next: ")
    assert re.search("not started successfully since .* changed CommandLine from '/bin/true' to '/bin/false'", opening)
    assert step.endswith(f"undo that change: cluster config undo {undo}")
    assert step.strip() in cluster("/health", status=13)

    linux_style(cluster, f"{first.partition('Undo: cluster ')[2]} --force")
    assert cluster.resource("APP").private["CommandLine"] == "/bin/true"
    assert "likely cause" not in cluster("explain WEB /changes")


def test_a_node_failure_has_the_same_time_for_the_node_and_for_its_group(cluster):
    cluster("group WEB /online:NODE2", *(f"group WEB /prop Description={each}" for each in range(8)))
    cluster.access.kill("NODE2", HeartbeatTimeout(node="NODE2", silent_ms=6_000))
    of_group, of_node = (cluster(f"explain {name} /last").splitlines() for name in ("WEB", "NODE2"))
    assert of_group[1:3] == of_node[:2]
    assert re.fullmatch(r"NODE2 was declared down at .*, 6 s after its last sign of life\.", of_node[1])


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
    cluster(
        f"group SHOP /create /template:application user=web program=serve address={subnet}.50/24", "group SHOP /online"
    )
    assert "unreachable" not in cluster("explain SHOP")

    for node in ("NODE1", "NODE2", "NODE3"):
        cluster.access.report_interfaces(node, "", tuple({"NODE1", "NODE2", "NODE3"} - {node}))

    assert "SHOP may be unreachable for its clients" in cluster("explain SHOP")


def health(cluster):
    assert execute(("/health",), json=True, socket_path=cluster.socket) == 0
    return json.loads(cluster.capsys.readouterr().out)


def status(cluster):
    return "\n".join(overview.overview(health(cluster), lambda text, style: text, (80, 40)))


def test_status_shows_that_a_pause_has_lengthened_the_lease(cluster):
    cluster("/prop TimingProfile=auto MinimumLease=2000")
    assert "Timing:" not in status(cluster)

    cluster.access._must(ReportLeaseNeed(node=NodeId(2), lease_ms=6_000, because="stalled for 3000 ms"))

    shown = " ".join(status(cluster).split())
    assert "Timing: A crashed node is declared down only after 9.6 s, because NODE2 stalled for 3000 ms." in shown


def test_changes_and_explain_say_who_started_moved_and_stopped_a_group(cluster):
    cluster("group WEB /online:NODE2 /reason:launch", "group WEB /moveto:NODE3", "group WEB /offline /reason:night")
    stop, move, start = cluster("explain WEB /changes").partition("Operations, newest first:\n")[2].splitlines()
    assert re.fullmatch(r"  \S+ stopped group WEB at .* UTC: night\.", stop)
    assert re.fullmatch(r"  \S+ moved group WEB from NODE2 to NODE3 at .* UTC, without giving a reason\.", move)
    assert re.fullmatch(r"  \S+ started group WEB on NODE2 at .* UTC: launch\.", start)
    for name in ("WEB", "APP"):
        assert re.match(rf"{name} is set to offline; it was stopped by .* \(night\)", cluster(f"explain {name}"))


def test_a_database_explains_why_its_replicas_are_out_of_sync(cluster):
    cluster("group SQL /create /node:NODE2 /template:postgresql-ha address=192.0.2.50/24", "group SQL /online")
    config = cluster.access.config()
    number = {config.node_name(each.owned): each.name[-1] for each in config.groups.values() if each.instance_of}
    cluster("res 'SQL Primary' /priv Strict=0")
    cluster.access.report_in_sync("SQL Primary", "NODE2")
    cluster.access.failing = {f"SQL Replica#{number['NODE3']}"}
    cluster(f"group 'SQL Replicas#{number['NODE1']}' /offline '/reason:disk swap'")
    start = f"Start the replica on NODE1: cluster group start 'SQL Replicas#{number['NODE1']}'"

    assert "At risk: Without NODE2, no node could take SQL: the replica" in status(cluster)
    assert "..." not in status(cluster).partition("Quorum")[0]
    assert "disk swap" in cluster("explain SQL /changes")
    on_first = cluster("explain SQL /node:NODE1")
    assert on_first.startswith("NODE1 cannot take SQL: ") and "(disk swap)" in on_first and start in on_first
    assert "has failed (it was told to fail)" in cluster("explain SQL /node:NODE3")

    cluster.access.kill("NODE2")
    cause, step, further, *_ = cluster("explain SQL").splitlines()
    assert "(disk swap)" in cause and "(it was told to fail)" in cause
    assert step.startswith("  Start NODE2; ") and step.endswith("promote 'SQL Primary' NODE") and start in further


def test_predictions_name_a_recent_failure_on_the_target_until_the_group_has_run_there(cluster, monkeypatch):
    monkeypatch.setattr(cluster.access, "_now_ms", lambda: time.time_ns() // 1_000_000)
    cluster("group WEB /setowners:NODE1,NODE2,NODE3")
    failure = ResourceFailure(resource=cluster.resource("APP").id, detail=StartFailed(failure="no port"), count=1)
    cluster.access.hold = True
    cluster("group WEB /online /wait:0", status=997 & 0xFF)
    cluster.access.hold = False
    assert cluster.access.execute(ReportStates(node=NodeId(2), incarnation=1, lines=(), failures=(failure,))) is None
    questions = ("simulate node NODE1 down", "explain NODE1", "explain WEB", "group WEB /moveto:NODE2 /whatif")

    for question in questions:
        assert "APP has failed on NODE2 (no port)" in cluster(question), question
    assert "cannot be shut down safely" in cluster("explain NODE1")
    assert "It runs on NODE1 now, but may fail on NODE2 again." in cluster("explain WEB")

    cluster("group WEB /moveto:NODE2", "group WEB /moveto:NODE1")
    for question in questions:
        assert "APP has failed on NODE2" not in cluster(question), question
    assert "It has since recovered on NODE2." in cluster("explain WEB")


def test_predictions_follow_the_planner_if_a_node_has_not_yet_reported_that_it_is_not_ready(cluster):
    cluster("group WEB /setowners:NODE1,NODE2,NODE3", "group WEB /online")
    cluster.access.replies["NODE2"] = {"problems": {"APP": ["the program is missing"]}}
    simulated, explained = cluster("simulate node NODE1 down"), cluster("explain NODE1")
    assert "WEB: NODE1 -> NODE2" in simulated and "NODE2 is not ready for APP: the program is missing" in simulated
    assert "WEB to NODE3" in explained and re.search("not tolerated now. .* WEB: NODE2 is not ready", explained)
    assert explained.startswith("NODE1 can be shut down safely, but only after a drain.")


def test_status_shows_the_address_in_use_until_the_resource_restarts(cluster):
    cluster("res IP /create /group:WEB '/type:IP Address' /priv Address=10.0.0.200 SubnetMask=255.255.255.0")
    cluster("group WEB /online", "res IP /priv Address=10.0.0.201", "res IP /priv Address=10.0.0.202")
    text, address = RestartPending(properties=("Address",)), cluster.resource("IP").id
    cluster.access.execute(SetResourceWarning(resource=address, node=NodeId(1), key=RESTART_PENDING_KEY, text=text))

    (row,) = health(cluster)["groups"]
    assert (["10.0.0.200"], ["10.0.0.202"]) == (row["addresses"], row["pending_addresses"])
    assert "10.0.0.200, pending 10.0" in status(cluster)
    assert "it still uses 10.0.0.200 instead of 10.0.0.202" in cluster("explain WEB")


def test_a_group_is_explained_in_full_however_many_others_have_failed(cluster, monkeypatch):
    monkeypatch.setattr(recorded, "QUERIES_MAX", 1)
    cluster("group WEB /offline /reason:night", "group BAD /create", f"res BROKEN /create /group:BAD {APPLICATION}")
    cluster.access.failing = {"BROKEN"}
    cluster.access.execute(OnlineGroup(group=cluster.group("BAD").id))
    assert "(night)" in cluster("explain WEB")


def test_a_change_that_was_reverted_is_not_offered_for_an_undo(cluster):
    cluster("res APP /priv CommandLine=/bin/false", "res APP /priv CommandLine=/bin/true")
    revert, change, *_ = cluster("explain APP /changes").splitlines()
    assert change.endswith(f"Event {revert.partition('config undo ')[2]} has undone this.")
    assert ("reverted an earlier change" in revert, "reverted an earlier change" in change) == (True, False)
    again = cluster("res APP /priv CommandLine=/bin/false", "explain APP /changes").splitlines()
    assert "has undone" not in again[0] + again[2]


def test_a_suspension_is_explained_once_although_its_duration_grows(cluster, monkeypatch):
    cluster("group WEB /online")
    view, durations_ms = cluster.access.view(), itertools.count(1_000, 100)
    web = cluster.access.config().group_named("WEB").id

    def suspended():
        suspension = SuspensionView(cause="quorum was lost", duration_ms=next(durations_ms), resources=())
        return replace(view, holds_quorum=False, suspended={web: suspension})

    monkeypatch.setattr(cluster.access, "view", suspended)

    assert 1 == cluster("explain WEB").count("it has been suspended for")

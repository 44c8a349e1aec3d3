"""Predictions use readiness checks made just now, and agree with each other."""

from __future__ import annotations

import re

from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.facts.resources.readiness import InUse
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.service.queries.node_query import NodeQueries
from clussvc.state.updates import ReportUnready, SetResourceWarning
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.cli.risks.test_confirmations import run, running

__all__ = ["cluster", "running"]

MISSING = {"problems": {"APP": ["there is no program serve"]}}


def report_unready(cluster, *nodes):
    for node in nodes:
        update = ReportUnready(node=NodeId(node), resources={cluster.resource("APP").id: "there is no program serve"})
        assert cluster.access.execute(update) is None


def test_all_verdicts_know_a_problem_that_no_node_has_reported_yet(running):
    running.access.replies = {"NODE2": MISSING, "NODE3": MISSING}
    for question in ("simulate any node down", "explain", "explain NODE1"):
        output = running(question)
        assert re.search(r"Without NODE1, .*NODE[23].* there is no program serve", output), question
        assert "tolerates the failure of any one node" not in output and "this node:" not in output


def test_no_verdict_repeats_a_problem_that_has_been_fixed(running):
    report_unready(running, 1, 2, 3)
    for question in ("simulate any node down", "explain", "explain NODE1", "explain WEB"):
        assert "not ready" not in running(question), question
    assert "tolerates the failure of any one node" in running("simulate any node down")


def test_a_node_explanation_begins_with_the_verdict_and_estimates_the_interruption(running):
    assert "no planned move of WEB" in running("explain NODE1")
    running("group WEB /moveto:NODE2 /wait")
    verdict, estimate, *_ = running("explain NODE2").splitlines()
    assert verdict.startswith("NODE2 can be shut down safely.")
    assert re.fullmatch(r"Expected interruption, .*: WEB about [\d.]+ m?s\.", estimate)


def test_a_restart_is_checked_on_the_owner(running):
    def warnings():
        return [
            (each["text"], each["risky"]) for each in run(running, "res APP /restart /whatif")["impact"]["warnings"]
        ]

    running.access.replies = {"NODE1": {"problems": {"APP": [InUse(problem="port 80 is taken")]}}}
    assert warnings() == [], "the resource holds its own port"
    running.access.replies = {"NODE1": MISSING}
    assert warnings() == [("APP may not start again on NODE1: there is no program serve.", False)]
    running.access.replies["NODE2"] = MISSING
    assert warnings() == [("APP would probably not start again on NODE1: there is no program serve.", True)]
    for line in ("resource restart APP", "group restart WEB"):
        assert "would probably not start again" in linux_style(running, line, status=7)


def test_status_does_not_advise_a_restart_that_other_nodes_know_to_fail(running):
    text, app = RestartPending(properties=("CommandLine",)), running.resource("APP").id
    running.access.execute(SetResourceWarning(resource=app, node=NodeId(1), key=RESTART_PENDING_KEY, text=text))
    assert "A restart may fail" not in running("/health")
    report_unready(running, 2)
    assert "A restart may fail, because NODE2 is not ready for APP" in running("/health")


def test_the_loss_of_a_network_names_load_balanced_groups_and_the_nodes_that_it_cuts_off(cluster):
    for node in ("NODE1", "NODE2", "NODE3"):
        cluster.access.report_interfaces(node, "")
    cluster(
        "group FARM /create",
        "group FARM /prop GroupType=parallel",
        "res LB /create /group:FARM '/type:Network Load Balancing' /priv ClusterIPAddress=10.0.0.200 "
        "'HostParameters=NODE1 priority=1'",
        "group FARM /online",
    )
    assert "clients would not reach FARM." in cluster("explain 'Cluster Network 1'")
    simulated = cluster("simulate network 'Cluster Network 1' down")
    assert "fails, which cuts off NODE2, NODE3. Clients cannot reach FARM on any node." in simulated
    assert "Cluster Group" not in simulated


def test_a_node_is_not_queried_over_a_link_that_it_reports_as_down(cluster):
    cluster.access.add_network()
    cluster.access.report_interfaces("NODE2", "the link eth0 is down")
    node = cluster.access.config().node_named("NODE2")
    assert NodeQueries(cluster.access, None, None, {})._address(node) == node.addresses[1]

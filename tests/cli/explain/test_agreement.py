"""Status, explain, validate and history report a fault with the same code, object and cause."""

from __future__ import annotations

import json
import shlex
from dataclasses import replace

import pytest
from click.testing import CliRunner

from clussvc.admin.handlers.insight import InsightHandler
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.model.states import ResourceState
from clussvc.model.view import Channel, LinkFault
from clussvc.state import updates
from tests.adapters.admin.metrics.test_server import add
from tests.cli.fake_access import FakeAccess
from tests.cli.test_screens import PROGRAMS
from tests.unit.diagnostics.samples import PORT_TAKEN, reported

PROBE = "probe All 80-80 TCP"


class Cluster:
    """The fake cluster, with SITE in the group WEB on NODE1, and the farm FARM on all nodes."""

    def __init__(self, access, runner):
        self.access, self._runner = access, runner

    def run(self, line, *, must_succeed=False):
        program, *words = shlex.split(line)
        result = self._runner.invoke(PROGRAMS[program], ["--output", "json", *words])
        assert not (must_succeed and result.exit_code), result.output
        return json.loads(result.stdout or "null")

    def change(self, line):
        self.run(line, must_succeed=True)

    def apply(self, update):
        assert self.access.execute(update) is None

    def warn(self, name, key, text):
        config = self.access.config()
        resource = config.resource_named(name)
        node = config.groups[resource.group].owned
        self.apply(updates.SetResourceWarning(resource=resource.id, node=node, key=key, text=text))


@pytest.fixture
def cluster(tmp_path):
    access, socket = FakeAccess(), str(tmp_path / "admin.sock")
    add(access, "WEB", "SITE")
    access.balancer = {"status": {"findings": []}}
    with AdminServer(access, socket):
        environment = {"CLUSSVC_SOCKET": socket, "XDG_CONFIG_HOME": str(tmp_path), "CLUSSVC_CERTS": None}
        cluster = Cluster(access, CliRunner(env=environment))
        rule = '/rule:"All 80 TCP Multiple None probe=tcp"'
        cluster.change(f"nlb create FARM /ip:10.0.0.200 /mask:24 /hosts:NODE1,NODE2,NODE3 {rule}")
        cluster.change("cluster group start FARM")
        yield cluster


def fail(cluster, name="SITE"):
    cluster.access.failing = {name}
    config = cluster.access.config()
    resource = config.resource_named(name)
    node = config.nodes[config.groups[resource.group].owned]
    report = reported(node.id, ResourceState.FAILED, PORT_TAKEN, of=resource.id)
    cluster.apply(replace(report, incarnation=node.incarnation))


def cut_link(cluster):
    cluster.access.links = (LinkFault(sender=1, receiver=2, channel=Channel.HEARTBEATS, duration_ms=5_000),)


def lose_quorum(cluster):
    cluster.access.quorum = False


def lose_interface(cluster):
    cluster.access.report_interfaces("NODE2", "it has no carrier")


def lack_program(cluster):
    reason = "there is no program nginx"
    cluster.apply(updates.ReportUnready(node=2, resources={"SITE": reason}))
    cluster.access.replies["NODE2"] = {"problems": {"SITE": [reason]}}


def lose_witness(cluster):
    cluster.change("cluster quorum set-witness /srv/witness --force")
    config = cluster.access.config()
    node = replace(config.nodes[2], quorum_trouble="it is not mounted")
    cluster.access.config = lambda: replace(config, nodes={**config.nodes, 2: node})
    cluster.access.replies["NODE2"] = {"trouble": "it is not mounted"}


def fail_probe(cluster, *hosts):
    for host in hosts:
        cluster.warn(f"FARM#{host}", PROBE, "The connection is refused.")
    cluster.access.replies["NODE2"] = {"status": {"findings": ["The connection is refused."]}}


FAULTS = [
    # The fault, its code and object, what to explain, and whether it begins an outage in the history.
    (fail, "resource-failed", "SITE", "WEB", True),
    (lambda cluster: cluster.access.kill("NODE3"), "node-down", "NODE3", "NODE3", True),
    (lambda cluster: cluster.change("cluster node pause NODE3"), "node-paused", "NODE3", "NODE3", False),
    (cut_link, "link-failed", "NODE1 - NODE2", "NODE2", False),
    (lose_quorum, "no-quorum", "DEMO", "WEB", False),
    (lose_interface, "interface-failed", "Cluster Network 1", "'Cluster Network 1'", False),
    (lack_program, "node-not-ready", "SITE", "SITE", False),
    (lose_witness, "quorum-device-unusable", "NODE2", "NODE2", False),
    (lambda cluster: cluster.warn("SITE", "disk-space", "/srv is full"), "disk-space", "SITE", "SITE", False),
    (lambda cluster: fail(cluster, "FARM#2"), "resource-failed", "FARM#2", "group FARM", True),
    (lambda cluster: cluster.change("nlb stop FARM:NODE2"), "nlb-host-stopped", "FARM#2", "group FARM", False),
    (lambda cluster: fail_probe(cluster, 2), "nlb-probe-failed", "FARM#2", "resource FARM", False),
    (lambda cluster: fail_probe(cluster, 1, 2, 3), "nlb-serves-nobody", "FARM", "group FARM", True),
]


def causes(rows, code, name):
    return [row["cause"] for row in rows if (row["code"], row["object"]) == (code, name)]


@pytest.mark.parametrize(
    ("fault", "code", "name", "explained", "is_outage"), FAULTS, ids=[f"{row[1]} {row[2]}" for row in FAULTS]
)
def test_all_views_agree(cluster, fault, code, name, explained, is_outage):
    assert cluster.run("cluster status")["problems"] == []

    fault(cluster)

    problems, validation = cluster.run("cluster status")["problems"], cluster.run("cluster validate")
    (cause,) = causes(problems, code, name)
    assert [cause] == causes(cluster.run("cluster explain")["problems"], code, name)
    explanation = cluster.run(f"cluster explain {explained}")
    assert [cause] == causes(explanation.pop("problems"), code, name)
    assert cause in json.dumps(explanation)
    for problem in problems:
        assert problem["cause"] in causes(validation, problem["code"], problem["object"])
    assert [cause] == causes(validation, code, name)
    if name.startswith("FARM"):
        (diagnosis,) = cluster.run("nlb diagnose FARM")
        assert [cause] == causes(diagnosis["problems"], code, name)
        assert "nlb-host-fault" not in [problem["code"] for problem in diagnosis["problems"]]
    if is_outage:
        gaps = [gap for row in outages(cluster) for gap in row["gaps"]]
        (sentence,) = set(causes(gaps, code, name))
        assert cause.partition("; ")[0].lower() in sentence.lower()


def outages(cluster):
    return InsightHandler(cluster.access, Caller(who="root", role=Role.ADMINISTRATOR), {}).outages()["ok"]


def test_diagnose_counts_a_problem_under_the_code_that_status_uses(cluster):
    fail_probe(cluster, 1, 2, 3)

    (pattern,) = cluster.run("cluster diagnose --since 2025-12-01")

    assert (pattern["code"], pattern["object"], pattern["area"]) == ("nlb-serves-nobody", "FARM", "history")


def test_explain_follows_a_problem_to_its_cause(cluster):
    cluster.change("cluster resource remove-owner SITE NODE1 --force")
    cluster.change("cluster resource remove-owner SITE NODE2 --force")
    cluster.access.kill("NODE3")

    problems = cluster.run("cluster explain WEB")["problems"]

    assert [(row["code"], row["object"]) for row in problems] == [("no-owner", "WEB"), ("node-down", "NODE3")]


def test_a_probe_replaces_the_stored_report(cluster):
    lack_program(cluster)
    cluster.access.replies = {"NODE3": cluster.access.replies["NODE2"]}

    rows = cluster.run("cluster validate WEB")

    assert [row["node"] for row in rows if row["code"] == "node-not-ready"] == ["NODE3"]
    assert [row["node"] for row in rows if row["code"] == "node-ready"] == ["NODE1", "NODE2"]


def test_validate_and_nlb_diagnose_report_what_only_the_hosts_know(cluster):
    cluster.access.replies["NODE2"] = {"status": {"trouble": "the MTU of eth0 is 1279"}}
    cluster.access.replies["NODE3"] = {"status": {}}

    (diagnosis,) = cluster.run("nlb diagnose FARM")
    validation = [row for row in cluster.run("cluster validate FARM") if row["area"] == "nlb"]

    for rows in (diagnosis["problems"], validation):
        assert [(row["code"], row["node"]) for row in rows] == [
            ("nlb-host-silent", "NODE3"),
            ("nlb-host-fault", "NODE2"),
        ]

"""Commands, the monitor, metrics and the HTTP endpoints show the same health in the same incident."""

from __future__ import annotations

import json

import pytest

from clussvc.admin.metrics.server import MetricsServer
from clussvc.admin.server import AdminServer
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.view import Channel, LinkFault
from clussvc.state.updates import SetMaintenanceMode, SetResourceWarning
from cluster_cli.lab.cluster import run_cli
from tests.adapters.admin.metrics.test_server import add, ask, samples
from tests.cli.fake_access import FakeAccess


def cause(access: FakeAccess, incident: str) -> None:
    if incident == "failure":
        access.failing = {"SITE"}
        access.settle()
    elif incident == "node down":
        access.kill("NODE3")
    elif incident == "link":
        access.links = (LinkFault(sender=1, receiver=2, channel=Channel.HEARTBEATS, duration_ms=5_000),)
    elif incident == "no quorum":
        access.quorum = False
    elif incident.startswith("maintenance"):
        assert access.execute(SetMaintenanceMode(key="group/WEB", until_ms=2**42)) is None
    if incident == "maintenance failure":
        died = SetResourceWarning(resource=ResourceId("SITE"), node=NodeId(1), key=IGNORED_FAILURE, text="it exited")
        assert access.execute(died) is None


@pytest.mark.parametrize(
    ("incident", "overall", "health", "state"),
    [
        ("none", "ok", "ok", "Online"),
        ("failure", "failed", "failed", "Failed"),
        ("node down", "degraded", "ok", "Online"),
        ("link", "degraded", "ok", "Online"),
        ("no quorum", "failed", "unknown", "Pending"),
        ("maintenance", "degraded", "degraded", "Online"),
        ("maintenance failure", "failed", "failed", "Failed"),
    ],
)
def test_all_interfaces_agree(incident, overall, health, state, tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    add(access, "WEB", "SITE")
    cause(access, incident)
    http = MetricsServer(access, "127.0.0.1", 0)
    http.start()
    try:
        metrics, (code, text), here = samples(http), ask(http, "/status"), ask(http, "/group/WEB")[0]
    finally:
        http.stop()
    with AdminServer(access, str(socket)):
        report, (group,), monitor, findings = (
            json.loads(run_cli(socket, words, as_data=True).stdout)
            for words in (("/health",), ("group", "WEB"), ("monitor",), ("validate",))
        )
        explained = run_cli(socket, ("explain",)).stdout
    public, page, (row,) = json.loads(text), monitor["page"], report["groups"]

    assert {overall} == {report["health"], public["health"], page["health"]}
    assert {health} == {row["health"], group["health"], public["groups"]["WEB"], page["lines"][0]["health"]}
    assert {state} == {row["observed"], group["state"], page["lines"][0]["state"]}
    assert 1 == metrics["clussvc_health"][(overall,)] == metrics["clussvc_group_health"][("WEB", health)]
    assert [state] == [key[2] for key, value in metrics["clussvc_group_state"].items() if value and key[0] == "WEB"]
    assert (state == "Online") == (here == 200) == bool(metrics["clussvc_group_online"][("WEB",)])
    assert (overall == "failed") == (code == 503)
    assert report["headline"] == public["headline"] == page["sentence"] == explained.splitlines()[0]
    sentences = [f"{each['summary']}: {each['cause']}." for each in report["problems"]]
    assert sentences == page["problems"]
    assert sorted(sentences) == sorted(each["text"] for each in findings if each["area"] == "health")
    assert all(each in explained for each in sentences)
    assert len(sentences) == len(public["problems"]) == len(metrics.get("clussvc_problem", ()))
    assert overall != "failed" or not (page["any_node_may_fail"]["safe"] or report["quorum"]["tolerates_node_failure"])
    assert (incident == "link") == len(metrics.get("clussvc_link_failed", ()))


@pytest.mark.parametrize(("node", "is_needed"), [("NODE2", False), ("NODE3", True)])
def test_all_predictions_count_a_failed_link(node, is_needed, tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    add(access, "WEB", "SITE")
    cause(access, "link")
    with AdminServer(access, str(socket)):
        for words in (("explain", node), ("simulate", "node", node, "down")):
            assert is_needed == (f"If {node} fails, the failed links" in run_cli(socket, words).stdout)
        assert is_needed != ("keeps quorum" in run_cli(socket, ("simulate", "node", node, "down")).stdout)
        assert "tolerates the failure" not in run_cli(socket, ("validate",)).stdout
        stop = run_cli(socket, ("node", node, "/stop", "/whatif"))
        assert stop.stdout and is_needed == ("Quorum would be lost:" in stop.stdout), stop.stdout


def test_validate_and_health_report_a_full_disk_once(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    add(access, "WEB", "DISK")
    full = SetResourceWarning(resource=ResourceId("DISK"), node=NodeId(1), key="disk-space", text="/srv is full")
    assert access.execute(full) is None

    with AdminServer(access, str(socket)):
        outputs = [run_cli(socket, (word,)).stdout for word in ("validate", "/health")]

    assert [each.count("/srv is full") for each in outputs] == [1, 1], outputs

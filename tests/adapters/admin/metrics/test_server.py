"""Metrics and health checks over HTTP, against a fake cluster."""

from __future__ import annotations

import http.client
import socket
import urllib.parse
from dataclasses import replace

import pytest
from prometheus_client.parser import text_string_to_metric_families

from clussvc.admin.metrics import server as metrics_server
from clussvc.admin.metrics.server import MetricsServer
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.states import MoveCause
from clussvc.state.updates import CreateGroup, CreateResource, MoveGroup, OfflineResource, OnlineGroup
from tests.cli.fake_access import FakeAccess

NASTY = 'W"E\\B <b>{x="1"} שלום 網'


@pytest.fixture
def access():
    """A group with one resource that is online on NODE1."""
    made = FakeAccess()
    add(made, "WEB", "SITE")
    return made


@pytest.fixture
def node(access):
    server = MetricsServer(access, "127.0.0.1", 0)
    server.start()
    yield server
    server.stop()


def add(access: FakeAccess, group: str, resource: str) -> None:
    made = CreateResource(
        resource=ResourceId(resource),
        name=resource,
        type="Generic Application",
        group=GroupId(group),
        private={"CommandLine": "sleep 1000"},
    )
    for update in (CreateGroup(group=GroupId(group), name=group), made, OnlineGroup(group=GroupId(group))):
        assert access.execute(update) is None


def ask(server: MetricsServer, path: str, method: str = "GET") -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=10)
    connection.request(method, path)
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer.status, text


def samples(server: MetricsServer) -> dict[str, dict[tuple[str, ...], float]]:
    """Return each metric's values by their labels, without the label ``cluster``."""
    status, text = ask(server, "/metrics")
    assert status == 200, text
    found: dict[str, dict[tuple[str, ...], float]] = {}
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            assert sample.labels.pop("cluster") == "DEMO"
            found.setdefault(sample.name, {})[tuple(value for _, value in sorted(sample.labels.items()))] = sample.value
    return found


def test_metrics_of_a_healthy_cluster(node, access):
    told = samples(node)

    assert told["clussvc_quorate"] == {(): 1} and told["clussvc_coordinator"][("NODE1",)] == 1
    assert told["clussvc_votes"] == {("held",): 3, ("needed",): 2, ("total",): 3}
    states = {labels: value for labels, value in told["clussvc_group_state"].items() if labels[0] == "WEB"}
    assert {labels for labels, value in states.items() if value} == {("WEB", "NODE1", "Online")} and len(states) == 6
    assert told["clussvc_group_wanted_online"][("WEB",)] == told["clussvc_group_online"][("WEB",)] == 1
    assert told["clussvc_resource_state"][("WEB", "SITE", "Online", "Generic Application")] == 1
    assert set(told["clussvc_node_loss_bearable"].values()) == {1}
    assert told["clussvc_certificate_expiry_timestamp_seconds"][("NODE1",)] > 2e9
    assert told["clussvc_group_moves_total"][("WEB",)] == told["clussvc_resource_failures_total"][("WEB", "SITE")] == 0


def test_timing_and_stalls(node, access, monkeypatch):
    view, timing = replace(access.view(), worst_stall_ms=1_250, stalls=3), access.config().timing
    monkeypatch.setattr(access, "view", lambda: view)

    told = samples(node)

    assert (timing.lease_ms, timing.down_after_ms()) == (500, 811)
    assert told["clussvc_timing_seconds"] == {("lease",): 0.5, ("down_after",): 0.811}
    assert (told["clussvc_worst_stall_seconds"], told["clussvc_stalls_total"]) == ({(): 1.25}, {(): 3})
    assert told["clussvc_group_suspended"][("WEB",)] == 0


def test_a_manual_move_is_not_counted_as_a_failover(node, access):
    samples(node)
    by_hand = MoveGroup(group=GroupId("WEB"), to=NodeId(2), cause=MoveCause.ADMIN, because="olga moved it")
    assert access.execute(by_hand) is None
    told = samples(node)
    assert (told["clussvc_group_moves_total"][("WEB",)], told["clussvc_group_failovers_total"][("WEB",)]) == (1, 0)

    access.kill("NODE2")
    told = samples(node)
    assert (told["clussvc_group_moves_total"][("WEB",)], told["clussvc_group_failovers_total"][("WEB",)]) == (2, 1)
    assert told["clussvc_node_state"][("NODE2", "Down")] == 1
    assert told["clussvc_node_loss_bearable"] == {("NODE1",): 0, ("NODE2",): 1, ("NODE3",): 0}, "two voters are left"


def test_an_offline_resource_is_not_wanted_online(node, access):
    assert access.execute(OfflineResource(resource=ResourceId("SITE"))) is None
    told = samples(node)
    assert told["clussvc_group_wanted_online"][("WEB",)] == told["clussvc_group_online"][("WEB",)] == 0


def test_without_quorum_series_are_zero_and_do_not_disappear(node, access):
    before = samples(node)
    access.quorum = False
    told = samples(node)

    assert set(before) | {"clussvc_problem"} == set(told)
    assert told["clussvc_quorate"] == told["clussvc_member"] == {(): 0}
    assert set(told["clussvc_group_online"].values()) == set(told["clussvc_node_loss_bearable"].values()) == {0}
    assert told["clussvc_group_wanted_online"][("WEB",)] == 1
    assert not any(told["clussvc_coordinator"].values())


def test_special_characters_in_names_are_escaped(node, access):
    access._config = replace(
        access.config(), groups={key: replace(group, name=NASTY) for key, group in access.config().groups.items()}
    )
    assert ask(node, "/metrics")[1].count("\nclussvc_group_online") == 2
    assert (NASTY,) in samples(node)["clussvc_group_online"]
    assert ask(node, f"/group/{urllib.parse.quote(NASTY, safe='')}")[0] in (200, 503)


def test_health_checks(node, access):
    assert ask(node, "/health")[0] == ask(node, "/group/web")[0] == ask(node, "/group/WEB", "OPTIONS")[0] == 200
    assert ask(node, "/group/WEB", "HEAD") == (200, "")
    assert ask(node, "/group/NOTHING")[0] == 404

    access.failing = {"SITE"}
    access.settle()
    status, text = ask(node, "/group/WEB")
    assert status == 503 and "Failed" in text, text

    access.quorum = False
    status, text = ask(node, "/health")
    assert status == 503 and access.view().note in text
    assert ask(node, "/group/WEB")[0] == 503, "whatever the log said last"


def test_a_group_on_another_node_is_unavailable(node, access):
    access.kill("NODE1")
    status, text = ask(node, "/group/WEB")
    assert status == 503 and "it is on NODE2" in text


@pytest.mark.parametrize(
    ("sent", "answer"),
    [
        (b"rubbish\r\n\r\n", b"HTTP/1.1 400"),
        (b"GET http://[ HTTP/1.1\r\n\r\n", b"HTTP/1.1 400"),
        (b"GET /group/%FF HTTP/1.0\r\n\r\n", b"HTTP/1.1 400"),
        (b"POST /health HTTP/1.1\r\n\r\n", b"HTTP/1.1 405"),
        (b"GET /nothing HTTP/1.1\r\n\r\n", b"HTTP/1.1 404"),
        (b"GET /" + b"x" * 20_000, b"HTTP/1.1 431"),
    ],
)
def test_bad_requests_are_refused(node, sent, answer):
    with socket.create_connection(("127.0.0.1", node.port), timeout=10) as client:
        client.sendall(sent)
        assert client.recv(100).startswith(answer)
    assert ask(node, "/health")[0] == 200


def test_idle_connections_do_not_block_health_checks(node):
    idle = [socket.create_connection(("127.0.0.1", node.port), timeout=10) for _ in range(80)]
    try:
        assert [ask(node, "/health")[0] for _ in range(3)] == [200] * 3
        idle[0].settimeout(metrics_server.LIMITS.receive_s / 2)
        assert idle[0].recv(1) == b"", "the oldest has made room"
    finally:
        for each in idle:
            each.close()

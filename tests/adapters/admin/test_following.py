"""Clients that follow or wait: quiet clusters, restarts, and nodes that hang or lose quorum with their TCP intact."""

from __future__ import annotations

import contextlib
import shutil
import threading
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.admin.serving.tls_port import TlsSettings
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from tests.waiting import wait_until


class FaultyNode:
    """NODE2 of the fake cluster. It receives no events, and can hang or lose quorum."""

    def __init__(self, access):
        self._access = access
        self.fault = ""
        self.released = threading.Event()

    def node_id(self):
        return NodeId(2)

    def view(self):
        if self.fault == "hangs":
            self.released.wait()
        return replace(self._access.view(), holds_quorum=self.fault != "cut off")

    def history(self, *, wait_ms=0, **_):
        self.released.wait(wait_ms / 1_000)
        return []

    def __getattr__(self, name):
        return getattr(self._access, name)


@pytest.fixture
def faulty(place, monkeypatch):
    """The node that a client of DEMO tries first."""
    monkeypatch.setattr("clussvc.admin.connecting.node_watch.CHECK_EVERY_S", 0.05)
    monkeypatch.setattr("clussvc.admin.client.HEAD_START_S", 30)
    node = FaultyNode(place.access)
    keys = place.node()
    files = {"certificate": keys / "certificate.pem", "key": keys / "key.pem", "authority": keys / "ca.pem"}
    with AdminServer(node, place.directory / "2.sock", TlsSettings(host="127.0.0.1", port=0, **files)) as server:
        directory = place.administrator("operator")
        (directory / "addresses").write_text(f"127.0.0.1:{server.tcp_port}\n{place.target}")
        monkeypatch.setenv("CLUSSVC_CERTS", str(directory))
        yield node
        node.released.set()


@contextlib.contextmanager
def soon(action):
    timer = threading.Timer(0.3, action)
    timer.start()
    yield
    timer.join()


@pytest.mark.parametrize("fault", ["hangs", "cut off"])
def test_a_long_poll_continues_on_another_node(faulty, local, fault):
    with connect("DEMO") as client:
        faulty.fault = fault

        assert local.events(0) == client.events(0, wait_ms=20_000)
        assert "NODE1" == client.call("Cluster", "version")["node"]


def test_a_node_that_is_left_during_the_handshake_costs_no_error(faulty, local, monkeypatch):
    handshake = ClusterClient._wrap
    expected = local.events(0)
    with connect("DEMO") as client:

        def unanswered(_client, _object, connected):
            monkeypatch.setattr(ClusterClient, "_wrap", handshake)
            wait_until(lambda: client._check_node() or client._must_reconnect)
            connected.close()
            raise ClusterError("cannot-connect", "The node does not answer.")

        client.call("Cluster", "version")
        faulty.fault = "hangs"
        monkeypatch.setattr(ClusterClient, "_wrap", unanswered)

        assert expected == client.events(0, wait_ms=20_000)


def test_short_polls_leave_a_node_without_quorum(faulty):
    with connect("DEMO") as client:
        faulty.fault = "cut off"
        wait_until(lambda: client.events(0)[0])


def test_a_wait_leaves_a_node_that_hangs(faulty):
    with connect("DEMO") as client:
        faulty.fault = "hangs"

        assert "done" == client.wait_for("group offline", "Cluster Group", limit_s=20)["progress"]


def test_a_read_of_a_package_leaves_a_node_that_hangs(faulty, monkeypatch):
    """A user's program has not imported the package's declarations, so it learns from the node what it may repeat."""
    with connect("DEMO") as client:
        monkeypatch.setattr("clussvc.admin.client.api", SimpleNamespace(find=lambda *_: None))
        faulty.fault = "hangs"

        assert [] == client.call("Task", "status")


def test_the_client_stays_if_no_node_has_quorum(faulty, place):
    with connect("DEMO") as client:
        faulty.fault = "cut off"
        place.access.quorum = False

        assert ([], 0) == client.events(0, wait_ms=300)
        assert "NODE2" == client.call("Cluster", "version")["node"]


def test_a_long_poll_may_outlast_the_call_timeout(place, local):
    cursor = local.call("EventStream", "newest", 1)["cursor"]
    with connect(socket_path=place.socket, call_timeout_s=1) as client:
        assert ([], cursor) == client.events(cursor, wait_ms=1_200)


@pytest.mark.parametrize("method", ["validate", "explain"])
def test_probing_slow_nodes_may_outlast_the_default_timeout_but_not_a_chosen_one(place, method, monkeypatch):
    def slow_probes(*_, **__):
        time.sleep(1.5)
        raise ClusterError("probed", "the probes have ended")

    monkeypatch.setattr("clussvc.admin.handlers.insight.probe_cluster", slow_probes)
    with connect(socket_path=place.socket, call_timeout_s=1) as client:
        with pytest.raises(ClusterError, match="connection-lost"):
            client.call("Insight", method)
        monkeypatch.setattr("clussvc.admin.client.CALL_TIMEOUT_S", 1)
        with pytest.raises(CommandRefused, match="the probes have ended"):
            client.call("Insight", method)


def test_a_subscriber_outlasts_a_restart_but_not_a_long_outage(place, local, monkeypatch):
    first = local.events(0)[0][0]
    place.server.stop()
    with soon(place.server.start):
        assert first == next(local.follow(0))
    place.server.stop()
    monkeypatch.setattr("clussvc.admin.client.RECONNECT_S", 0.1)
    with pytest.raises(ClusterError, match="does not answer"):
        next(local.follow(0))


def test_a_deleted_socket_returns_and_open_connections_stay(place, monkeypatch):
    monkeypatch.setattr("clussvc.admin.server.UPKEEP_S", 0.02)
    path = place.directory / "run" / "a.sock"

    def answers():
        with contextlib.suppress(ClusterError), connect(socket_path=str(path)):
            return True
        return False

    with AdminServer(place.access, path), connect(socket_path=str(path)) as client:
        mode = path.stat().st_mode
        shutil.move(path.parent, place.directory / "removed")
        wait_until(answers)

        assert mode == path.stat().st_mode
        assert "DEMO" == client.call_once("Cluster", "version")["cluster"]
    assert not path.exists()

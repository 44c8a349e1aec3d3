"""A client waits for a node that stalls within the timing profile, but not for a cluster that is dead."""

import errno
import socket
from types import SimpleNamespace

import pytest

from clussvc import api
from clussvc.admin.client import connect
from clussvc.admin.connecting.endpoints import CONNECT_TIMEOUT_S, NoAnswer, TlsEndpoint
from clussvc.api.support.arguments import assigned
from clussvc.model.errors import ClusterError
from clussvc.model.settings import CLOUD, VM

STALLED_PORT = 1
"""It stands for a node whose faults are simulated. Nothing connects to that port."""


class StalledNode:
    """A node that is silent until a time on a virtual clock, and then leads to the test's server."""

    def __init__(self, place, monkeypatch):
        self.now_s, self.until_s, self.fault = 0.0, float("inf"), "paused machine"
        self._place, self._connect = place, socket.create_connection
        self._unserved = socket.create_server(("127.0.0.1", 0))
        self.directory = place.administrator("operator")
        self.list_nodes(place.target)
        monkeypatch.setenv("CLUSSVC_CERTS", str(self.directory))
        monkeypatch.setattr(socket, "create_connection", self._create_connection)
        clock = SimpleNamespace(monotonic=lambda: self.now_s, sleep=self._sleep)
        monkeypatch.setattr("clussvc.admin.connecting.stalled_nodes.time", clock)

    def list_nodes(self, *targets):
        (self.directory / "addresses").write_text("\n".join(targets))

    def close(self):
        self._unserved.close()

    def _sleep(self, seconds):
        self.now_s += seconds

    def _create_connection(self, address, timeout):
        if address[1] != STALLED_PORT or self.now_s >= self.until_s:
            return self._connect(("127.0.0.1", self._place.server.tcp_port), timeout)
        if self.fault == "closed port":
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        self.now_s += timeout
        if self.fault == "paused service":
            return self._connect(self._unserved.getsockname(), 0.05)
        if self.fault == "no ARP reply":
            raise OSError(errno.EHOSTUNREACH, "No route to host")
        raise TimeoutError("timed out")


@pytest.fixture
def node(place, local, monkeypatch):
    local.send(api.cluster.set_properties([assigned("TimingProfile", "cloud")], []))
    stalled = StalledNode(place, monkeypatch)
    yield stalled
    stalled.close()


def failure_of(target=f"127.0.0.1:{STALLED_PORT}", **options):
    with pytest.raises(ClusterError) as failure:
        connect(target, **options)
    return failure.value.code


@pytest.mark.parametrize("fault", ["paused machine", "no ARP reply", "paused service"])
def test_a_command_outlasts_a_tolerated_stall_of_its_node(node, fault):
    node.fault, node.until_s = fault, CLOUD.waits.pause_ms / 1000

    with connect(f"127.0.0.1:{STALLED_PORT}") as client:
        assert client.send(api.cluster.status())["timing_profile"] == "cloud"


def test_a_paused_service_is_awaited_even_without_another_node(node):
    node.list_nodes()
    node.fault, node.until_s = "paused service", CLOUD.waits.pause_ms / 1000

    connect(f"127.0.0.1:{STALLED_PORT}").close()


def test_the_wait_ends_with_the_tolerated_pause(node, local):
    local.send(api.cluster.set_properties([assigned("TimingProfile", "vm")], []))

    assert failure_of() == "cannot-connect"
    assert node.now_s <= VM.waits.outlasting_s(2 * CONNECT_TIMEOUT_S)


def test_a_dead_cluster_is_reported_after_one_attempt(node):
    node.list_nodes(f"127.0.0.1:{STALLED_PORT}")

    assert (failure_of(), node.now_s) == ("cannot-connect", CONNECT_TIMEOUT_S)


def test_a_node_that_is_down_is_not_awaited(node, place):
    down = place.access.config().node_named("NODE3")
    place.access.kill(down.name)

    assert (failure_of(f"{down.addresses[0]}:{STALLED_PORT}"), node.now_s) == ("cannot-connect", CONNECT_TIMEOUT_S)


def test_a_closed_port_is_reported_at_once(node):
    node.fault = "closed port"

    assert (failure_of(), node.now_s) == ("cannot-connect", 0)


def test_a_short_call_timeout_is_not_extended(node):
    assert (failure_of(call_timeout_s=1), node.now_s) == ("cannot-connect", CONNECT_TIMEOUT_S)


def test_a_silent_service_is_not_reported_as_a_certificate_problem(node):
    node.fault = "paused service"

    with pytest.raises(NoAnswer):
        TlsEndpoint("127.0.0.1", STALLED_PORT, node.directory).open()

"""ProbePort in a real monitor: when the port is open, and what it does with all kinds of clients."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import OpenResource
from clussvc.model.states import ResourceState
from clussvc.resources.types.network.probe_port import CLIENTS_MAX
from tests.adapters.resources.conftest import wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.network import test_ip_address
from tests.adapters.resources.types.network.test_host_prefix import (
    FOUR,
    SIX,
    cable,  # noqa: F401
    frames_about,
    host_prefix,
    tcp,
)

pytestmark = test_ip_address.pytestmark

PORT = 9000
NODE = "10.77.0.1"
GET = b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n"


class Probed:
    """An address with a probe port, and a neighbour that probes it."""

    def __init__(self, cable, address=FOUR):  # noqa: F811
        self.cable, self.driver, self.address = cable, cable.driver, address
        self.spec = replace(suspendable(host_prefix(address, ProbePort=PORT)), node_name="NODE1")

    def start(self):
        assert ResourceState.ONLINE is (report := self.driver.online(self.spec)).state, report
        assert not self.is_open()
        self.set_serving(True)
        wait_until(self.is_open, "the port is open")
        return self

    def set_serving(self, serves):
        self.driver.send(OpenResource(spec=replace(self.spec, group_serves=serves)))

    def connect(self, address=None):
        client = tcp(self.cable.there, address or self.address)
        try:
            client.connect((address or self.address, PORT))
        except OSError:
            client.close()
            raise
        return client

    def is_open(self, address=None):
        with contextlib.suppress(ConnectionError), self.connect(address):
            return True
        return False

    def ask(self, *parts):
        with self.connect() as client, client.makefile("rb") as reply:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for part in parts:
                client.sendall(part)
            return reply.read()


@pytest.mark.parametrize(("address", "own"), [(FOUR, NODE), (SIX, "fd77::1")])
def test_the_port_is_open_at_all_addresses_only_while_the_group_serves(cable, address, own):  # noqa: F811
    probed = Probed(cable, address).start()
    assert probed.is_open(own)

    with probed.connect() as idle:
        probed.set_serving(False)
        wait_until(lambda: not probed.is_open(), "the port is closed")
        with contextlib.suppress(ConnectionError):
            idle.sendall(GET)
            assert idle.recv(100) == b""

    probed.set_serving(True)
    wait_until(probed.is_open, "the port is open again")


def test_no_client_keeps_the_others_from_an_answer(cable):  # noqa: F811
    probed = Probed(cable).start()
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(probed.connect()) for _ in range(CLIENTS_MAX + 20)]
        idle[-1].sendall(b"GET / HTTP/1.1\r\n")
        with contextlib.suppress(ConnectionError):
            idle[-2].sendall(os.urandom(1_000_000))
        together = [stack.enter_context(probed.connect()) for _ in range(100)]
        for each in together:
            each.sendall(GET)

        assert {each.recv(15) for each in together} == {b"HTTP/1.1 200 OK"}
        assert idle[0].recv(1) == b""
    assert probed.ask(*(bytes([each]) for each in GET)).endswith(b"\r\n\r\nNODE1\n")
    assert probed.ask(b"HEAD / HTTP/1.0\n\n").endswith(b"close\r\n\r\n")
    assert probed.ask(b"PROXY UNKNOWN\r\n", b"OPTIONS * HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 200 ")


@needs_freezer
def test_a_suspension_closes_the_port(cable):  # noqa: F811
    probed = Probed(cable).start()

    assert cable.driver.suspend(probed.spec, budget_ms=BUDGET_MS).suspended
    assert not probed.is_open(NODE)

    assert ResourceState.ONLINE is cable.driver.resume(probed.spec).state
    assert probed.is_open(NODE)


def test_a_taken_port_fails_the_start_and_a_closed_one_the_resource(cable):  # noqa: F811
    probed = Probed(cable)
    with tcp(cable.here, NODE) as squatter:
        squatter.bind((NODE, PORT))
        squatter.listen()
        report = cable.driver.online(probed.spec)
    assert ResourceState.FAILED is report.state
    assert f"the probe port {PORT} is taken" in report.detail

    probed.start()
    subprocess.run(["ip", "netns", "exec", cable.here, "ss", "--kill", "-ltn"], capture_output=True, check=False)
    if probed.is_open():
        pytest.skip("this kernel cannot close another program's socket")
    assert "has stopped listening" in cable.driver.wait_state(probed.spec, ResourceState.FAILED).detail


def test_a_port_that_is_taken_before_the_group_serves_fails_the_resource(cable):  # noqa: F811
    probed = Probed(cable)
    assert ResourceState.ONLINE is cable.driver.online(probed.spec).state
    with tcp(cable.here, NODE) as squatter:
        squatter.bind((NODE, PORT))
        squatter.listen()
        probed.set_serving(True)

        assert "is taken" in cable.driver.wait_state(probed.spec, ResourceState.FAILED).detail


def test_the_address_of_a_load_balancer_is_neither_probed_nor_announced(cable):  # noqa: F811
    """In a cloud, the network answers ARP for every address of the subnet, as the neighbour does here for its own."""
    with frames_about(cable, "10.77.0.2") as frames:
        report = cable.driver.online(host_prefix("10.77.0.2", ProbePort=PORT))

    assert ResourceState.ONLINE is report.state, report
    assert frames == []

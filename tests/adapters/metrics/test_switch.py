"""Metrics are served while the cluster's property says so."""

from __future__ import annotations

import socket
import threading
from dataclasses import replace

import pytest

from clussvc.metrics.switch import MetricsSwitch
from tests.adapters.metrics.test_monitoring import until
from tests.adapters.metrics.test_server import ask
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def switch(access):
    made = MetricsSwitch(access, "127.0.0.1")
    yield made
    made.stop()


@pytest.fixture
def port():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return free.getsockname()[1]


def with_port(access, value):
    return replace(access.config(), private={"metricsport": value})


def test_on_and_off(switch, access, port):
    before = threading.active_count()
    switch.follow(access.config())
    switch.follow(with_port(access, 0))
    until(lambda: threading.active_count() == before)
    assert switch.port is None, "no thread and no socket"

    switch.follow(with_port(access, port))
    assert until(lambda: switch.port) == port
    assert ask(switch, "/health")[0] == 200

    switch.follow(access.config())
    until(lambda: switch.port is None)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


@pytest.mark.parametrize("value", ["soon", "-1", 65_536, "9" * 5_000, ("1", "2")])
def test_a_value_that_is_no_port(switch, access, value):
    switch.follow(with_port(access, value))
    assert "MetricsPort" in until(lambda: switch.trouble)


def test_a_port_that_is_taken(switch, access):
    with socket.create_server(("127.0.0.1", 0)) as other:
        switch.follow(with_port(access, str(other.getsockname()[1])))
        assert "set MetricsPort to another port" in until(lambda: switch.trouble)

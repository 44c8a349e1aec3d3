"""The cluster property MetricsPort starts and stops the metrics server."""

from __future__ import annotations

import socket
import threading
from dataclasses import replace

import pytest

from clussvc.admin.metrics.switch import MetricsSwitch
from tests.adapters.admin.metrics.test_monitoring import until
from tests.adapters.admin.metrics.test_server import ask
from tests.cli.fake_access import FakeAccess
from tests.ports import free_port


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
    return free_port()


def with_port(access, value):
    return replace(access.config(), private={"metricsport": value})


def test_the_property_starts_and_stops_the_server(switch, access, port):
    before = set(threading.enumerate())
    switch.on_config(access.config())
    switch.on_config(with_port(access, 0))
    until(lambda: set(threading.enumerate()) <= before)
    assert switch.port is None, "no thread and no socket"

    switch.on_config(with_port(access, port))
    assert until(lambda: switch.port) == port
    assert ask(switch, "/health")[0] == 200

    switch.on_config(access.config())
    until(lambda: switch.port is None)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


@pytest.mark.parametrize("value", ["soon", "-1", 65_536, "9" * 5_000, ("1", "2")])
def test_an_invalid_port_is_reported(switch, access, value):
    switch.on_config(with_port(access, value))
    assert "MetricsPort" in until(lambda: switch.problem)


def test_a_port_in_use_is_reported(switch, access):
    with socket.create_server(("127.0.0.1", 0)) as other:
        switch.on_config(with_port(access, str(other.getsockname()[1])))
        assert "set MetricsPort to another port" in until(lambda: switch.problem)

"""The timeouts of requests to a server grow with overload, and only then."""

import socket
import threading
import time

import pytest

from clussvc.plugin.sdk.sockets.tcp_check import first_reply
from clussvc.system.net import ping
from clussvc.system.net.patient_socket import connect
from clussvc.system.process import load

TIMEOUT_S = 0.3
OVERLOADED, QUIET = 10_000, 0


def set_load(monkeypatch, runnable):
    monkeypatch.setattr(load, "_starvation", load.Starvation(lambda: runnable, quota_slowdown=lambda _: 1))


@pytest.fixture
def listener():
    """A server that never replies by itself."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def first_line(address, port, request, timeout_s):
    with connect((address, port), timeout_s) as connection, connection.makefile("rb") as reply:
        connection.sendall(request)
        return reply.readline()


@pytest.mark.parametrize("ask", [first_reply, first_line])
def test_a_server_that_overload_slows_down_is_heard(monkeypatch, listener, ask):
    def reply_late():
        with listener.accept()[0] as connection:
            request = connection.recv(100)
            time.sleep(2 * TIMEOUT_S)
            connection.sendall(request)

    set_load(monkeypatch, OVERLOADED)
    server = threading.Thread(target=reply_late)
    server.start()
    with load.patience():
        assert ask(*listener.getsockname(), b"echo\n", TIMEOUT_S) == b"echo\n"
    server.join()


@pytest.mark.parametrize(("runnable", "is_patient"), [(QUIET, True), (OVERLOADED, False), (OVERLOADED, True)])
def test_a_silent_server_times_out(monkeypatch, listener, runnable, is_patient):
    set_load(monkeypatch, runnable)
    with load.patience(is_patient), pytest.raises(TimeoutError):
        first_reply(*listener.getsockname(), b"echo\n", 0.05)


@pytest.mark.parametrize(("runnable", "is_heard"), [(QUIET, False), (OVERLOADED, True)])
def test_a_late_reply_to_a_ping_counts_only_under_overload(monkeypatch, runnable, is_heard):
    """The clock advances by 50 ms with each step, and the reply is read after twice the timeout."""
    now_ms = 1_000

    def read_late(*_):
        nonlocal now_ms
        now_ms += 50
        return now_ms >= 1_000 + 2_000 * TIMEOUT_S

    set_load(monkeypatch, runnable)
    monkeypatch.setattr(load, "monotonic_ms", lambda: now_ms)
    monkeypatch.setattr(ping.Pinger, "_read_replies", read_late)
    with load.patience():
        replied = ping.any_replies(["127.0.0.1"], TIMEOUT_S)
    if replied is None:
        pytest.skip("needs permission to ping")

    assert replied is is_heard

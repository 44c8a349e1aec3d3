"""Conditions that health checks report, and the evidence that a silent server is only busy."""

import socket
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.calls import health as module
from clussvc.monitor.calls.health import ServerHealth

LIMIT_MS = 60_000


class Checked:
    """The warnings and the clock of one resource."""

    pending_timeout_ms = LIMIT_MS

    def __init__(self):
        self.warnings, self.now_ms = {}, 0
        self.health = ServerHealth(self, tuple, lambda: self.now_ms)
        self.raise_warning = self.warnings.__setitem__

    def clear_warning(self, key):
        self.warnings.pop(key, None)

    def report_serving(self, key, problem):
        self.problem = problem

    def check_later(self, *report, **options):
        self.now_ms += LIMIT_MS
        return self.health.run(None, lambda: self.health.report(*report, **options))


@pytest.mark.parametrize("state", ["busy", "locked-out"])
def test_a_condition_is_a_warning_until_a_check_passes(state):
    checked = Checked()
    assert checked.check_later(state, "go away")
    assert checked.check_later(state, "go away")
    assert "go away" in checked.warnings[f"server-{state}"]

    assert checked.health.run(None, lambda: True)
    assert not checked.warnings


def test_a_limit_ends_the_patience():
    checked = Checked()
    assert checked.check_later("busy", "full")
    assert checked.check_later("busy", "a script", limit_ms=LIMIT_MS)
    with pytest.raises(ClusterError, match="60 s: another"):
        checked.check_later("busy", "another", limit_ms=LIMIT_MS)


@pytest.mark.parametrize("is_starting", [False, True])
def test_loading_must_advance(is_starting):
    checked = Checked()
    for answer in ("1%", "2%"):
        assert checked.check_later("loading", answer, is_starting=is_starting) is not is_starting
    with pytest.raises(ClusterError, match="no progress"):
        checked.check_later("loading", "2%", is_starting=is_starting)


@pytest.mark.parametrize(("state", "message"), [("dead", "its answer"), ("tired", "use one of dead, busy")])
def test_other_states_fail(state, message):
    with pytest.raises(ClusterError, match=message):
        Checked().check_later(state, "its answer")


def test_a_silent_server_is_busy_only_while_it_serves_clients(monkeypatch):
    def times_out():
        checked.now_ms += LIMIT_MS
        raise TimeoutError

    checked = Checked()
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        server = SimpleNamespace(client_endpoint=lambda: listener.getsockname()[:2])
        with pytest.raises(TimeoutError):
            checked.health.run(server, times_out)
        with listener.accept()[0] as accepted:
            accepted.sendall(b"served")
            assert all(checked.health.run(server, times_out) for _ in range(3))

            monkeypatch.setattr(module, "SERVED_WITHIN_MS", -1)
            assert checked.health.run(server, times_out)
            with pytest.raises(ClusterError, match="no progress"):
                checked.health.run(server, times_out)


def test_a_running_server_does_not_serve_while_it_loads():
    checked = Checked()
    assert checked.check_later("loading", "10 %")
    assert "10 %" in checked.problem

    assert checked.health.run(None, lambda: True)
    assert not checked.problem

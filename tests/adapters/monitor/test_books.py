"""The monitor's books, with its main loop turned by hand."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitoring import CloseResource, OpenResource
from clussvc.resources.monitor import calls as calls_under_way
from clussvc.resources.monitor.runner import Monitor
from clussvc.resources.types.catalogue import TypeCatalogue
from tests.adapters.monitor.conftest import spec, wait_until


@pytest.fixture
def monitor(tmp_path: Path) -> Iterator[Monitor]:
    """A monitor that nobody listens to and that has not begun its loop."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        made = Monitor(theirs, tmp_path, TypeCatalogue())
        made._link.gone = True
        yield made


def turn_until_idle(monitor: Monitor) -> None:
    """Turn the main loop until no call is under way."""

    def idle() -> bool:
        monitor._loop.work_off_inbox()
        return not monitor._books.calls

    wait_until(idle, "the monitor comes to rest")


def test_nothing_is_done_for_a_resource_that_was_closed(monitor: Monitor) -> None:
    """Its slot is dropped, and the loop comes to rest instead of closing it for ever."""
    app = spec("app", "Generic Application", CommandLine="true")
    monitor._obey(OpenResource(spec=app))
    turn_until_idle(monitor)

    monitor._obey(CloseResource(resource=app.resource))
    turn_until_idle(monitor)

    assert not monitor._books.slots


def test_a_close_that_takes_too_long_is_not_repeated(
    monitor: Monitor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It was told as an overrun; when it returns the resource is gone."""
    monkeypatch.setattr(calls_under_way, "POLL_LIMIT_MS_MAX", 20)
    calls = tmp_path / "calls.txt"
    script = tmp_path / "slow.py"
    script.write_text(f"""
import os, time
def close(resource):
    with open({str(calls)!r}, "a") as file:
        file.write("x")
    while not os.path.exists({str(tmp_path / "go")!r}):
        time.sleep(0.01)
def looks_alive(resource):
    return True
is_alive = looks_alive
""")
    slow = spec("slow", "Generic Script", ScriptFilepath=str(script))
    monitor._obey(OpenResource(spec=slow))
    turn_until_idle(monitor)
    monitor._obey(CloseResource(resource=slow.resource))
    slot = monitor._books.slots[slow.resource]

    def overrun() -> bool:
        time.sleep(0.01)
        monitor._books.calls.check()
        return bool(slot.hung)

    wait_until(overrun, "the close counts as hung")
    (tmp_path / "go").touch()
    turn_until_idle(monitor)

    assert not monitor._books.slots
    assert "x" == calls.read_text()

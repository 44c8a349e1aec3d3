"""The monitor supervisor: stops do not block, and a new monitor never overlaps with its predecessor."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import pytest
from structlog.testing import capture_logs

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import LeaseExtended, MonitorCommand, MonitorDied
from clussvc.monitor.client import supervisor as supervisor_module
from clussvc.monitor.client.supervisor import MonitorSupervisor

WAIT_S = 20.0


class SlowHost:
    """A fake monitor process that exits when the test allows it. ``said`` lists what happened to it, in order."""

    def __init__(self) -> None:
        self.said: list[str] = []
        self.may_end = threading.Event()
        self.started = threading.Semaphore(0)
        self.refuses = False
        self.pid: int | None = None

    def start(self) -> None:
        if self.refuses:
            raise ClusterError("monitor-start-failed", "no memory")
        assert self.pid is None, "two processes on one folder"
        self.pid = 7
        self.said.append("start")
        self.started.release()

    def send(self, command: MonitorCommand) -> None:
        self.said.append(type(command).__name__)

    def stop(self, timeout_ms: int) -> bool:
        ended = self.pid is None or self.may_end.wait(timeout_ms / 1000)
        if self.pid is not None:
            self.said.append("ended" if ended else "killed")
        self.pid = None
        return ended


@pytest.fixture
def host() -> SlowHost:
    return SlowHost()


@pytest.fixture
def deaths() -> list[MonitorDied]:
    return []


@pytest.fixture
def hosts(host: SlowHost, deaths: list[MonitorDied]) -> Iterator[MonitorSupervisor]:
    made = MonitorSupervisor(lambda name: host, lambda name, died: deaths.append(died), stop_ms=int(WAIT_S * 1000))
    yield made
    host.may_end.set()
    made.close()


def test_stop_does_not_block_and_late_commands_are_harmless(hosts: MonitorSupervisor, host: SlowHost) -> None:
    hosts.start("r")
    hosts.stop("r")
    assert hosts.pid("r") == 7
    hosts.send("r", LeaseExtended(until_ms=1))
    hosts.send("unknown", LeaseExtended(until_ms=1))
    host.may_end.set()
    hosts.close()

    assert [word for word in host.said if word != "LeaseExtended"] == ["start", "ended"]


def test_a_start_waits_for_the_previous_process_to_exit(hosts: MonitorSupervisor, host: SlowHost) -> None:
    """The two would share a directory, and each would kill what the other had started."""
    hosts.start("r")
    hosts.stop("r")
    hosts.start("r")
    assert host.said == ["start"]
    host.may_end.set()
    assert host.started.acquire(timeout=WAIT_S)
    assert host.started.acquire(timeout=WAIT_S)

    assert host.said == ["start", "ended", "start"]


def test_starting_a_running_monitor_restarts_it(hosts: MonitorSupervisor, host: SlowHost) -> None:
    """The caller of ``start`` expects a monitor without any state."""
    host.may_end.set()
    hosts.start("r")
    hosts.start("r")
    assert host.started.acquire(timeout=WAIT_S)
    assert host.started.acquire(timeout=WAIT_S)

    assert host.said == ["start", "ended", "start"]


def test_a_cancelled_start_does_not_happen(hosts: MonitorSupervisor, host: SlowHost) -> None:
    hosts.start("r")
    hosts.stop("r")
    hosts.start("r")
    hosts.stop("r")
    host.may_end.set()
    hosts.close()

    assert host.said == ["start", "ended"]


def test_a_monitor_that_cannot_be_started_counts_as_dead(
    hosts: MonitorSupervisor, host: SlowHost, deaths: list[MonitorDied]
) -> None:
    """Reporting it as dead makes the core try again."""
    host.refuses = True
    hosts.start("r")

    assert deaths == [MonitorDied(why="no memory")]


def test_missing_cgroups_are_logged_once(
    hosts: MonitorSupervisor, host: SlowHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The warning comes with its reason when the first monitor starts."""

    def refuse() -> None:
        raise ClusterError("no-cgroups", "control groups cannot be used: it is mounted read-only")

    monkeypatch.setattr(supervisor_module, "own_group", refuse)
    host.may_end.set()
    with capture_logs() as lines:
        hosts.start("")
        hosts.start("other")
    told = [line for line in lines if line["event"] == "monitors.without-groups"]
    assert ["control groups cannot be used: it is mounted read-only"] == [line["because"] for line in told]

"""How the monitor verifies a type's reports on whether its service has stopped."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.states import StateChangeReason
from clussvc.monitor import entry_points
from clussvc.monitor.calls.pool import CallPool
from clussvc.monitor.checkpoints import CheckpointManager
from clussvc.monitor.entry_points import EntryPoints
from clussvc.monitor.failsafe.crash_cleanup import CrashCleanup
from clussvc.monitor.failsafe.started_resources import StartedResources
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.plugin.monitor_link.active_calls import ActiveCalls
from tests.adapters.resources.conftest import spec, wait_until


class Service:
    """A fake resource type whose service is not a child of the monitor. ``refuses`` lists the error codes of
    its stops.
    """

    knows_its_service = True

    def __init__(self, *refuses: str, runs: bool = False) -> None:
        self.refuses = list(refuses)
        self.runs = runs
        self.calls: list[str] = []

    def _stop(self, how: str) -> None:
        self.calls.append(how)
        if self.refuses:
            raise ClusterError(self.refuses.pop(0), "not yet")
        self.runs = False

    def data_directories(self) -> list[str]:
        return []

    def check_again(self) -> None:
        """Accept all values."""

    def open(self) -> None:
        pass

    close = prepare_offline = open

    def online(self) -> None:
        self.calls.append("online")
        self.runs = True

    def offline(self) -> None:
        self._stop("offline")

    def terminate(self) -> None:
        self._stop("terminate")

    def service_runs(self) -> bool:
        return self.runs

    def is_alive(self) -> bool:
        return self.runs

    def clean(self, _name: str, _record: object, _handle: object = None) -> None:
        self._stop("clean")

    def create(self, _name: str, _handle: object) -> Service:
        return self


class Handle:
    """A fake resource handle without processes."""

    reason = StateChangeReason.UNKNOWN
    suspended = False
    run_number = 1
    hosted = None
    server_health = SimpleNamespace(run=lambda _, check: check())

    def __init__(self, **properties: object) -> None:
        self.properties = properties
        self.said: list[str] = []
        self.log_warning = self.log_error = self.log_information = self.said.append

    def end_run(self) -> None:
        pass

    begin_stop = still_busy = wait_for_exits = kill_given_up = end_run

    def kill_processes(self, limit_ms: int) -> tuple[int, ...]:
        return ()


def driven(folder: Path, service: Service, **properties: object) -> tuple[EntryPoints, ResourceSlot]:
    pool = CallPool(lambda call, outcome: None, ActiveCalls(folder / "calls"))
    checkpoints = CheckpointManager(folder, lambda *_: None, bytes)
    entry = EntryPoints(
        service,
        UndoLog(folder),
        StartedResources(folder),
        pool,
        checkpoints,
        await_crash_cleanup=lambda _: None,
        can_freeze=lambda: True,
    )
    return entry, ResourceSlot(spec=spec("svc", "fake"), handle=Handle(**properties), instance=service)


@pytest.fixture(autouse=True)
def hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the retry intervals and timeouts."""
    monkeypatch.setattr(entry_points, "RETRY_INTERVAL_MS", 1)
    monkeypatch.setattr(entry_points, "TERMINATE_RETRY_WINDOW_MS", 100)
    monkeypatch.setattr(entry_points, "QUERY_TIMEOUT_MS", 100)


@pytest.mark.parametrize("answers", [(), ("cannot-ask",) * 3, ("still-running", "cannot-ask"), ("other",)])
def test_terminate_is_retried_until_the_service_is_gone(tmp_path: Path, answers: tuple[str, ...]) -> None:
    """An error that may clear is retried. Any other error is inconclusive, so the service itself is queried."""
    service = Service(*answers, runs=True)
    entry, slot = driven(tmp_path, service)

    entry.terminate(slot, None)

    assert ["terminate"] * (len(answers) + 1) == service.calls
    assert not service.runs


@pytest.mark.parametrize("code", ["still-running", "cannot-ask"])
def test_a_service_that_keeps_running_is_a_stop_failure(tmp_path: Path, code: str) -> None:
    """The resource does not count as stopped if the service still runs or cannot be queried."""
    entry, slot = driven(tmp_path, Service(*[code] * 1000, runs=True))

    with pytest.raises(ClusterError) as raised:
        entry.terminate(slot, None)
    assert code == raised.value.code


def test_a_stop_that_returns_without_effect_is_detected(tmp_path: Path) -> None:
    """Offline and terminate return normally, but the service keeps running."""
    service = Service(runs=True)
    service._stop = lambda how: None  # type: ignore[method-assign]
    entry, slot = driven(tmp_path, service)

    for stop in (
        lambda: entry.offline(slot),
        lambda: entry.terminate(slot, None),
        lambda: entry.terminate_without_kill(slot, None),
    ):
        with pytest.raises(ClusterError) as raised:
            stop()
        assert "still-running" == raised.value.code


def test_offline_retries_cannot_ask_but_not_still_running(tmp_path: Path) -> None:
    """A failed query may succeed later. A service that still runs is terminated, which is the monitor's next step."""
    service = Service("cannot-ask", "cannot-ask", runs=True)
    entry, slot = driven(tmp_path, service)
    entry.offline(slot)
    assert ["offline"] * 3 == service.calls

    service = Service("still-running", runs=True)
    entry, slot = driven(tmp_path, service)
    with pytest.raises(ClusterError):
        entry.offline(slot)
    assert ["offline"] == service.calls


def test_an_unmanaged_service_is_stopped_before_the_start(tmp_path: Path) -> None:
    """The monitor tries offline first, and then terminate."""
    service = Service("other", runs=True)
    entry, slot = driven(tmp_path, service)

    entry.online(slot)

    assert ["offline", "terminate", "online"] == service.calls
    assert "already running" in slot.handle.said[0]  # type: ignore[attr-defined]


def test_an_unmanaged_service_that_cannot_be_stopped_fails_the_start(tmp_path: Path) -> None:
    entry, slot = driven(tmp_path, Service(*["still-running"] * 5, runs=True))
    with pytest.raises(ClusterError, match="AdoptRunning=1") as raised:
        entry.online(slot)
    assert "runs-already" == raised.value.code


def test_an_unmanaged_service_is_adopted_on_request(tmp_path: Path) -> None:
    service = Service(runs=True)
    entry, slot = driven(tmp_path, service, AdoptRunning=1)
    entry.online(slot)
    assert ["online"] == service.calls


def test_undo_records_are_kept_until_their_service_is_gone(tmp_path, monkeypatch) -> None:
    """The leftovers of a crashed monitor are retried in the same way."""
    monkeypatch.setattr("clussvc.monitor.failsafe.crash_cleanup.RETRY_INTERVAL_S", 60.0)
    service = Service("cannot-ask", "cannot-ask")
    told: list[tuple[str, str]] = []
    book = UndoLog(tmp_path)
    pool = CallPool(lambda call, outcome: None, ActiveCalls(tmp_path / "calls"))
    remains = CrashCleanup(book, service, pool, lambda *what: told.append(what))
    book.write(UndoRecord(resource=ResourceId("svc"), type="fake", made={}))
    remains.undo()
    assert set() == remains.wait(20_000)
    assert not list(book.all())
    wait_until(lambda: told, "that is told")

    book.write(UndoRecord(resource=ResourceId("svc"), type="fake", made={}))
    service.refuses = ["still-running"]
    remains.undo()
    assert {"svc"} == remains.wait(20_000)

    def listed_just_before_it_was_undone():
        wait_until(lambda: not remains.busy(), "the worker is done")
        return [UndoRecord(resource=ResourceId("svc"), type="fake", made={})]

    with monkeypatch.context() as patch:
        patch.setattr(book, "all", listed_just_before_it_was_undone)
        patch.setattr(pool, "submit", lambda call: pytest.fail("it is undone twice"))
        remains.undo()
    assert set() == remains.wait(20_000)
    assert not list(book.all())
    wait_until(lambda: len(told) == 3, "everything is told")
    assert [("svc", ""), ("svc", "not yet"), ("svc", "")] == told

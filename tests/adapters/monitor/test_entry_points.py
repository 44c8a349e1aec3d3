"""What the monitor makes of a type's word on whether its service is gone."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.resources.monitor import entry_points
from clussvc.resources.monitor.board import CallBoard
from clussvc.resources.monitor.checkpoints import Checkpoints
from clussvc.resources.monitor.entry_points import EntryPoints
from clussvc.resources.monitor.records import Record, RecordBook
from clussvc.resources.monitor.remains import Remains
from clussvc.resources.monitor.slot import Slot
from clussvc.resources.monitor.workers import CallPool
from tests.adapters.monitor.conftest import spec, wait_until


class Service:
    """A service beside the monitor's processes, and the type that drives it. ``refuses`` are the answers to stops."""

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

    def check_again(self) -> None:
        """Its values are right."""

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

    def clean(self, _name: str, _record: object) -> None:
        self._stop("clean")

    def create(self, _name: str, _handle: object) -> Service:
        return self


class Handle:
    """Of the processes, which are none."""

    def __init__(self, **properties: object) -> None:
        self.properties = properties
        self.said: list[str] = []
        self.log_warning = self.log_error = self.log_information = self.said.append

    def end(self) -> None:
        pass

    still_busy = end

    def kill_processes(self, limit_ms: int) -> tuple[int, ...]:
        return ()


def driven(folder: Path, service: Service, **properties: object) -> tuple[EntryPoints, Slot]:
    pool = CallPool(lambda call, outcome: None, CallBoard(folder / "calls"))
    entry = EntryPoints(service, RecordBook(folder), pool, Checkpoints(folder, lambda *_: None, bytes))
    return entry, Slot(spec=spec("svc", "fake"), handle=Handle(**properties), driven=service)


@pytest.fixture(autouse=True)
def hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    """The same rounds in a shorter time."""
    monkeypatch.setattr(entry_points, "ASK_AGAIN_MS", 1)
    monkeypatch.setattr(entry_points, "SURE_LIMIT_MS", 100)
    monkeypatch.setattr(entry_points, "ASK_LIMIT_MS", 100)


@pytest.mark.parametrize("answers", [(), ("cannot-ask",) * 3, ("still-running", "cannot-ask"), ("other",)])
def test_terminate_goes_on_until_the_service_is_gone(tmp_path: Path, answers: tuple[str, ...]) -> None:
    """An answer that may change is asked for again; another error says nothing, so the service itself is asked."""
    service = Service(*answers, runs=True)
    entry, slot = driven(tmp_path, service)

    entry.terminate(slot, None)

    assert ["terminate"] * (len(answers) + 1) == service.calls
    assert not service.runs


@pytest.mark.parametrize("code", ["still-running", "cannot-ask"])
def test_a_service_that_runs_on_is_left(tmp_path: Path, code: str) -> None:
    """Neither a plain yes nor an answer that never comes lets the resource count as stopped."""
    entry, slot = driven(tmp_path, Service(*[code] * 1000, runs=True))

    with pytest.raises(ClusterError) as raised:
        entry.terminate(slot, None)
    assert code == raised.value.code


def test_a_stop_that_succeeds_in_vain_is_noticed(tmp_path: Path) -> None:
    """Offline and terminate return, and the service runs on all the same."""
    service = Service(runs=True)
    service._stop = lambda how: None  # type: ignore[method-assign]
    entry, slot = driven(tmp_path, service)

    for stop in (lambda: entry.offline(slot), lambda: entry.terminate(slot, None), lambda: entry.last(slot, None)):
        with pytest.raises(ClusterError) as raised:
            stop()
        assert "still-running" == raised.value.code


def test_offline_asks_again_and_is_refused_at_once(tmp_path: Path) -> None:
    """Who cannot say may say it later; who says that it runs is terminated, which is the monitor's next step."""
    service = Service("cannot-ask", "cannot-ask", runs=True)
    entry, slot = driven(tmp_path, service)
    entry.offline(slot)
    assert ["offline"] * 3 == service.calls

    service = Service("still-running", runs=True)
    entry, slot = driven(tmp_path, service)
    with pytest.raises(ClusterError):
        entry.offline(slot)
    assert ["offline"] == service.calls


def test_what_runs_already_is_stopped_first(tmp_path: Path) -> None:
    """Politely, and then at once; the start follows."""
    service = Service("other", runs=True)
    entry, slot = driven(tmp_path, service)

    entry.online(slot)

    assert ["offline", "terminate", "online"] == service.calls
    assert "runs already" in slot.handle.said[0]  # type: ignore[attr-defined]


def test_what_runs_already_and_cannot_be_stopped_is_refused(tmp_path: Path) -> None:
    entry, slot = driven(tmp_path, Service(*["still-running"] * 5, runs=True))
    with pytest.raises(ClusterError, match="AdoptRunning=1") as raised:
        entry.online(slot)
    assert "runs-already" == raised.value.code


def test_what_runs_already_is_taken_over_on_demand(tmp_path: Path) -> None:
    service = Service(runs=True)
    entry, slot = driven(tmp_path, service, AdoptRunning=1)
    entry.online(slot)
    assert ["online"] == service.calls


def test_records_are_kept_until_their_service_is_gone(tmp_path, monkeypatch) -> None:
    """What a dead monitor left is asked for in the same way."""
    monkeypatch.setattr("clussvc.resources.monitor.remains.AGAIN_S", 60.0)
    service = Service("cannot-ask", "cannot-ask")
    told: list[tuple[str, str]] = []
    book = RecordBook(tmp_path)
    pool = CallPool(lambda call, outcome: None, CallBoard(tmp_path / "calls"))
    remains = Remains(book, service, pool, lambda *what: told.append(what))
    book.write(Record(resource=ResourceId("svc"), type="fake", made={}))
    remains.undo()
    assert set() == remains.wait(20_000)
    assert not list(book.all())
    wait_until(lambda: told, "that is told")

    book.write(Record(resource=ResourceId("svc"), type="fake", made={}))
    service.refuses = ["still-running"]
    remains.undo()
    assert {"svc"} == remains.wait(20_000)

    def listed_just_before_it_was_undone():
        wait_until(lambda: not remains.busy(), "the worker is done")
        return [Record(resource=ResourceId("svc"), type="fake", made={})]

    with monkeypatch.context() as patch:
        patch.setattr(book, "all", listed_just_before_it_was_undone)
        patch.setattr(pool, "submit", lambda call: pytest.fail("it is undone twice"))
        remains.undo()
    assert set() == remains.wait(20_000)
    assert not list(book.all())
    wait_until(lambda: len(told) == 3, "everything is told")
    assert [("svc", ""), ("svc", "not yet"), ("svc", "")] == told

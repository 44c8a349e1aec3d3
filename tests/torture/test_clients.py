"""Torture clients derive the recorded outcome from all attempts, not only from the last reply."""

from __future__ import annotations

import itertools
import os
import random
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model import reports
from clussvc.model.ids import RequestId
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report
from tests.cli.fake_access import FakeAccess
from tests.torture import clients
from tests.torture.clients import SEGMENT_ENTRIES, Administrator, Client, list_key, segment_name
from tests.torture.history import Kind, Operation, Outcome, read_history, write_history
from tests.torture.observer import Observer
from tests.torture.registers import check_register
from tests.torture.run import describe_node

GROUP = "Cluster Group"
UNKNOWN = reports.outcome_unknown("no majority")
NO_QUORUM = reports.no_quorum("NODE1", "1 of 2 votes")


class Scripted(FakeAccess):
    """A fake cluster that returns scripted replies to the next changes. None lets the cluster decide."""

    def __init__(self) -> None:
        self.answers: list[Report | None] = []
        self.requests: list[RequestId | None] = []
        self.after_last_answer: Callable[[], None] = lambda: None
        super().__init__()

    def execute(
        self, update: object, *, request: RequestId | None = None, timeout_ms: int = 10_000, author: Author = NOBODY
    ) -> Report | None:
        self.requests.append(request)
        answer = self.answers.pop(0) if self.answers else None
        if not self.answers:
            self.after_last_answer()
        return answer or super().execute(update, request=request, timeout_ms=timeout_ms, author=author)  # type: ignore[arg-type]


@pytest.fixture
def access() -> Scripted:
    return Scripted()


@pytest.fixture
def client(access: Scripted, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """A client of two nodes, only one of which answers."""
    monkeypatch.setattr(clients, "PAUSE_S", 0.01)
    path = tmp_path / "a.sock"
    with AdminServer(access, path):
        client = Client(
            1,
            groups=[GROUP],
            run="a-long-run",
            sockets={"NODE1": str(path), "NODE2": str(tmp_path / "nothing.sock")},
            rng=random.Random(1),
            numbers=itertools.count(1),
            stop=threading.Event(),
        )
        yield client
        client.close()


def last(client: Client) -> Operation:
    return client.history[-1]


def test_change_is_retried_with_the_same_request_id(client: Client, access: Scripted) -> None:
    access.answers = [UNKNOWN, UNKNOWN]
    client.write(GROUP)
    assert Outcome.ACKNOWLEDGED is last(client).outcome
    assert 1 == len(set(access.requests))
    assert 3 == len(access.requests)


@pytest.mark.parametrize(
    ("answers", "outcome"),
    [
        ([UNKNOWN, NO_QUORUM], Outcome.UNKNOWN),
        ([NO_QUORUM, UNKNOWN], Outcome.UNKNOWN),
        ([NO_QUORUM, NO_QUORUM], Outcome.FAILED),
    ],
)
def test_unknown_attempt_makes_the_outcome_unknown(
    client: Client, access: Scripted, answers: list[Report], outcome: Outcome
) -> None:
    """Only a definite reply from the cluster overrides an unknown attempt."""
    access.answers, access.after_last_answer = [*answers, NO_QUORUM], client._stop_asked.set
    client.write(GROUP)
    assert outcome is last(client).outcome
    assert [] == client.unexpected


def test_a_read_is_never_unknown(client: Client, access: Scripted, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clients, "RETRY_TIMEOUT_S", 0.3)
    access.answers = [UNKNOWN] * 10_000
    assert None is client.read_register(GROUP)
    assert Outcome.FAILED is last(client).outcome


def test_unexpected_replies_are_recorded(client: Client, access: Scripted) -> None:
    access.answers = [reports.group_not_found("X")]
    client.write(GROUP)
    assert "group-not-found" in client.unexpected[0]


def test_refused_compare_and_set_is_a_definite_outcome(client: Client) -> None:
    client.read_register(GROUP)
    client._seen[GROUP] = "never there"
    client._rng.random = lambda: 1.0  # type: ignore[method-assign]
    client.swap(GROUP)
    assert (Kind.SWAP, Outcome.DIFFERENT) == (last(client).kind, last(client).outcome)


def test_full_list_continues_in_the_next_property(client: Client) -> None:
    for _ in range(SEGMENT_ENTRIES + 2):
        client.append(GROUP)
    keys = [one.key for one in client.history if one.kind is Kind.APPEND]
    assert {list_key(GROUP, segment_name(0)), list_key(GROUP, segment_name(1))} == set(keys)
    assert SEGMENT_ENTRIES == keys.count(list_key(GROUP, segment_name(0)))


def test_recorded_history_can_be_saved_read_and_checked(client: Client, tmp_path: Path) -> None:
    for _ in range(30):
        client.turn()
    write_history(tmp_path / "h", client.history)
    again = list(read_history(tmp_path / "h"))
    assert client.history == again
    of_register = [one for one in again if one.key == GROUP]
    assert check_register(GROUP, of_register, initial="").linearizable


@pytest.mark.parametrize(("rests", "moves"), [(False, 1), (True, 0)])
def test_no_group_is_moved_while_a_recovery_is_timed(tmp_path: Path, rests: bool, moves: int) -> None:
    stop = threading.Event()
    stop.set()
    common = {"sockets": {"NODE1": str(tmp_path / "a.sock")}, "rng": random.Random(1), "numbers": itertools.count(1)}
    administrator = Administrator(1, groups=[GROUP], run="run", rests=lambda: rests, stop=stop, **common)

    administrator.turn()

    assert moves == len(administrator.history)


def test_the_state_of_a_node_is_described_whether_it_answers_or_not(access: Scripted, tmp_path: Path) -> None:
    observer = Observer({"NODE1": str(tmp_path / "a.sock"), "NODE2": str(tmp_path / "nothing.sock")})
    first = SimpleNamespace(name="NODE1", up=True, processes=lambda: [SimpleNamespace(pid=os.getpid())])
    second = SimpleNamespace(name="NODE2", up=False, processes=list)

    with AdminServer(access, tmp_path / "a.sock"):
        answering, silent = describe_node(first, observer), describe_node(second, observer)
        observer.close()

    assert f"(process {os.getpid()}) is runnable" in answering
    assert GROUP in answering and "no answer" not in answering
    assert silent.startswith("== NODE2 is off\nCluster status: no answer")

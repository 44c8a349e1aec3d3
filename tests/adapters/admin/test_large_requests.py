"""Oversized requests are refused, and large ones take turns."""

from __future__ import annotations

import base64
import contextlib
import gc
import json
import threading
import tracemalloc
from concurrent.futures import ThreadPoolExecutor

import Pyro5.protocol
import pytest

from clussvc.admin import chunking
from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.handlers import configuration
from clussvc.admin.roles import Role
from clussvc.admin.serving import admission
from clussvc.api.support import json_steps
from clussvc.api.support.sizes import POLL, REQUEST
from clussvc.model.errors import ClusterError
from tests.adapters.admin.test_server import call, message, raw, read_answer  # noqa: F401
from tests.waiting import wait_until

OVERSIZED = {
    "a text of more than 327,680 characters": "x" * (REQUEST.text + 1),
    "a name of more than 4,096 characters": {"k" * (REQUEST.key + 1): 1},
    "more than 65,536 items": [0] * (REQUEST.items + 1),
    "more than 64 levels": json.loads("[" * 70 + "]" * 70),
    "more than 285,000 lists and mappings": [[[]] * 60_000] * 5,
}


def document(size_bytes: int) -> dict:
    """Return a document of about that size, which changes nothing."""
    padding = {str(number): "x" * 50_000 for number in range(size_bytes // 50_000)}
    return {"groups": {"Cluster Group": {"SecretsLeftOut": [*padding.values()][:30]}}, "identifiers": {"P": padding}}


LARGE = document(300_000)


def refusal_of(client, *args, **kwargs) -> str:
    with pytest.raises(CommandRefused) as refused:
        client.call(*args, **kwargs)
    return refused.value.report.code


def chunk(offset: int, size: int) -> list:
    return [offset, base64.b64encode(b" " * size).decode()]


@pytest.mark.parametrize("problem", OVERSIZED)
def test_the_service_refuses_an_oversized_request_of_any_client(raw, problem) -> None:  # noqa: F811
    raw.sendall(message(call("Configuration", "compare", {"groups": OVERSIZED[problem]})))

    report = json.loads(read_answer(raw)[1])["report"]

    assert "too-large" == report["code"]
    assert problem in report["message"]
    raw.sendall(message(call("Cluster", "status")))
    assert b"DEMO" in read_answer(raw)[1]


@pytest.mark.parametrize("value", [*OVERSIZED.values(), ["v" * 60_000] * 2_000, ["\N{ROCKET}" * 60_000] * 500])
def test_the_client_refuses_an_oversized_request_before_it_sends_anything(local, monkeypatch, value) -> None:
    local.call("Configuration", "export")
    received = []
    monkeypatch.setattr(json_steps, "decode", lambda data: received.append(len(data)) or json.loads(data))

    with pytest.raises(ClusterError, match=r"too large, with .*more than") as problem:
        local.call("Configuration", "compare", {"groups": value})

    assert "too-large" == problem.value.code
    assert sum(received) < 1_000


def test_the_service_limits_an_upload(local, monkeypatch) -> None:
    monkeypatch.setattr(chunking, "REQUEST_BYTES_MAX", 150)
    local.call("Configuration", "compare", upload=chunk(0, 100))

    assert "too-large" == refusal_of(local, "Configuration", "compare", upload=chunk(100, 100))


def test_a_lower_role_learns_the_limit_of_its_requests(place, remote) -> None:
    with pytest.raises(CommandRefused, match="more than 4 MiB needs the role administrator"):
        remote(place.administrator("operator")).call("Configuration", "compare", document(5_000_000))


def test_the_arguments_of_a_poll_and_of_a_change_in_a_batch_are_limited(local) -> None:
    change = ["Group", "set_owners", ["Cluster Group", ["n" * 4_000] * 600], {}]

    assert "too-large" == refusal_of(local, "EventStream", "poll", 0, 1, 0, {"names": ["a"] * POLL.values})
    assert "too-large" == refusal_of(local, "Configuration", "suppose", [change])


def test_a_long_handshake_is_not_decoded(place, raw) -> None:  # noqa: F811
    raw.sendall(message(b"", kind=Pyro5.protocol.MSG_CONNECT, size=1 << 20))

    assert (0, b"") == read_answer(raw)


@contextlib.contextmanager
def comparing(monkeypatch, send):
    """Keep one comparison in its handler, and let the others wait only briefly for their turn."""
    entered, released = threading.Event(), threading.Event()
    changes_to = configuration.changes_to

    def held(*args, **kwargs):
        if not entered.is_set():
            entered.set()
            assert released.wait(60)
        return changes_to(*args, **kwargs)

    monkeypatch.setattr(configuration, "changes_to", held)
    monkeypatch.setattr(admission, "WAIT_S", 0.05)
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(send)
        try:
            assert entered.wait(60)
            yield
        finally:
            released.set()
        first.result()


def compare_locally(place, given, **kwargs):
    with connect(socket_path=place.socket) as client:
        return client.call("Configuration", "compare", given, **kwargs)


@pytest.mark.parametrize("first", [LARGE, document(5_000_000)], ids=["message", "upload"])
def test_a_large_request_delays_only_other_large_ones(place, local, monkeypatch, first) -> None:
    with comparing(monkeypatch, lambda: compare_locally(place, first)):
        assert "too-many-requests" == refusal_of(local, "Configuration", "compare", LARGE)
        assert "digest" in local.call("Configuration", "compare", document(50_000))
        local.change("Group", "create", "WEB")
        assert admission.LARGE_WORK

    assert not admission.LARGE_WORK
    assert "digest" in local.call("Configuration", "compare", LARGE)


def test_a_lower_role_does_not_delay_an_administrator_even_through_the_console(
    place, local, remote, monkeypatch
) -> None:
    operator = remote(place.administrator("operator"))

    with comparing(monkeypatch, lambda: compare_locally(place, LARGE, behalf=["bob", "read-only", "", ""])):
        assert "digest" in local.call("Configuration", "compare", LARGE)
        assert "too-many-requests" == refusal_of(operator, "Configuration", "compare", LARGE)


@pytest.mark.parametrize(
    ("waits_in", "request_"),
    [
        ("history", ("EventStream", "poll", 0, 1, 0, {"names": ["x" * 200] * 2_000})),
        ("execute", ("Group", "set_owners", "a-request-id", "Cluster Group", ["NODE1" + " " * 1_000] * 300)),
    ],
)
def test_a_request_ends_its_turn_before_it_waits(place, local, monkeypatch, waits_in, request_) -> None:
    lane, wait, free = place.server._lanes.of(Role.ADMINISTRATOR), getattr(place.access, waits_in), []

    def observed(*args, **kwargs):
        free.append(lane.large._value)
        return wait(*args, **kwargs)

    monkeypatch.setattr(place.access, waits_in, observed)
    with contextlib.suppress(CommandRefused):
        local.call(*request_)

    assert {1} == set(free)


def test_transfers_share_limited_memory_and_give_it_back(place, local, monkeypatch) -> None:
    lane = place.server._lanes.of(Role.ADMINISTRATOR)
    monkeypatch.setattr(lane, "_buffer_bytes_max", 1_200_000)
    with connect(socket_path=place.socket) as other:
        other.call("Configuration", "compare", upload=chunk(0, 800_000))

        assert "too-many-requests" == refusal_of(local, "Configuration", "compare", LARGE)
        assert local.call("Cluster", "status")

    wait_until(lambda: lane.buffer_bytes == 0)
    assert "digest" in local.call("Configuration", "compare", LARGE)


def test_an_abandoned_transfer_is_dropped(place, local, monkeypatch) -> None:
    lane = place.server._lanes.of(Role.ADMINISTRATOR)
    monkeypatch.setattr(chunking, "PAUSE_S_MAX", 0.2)
    local.call("Configuration", "compare", upload=chunk(0, 800_000))

    wait_until(lambda: lane.buffer_bytes == 0)

    assert "bad-argument" == refusal_of(local, "Configuration", "compare", upload=chunk(800_000, 1))


@pytest.mark.parametrize("ending", [{}, {"nodes": {"missing": {}}}, {"cluster": {"Unknown": 1}}])
def test_a_request_is_freed_without_a_garbage_collection(local, ending) -> None:
    """The service collects only once a minute."""

    def compare(size_bytes: int) -> None:
        with contextlib.suppress(CommandRefused):
            local.call("Configuration", "compare", {"groups": document(size_bytes)["groups"]} | ending)
        local.call("Configuration", "export")  # The connection has now finished the comparison.

    compare(0)
    gc.disable()
    tracemalloc.start()
    try:
        compare(1_500_000)
        kept_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()

    assert kept_bytes < 750_000

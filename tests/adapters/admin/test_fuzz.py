"""Fuzzing of the administration socket: bad input closes its connection and is counted, and other clients are
served.
"""

from __future__ import annotations

import contextlib
import json
import socket
import struct
import tracemalloc

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from clussvc.admin.client import connect
from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER_ID
from tests.adapters.admin.conftest import AdminFixture

TIMEOUT_S = 30.0
HEADER = struct.Struct("!4sHBBHHII16sHH")
INVOKE = 4
FUZZ = settings(
    max_examples=60,
    deadline=None,
    # All examples share one server on purpose, so that state left by one affects the next.
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)


def message(content: bytes, *, kind: int = INVOKE, flags: int = 0, size: int | None = None, notes: int = 0) -> bytes:
    """Build a Pyro5 message. ``size`` and ``notes`` are the lengths that its header claims."""
    length = len(content) if size is None else size
    return HEADER.pack(b"PYRO", 502, kind, SERIALIZER_ID, flags, 1, length, notes, bytes(16), 0, 0x4DC5) + content


VALID = message(json.dumps({"object": "Cluster", "method": "status", "params": [], "kwargs": {}}).encode())


def exchange(place: AdminFixture, data: bytes) -> bytes:
    """Send these bytes, and return the answer up to the point where the service closes the connection."""
    answer = b""
    with socket.socket(socket.AF_UNIX) as client, contextlib.suppress(BrokenPipeError, ConnectionResetError):
        client.settimeout(TIMEOUT_S)
        client.connect(place.socket)
        client.sendall(data)
        client.shutdown(socket.SHUT_WR)
        while piece := client.recv(65_536):
            answer += piece
    return answer


def is_harmless(place: AdminFixture, data: bytes, caplog: pytest.LogCaptureFixture) -> bool:
    """Return whether the answer reveals no file names or source lines, and no unexpected exception was logged."""
    # Ignore what earlier examples logged.
    caplog.clear()
    answer = exchange(place, data)
    # Pyro5's answers have a traceback field, which must be empty.
    bare = answer.replace(b'"_pyroTraceback": []', b"")
    return b"Traceback" not in bare and b".py" not in bare and "connection-defect" not in caplog.text


def test_a_valid_request_is_answered(place: AdminFixture) -> None:
    """The mutated requests below start from this one."""
    assert b"DEMO" in exchange(place, VALID)


@FUZZ
@given(data=st.binary(max_size=300))
def test_random_bytes_are_harmless(place: AdminFixture, caplog: pytest.LogCaptureFixture, data: bytes) -> None:
    """Forty or more random bytes are an invalid header, and are counted."""
    before = place.server.statistics()["admin_unix_bad_messages"]
    assert is_harmless(place, data, caplog)
    assert place.server.statistics()["admin_unix_bad_messages"] - before == (len(data) >= HEADER.size)


anything = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=6), inner, max_size=3),
    max_leaves=8,
)
request_bodies = st.fixed_dictionaries(
    {},
    optional={
        "object": st.sampled_from(["Cluster", "Node", "Pyro.Daemon"]) | anything,
        "method": st.sampled_from(["status", "get_metadata", "evict", "__class__", "_access"]) | anything,
        "params": anything,
        "kwargs": anything,
        "more": anything,
    },
)


@FUZZ
@given(request_body=request_bodies | anything)
def test_any_json_request_is_harmless(
    place: AdminFixture, caplog: pytest.LogCaptureFixture, request_body: object
) -> None:
    assert is_harmless(place, message(json.dumps(request_body).encode()), caplog)


@FUZZ
@given(content=st.binary(max_size=200), kind=st.integers(0, 9), flags=st.integers(0, 2**10))
def test_a_valid_header_with_any_type_flags_and_body_is_harmless(
    place: AdminFixture, caplog: pytest.LogCaptureFixture, content: bytes, kind: int, flags: int
) -> None:
    assert is_harmless(place, message(content, kind=kind, flags=flags), caplog)


@FUZZ
@given(at=st.integers(0, len(VALID) - 1), change=st.integers(1, 255))
def test_one_changed_byte_is_harmless(
    place: AdminFixture, caplog: pytest.LogCaptureFixture, at: int, change: int
) -> None:
    data = bytearray(VALID)
    data[at] ^= change
    assert is_harmless(place, bytes(data), caplog)


@FUZZ
@given(size=st.integers(0, 2**32 - 1), notes=st.integers(0, 2**32 - 1), content=st.binary(max_size=60))
def test_false_lengths_are_harmless(
    place: AdminFixture, caplog: pytest.LogCaptureFixture, size: int, notes: int, content: bytes
) -> None:
    """A length beyond the limit is counted, and its body is not awaited."""
    before = place.server.statistics()["admin_unix_bad_messages"]
    assert is_harmless(place, message(content, size=size, notes=notes), caplog)
    if size + notes > MESSAGE_BYTES_MAX:
        assert before + 1 == place.server.statistics()["admin_unix_bad_messages"]


def test_an_annotation_with_a_non_ascii_name_is_a_bad_message(
    place: AdminFixture, caplog: pytest.LogCaptureFixture
) -> None:
    """It must be counted like any other bad message, and not logged as a bug."""
    before = place.server.statistics()["admin_unix_bad_messages"]
    assert is_harmless(place, message(b"\xe2\x28\xa1\x00\x00\x00\x00\x00", size=0, notes=8), caplog)
    assert place.server.statistics()["admin_unix_bad_messages"] == before + 1


@pytest.mark.parametrize("size", [MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX + 1, 2**31, 2**32 - 1])
def test_a_false_length_allocates_no_more_than_one_message(place: AdminFixture, size: int) -> None:
    tracemalloc.start()
    try:
        exchange(place, message(b"x", size=size))
        assert tracemalloc.get_traced_memory()[1] < MESSAGE_BYTES_MAX + 2_000_000
    finally:
        tracemalloc.stop()


def test_the_server_still_works_after_bad_input(place: AdminFixture) -> None:
    for data in (b"", b"\0" * 100, b"GET / HTTP/1.1\r\n\r\n", VALID[:20], VALID[:50], b"\xff" * 5_000):
        exchange(place, data)
    with connect(socket_path=place.socket) as client:
        assert "DEMO" == client.call("Cluster", "status")["name"]

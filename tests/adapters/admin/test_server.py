"""Robustness of the administration server against bad clients, retries of changes, and the event stream."""

from __future__ import annotations

import json
import socket
import ssl
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import Pyro5
import Pyro5.client
import Pyro5.errors
import Pyro5.protocol
import pytest

from clussvc.admin.client import ATTEMPTS_MAX, ClusterClient, CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.admin.serving import listener
from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER_ID
from clussvc.model.errors import ClusterError
from clussvc.model.records import EVERYTHING
from clussvc.state.updates import RecordAudit
from tests.adapters.admin.conftest import AdminFixture
from tests.cli.fake_access import FakeAccess
from tests.waiting import wait_until

Remote = Callable[[Path], ClusterClient]
HEADER = "!4sHBBHHII16sHH"


def message(
    payload: bytes,
    *,
    kind: int = Pyro5.protocol.MSG_INVOKE,
    serializer: int = SERIALIZER_ID,
    flags: int = 0,
    size: int | None = None,
) -> bytes:
    """Build a Pyro5 message, optionally with wrong header fields."""
    stated = len(payload) if size is None else size
    return struct.pack(HEADER, b"PYRO", 502, kind, serializer, flags, 1, stated, 0, bytes(16), 0, 0x4DC5) + payload


def call(object_: str, method: str, *args: object) -> bytes:
    """Build the body of a call."""
    return json.dumps({"object": object_, "method": method, "params": args, "kwargs": {}}).encode()


@pytest.fixture
def raw(place: AdminFixture) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(20)
        connection.connect(place.socket)
        yield connection


def read_answer(connection: socket.socket) -> tuple[int, bytes]:
    """Read the flags and body of the next message. The body is empty if the server closed the connection."""
    header = b""
    while len(header) < 40:
        try:
            chunk = connection.recv(40 - len(header))
        except ConnectionResetError:
            chunk = b""  # Also a close: the server left data unread.
        if not chunk:
            return 0, b""
        header += chunk
    fields = struct.unpack(HEADER, header)
    flags, size = fields[4], fields[6]
    content = b""
    while len(content) < size:
        content += connection.recv(size - len(content))
    return flags, content


def test_idle_tls_clients_do_not_block_others(place: AdminFixture, remote: Remote) -> None:
    """The next client is served at once, while the idle ones are still connected."""
    assert place.server.tcp_port is not None
    idle = [socket.create_connection(("127.0.0.1", place.server.tcp_port)) for _ in range(8)]
    try:
        client = remote(place.administrator("read-only"))
        assert "DEMO" == client.call("Cluster", "status")["name"]
        for silent in idle:
            silent.setblocking(False)
            with pytest.raises(BlockingIOError):
                silent.recv(1)
    finally:
        for silent in idle:
            silent.close()


def test_a_stalled_handshake_times_out(place: AdminFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener, "HANDSHAKE_S", 0.3)
    assert place.server.tcp_port is not None
    with socket.create_connection(("127.0.0.1", place.server.tcp_port), timeout=20) as silent:
        assert b"" == silent.recv(1)
    wait_until(lambda: 1 == place.server.statistics()["admin_tcp_failed_handshakes"])


def test_plain_text_on_the_tls_port_gets_no_answer(place: AdminFixture) -> None:
    assert place.server.tcp_port is not None
    with socket.create_connection(("127.0.0.1", place.server.tcp_port), timeout=20) as plain:
        plain.sendall(message(call("Cluster", "status")))
        assert b"" == read_answer(plain)[1]


def test_a_client_without_a_certificate_gets_no_answer(place: AdminFixture) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(cafile=place.directory / "node-1" / "ca.pem")

    def ask() -> bytes:
        assert place.server.tcp_port is not None
        with (
            socket.create_connection(("127.0.0.1", place.server.tcp_port), timeout=20) as plain,
            context.wrap_socket(plain) as wrapped,
        ):
            wrapped.sendall(message(call("Cluster", "status")))
            answer = wrapped.recv(1)
            if not answer:
                raise ConnectionError("closed without an answer")
            return answer

    # With TLS 1.3 the client sees the refusal when it writes or when it reads, whichever comes first.
    with pytest.raises((ssl.SSLError, ConnectionError)):
        ask()


def test_the_unix_socket_and_the_tls_port_work_side_by_side(
    place: AdminFixture, local: ClusterClient, remote: Remote
) -> None:
    far = remote(place.administrator("operator"))

    assert local.call("Node", "status") == far.call("Node", "status")


def test_a_message_that_is_too_large_is_not_read(place: AdminFixture, raw: socket.socket) -> None:
    """Its header alone closes the connection, and other clients are unaffected."""
    raw.sendall(message(b"", size=MESSAGE_BYTES_MAX + 1))

    assert (0, b"") == read_answer(raw)
    assert 1 == place.server.statistics()["admin_unix_bad_messages"]
    with connect(socket_path=place.socket) as client:
        assert client.call("Cluster", "status")


@pytest.mark.parametrize("serializer", [1, 2, 4, 9])
def test_only_json_is_decoded(place: AdminFixture, raw: socket.socket, serializer: int) -> None:
    raw.sendall(message(b"\x00" * 50, serializer=serializer))

    assert (0, b"") == read_answer(raw)


@pytest.mark.parametrize("flags", [1 << 1, 1 << 2, 1 << 3, 1 << 5])
def test_no_compression_and_no_one_way_calls(place: AdminFixture, raw: socket.socket, flags: int) -> None:
    """Both could use resources without limit."""
    raw.sendall(message(call("Cluster", "status"), flags=flags))

    assert (0, b"") == read_answer(raw)


@pytest.mark.parametrize(
    "garbage",
    [b"GET / HTTP/1.1\r\n\r\n" * 4, b"\x00" * 64, b"PYRO" + b"\xff" * 60],
)
def test_garbage_closes_only_its_own_connection(place: AdminFixture, raw: socket.socket, garbage: bytes) -> None:
    raw.sendall(garbage)

    assert (0, b"") == read_answer(raw)
    with connect(socket_path=place.socket) as client:
        assert client.call("Cluster", "status")


@pytest.mark.parametrize(
    "content",
    [
        call("Cluster", "no_such_method"),
        call("NoSuchObject", "status"),
        call("Cluster", "_tolerance"),
        call("Cluster", "execute", "x", "y"),
        call("Cluster", "access"),
        call("Group", "__init__"),
        call("Group", "__getattr__", "access"),
        call("Pyro.Daemon", "shutdown"),
        b"not json at all",
        b"[1," * 10 + b" " * 100_000,
        json.dumps({"object": "Cluster"}).encode(),
    ],
)
def test_invalid_requests_get_an_error_without_internals(raw: socket.socket, content: bytes) -> None:
    raw.sendall(message(content))

    flags, answer = read_answer(raw)

    assert flags & Pyro5.protocol.FLAGS_EXCEPTION
    text = answer.decode().replace('"_pyroTraceback": []', "")
    assert "not understood" in text
    for internal in (".py", "Traceback", "File ", "line ", "handler", "object has no"):
        assert internal not in text
    raw.sendall(message(call("Cluster", "status")))
    assert b"DEMO" in read_answer(raw)[1]


@pytest.mark.parametrize(
    ("object_", "method", "args"),
    [
        ("Group", "create", ("short",)),
        ("Group", "create", (123456789, "SQL")),
        ("Group", "create", ("a-request-id",)),
        ("Group", "create", ("a-request-id", 5)),
        ("Group", "create", ("a-request-id", "SQL", "NODE1", "more")),
        ("Group", "set_owners", ("a-request-id", "Cluster Group", "NODE1")),
        ("Group", "set_properties", ("a-request-id", "Cluster Group", [{"nam": 1}], [])),
        ("EventStream", "poll", (-1, 10, 0)),
        ("EventStream", "poll", (0, 100_000, 0)),
        ("EventStream", "poll", (0, "ten", 0)),
    ],
)
def test_wrong_arguments_are_refused_and_nothing_is_proposed(
    place: AdminFixture, raw: socket.socket, object_: str, method: str, args: tuple[object, ...]
) -> None:
    before = place.access.config()
    raw.sendall(message(call(object_, method, *args)))

    flags, answer = read_answer(raw)

    assert 0 == flags & Pyro5.protocol.FLAGS_EXCEPTION
    assert "bad-argument" == json.loads(answer)["report"]["code"]
    assert before is place.access.config()


def test_an_internal_error_does_not_reveal_the_exception(
    place: AdminFixture, local: ClusterClient, monkeypatch: pytest.MonkeyPatch
) -> None:

    def broken() -> None:
        raise ZeroDivisionError("secret detail")

    monkeypatch.setattr(place.access, "view", broken)
    with pytest.raises(CommandRefused) as refused:
        local.call("Cluster", "status")

    assert "internal-error" == refused.value.report.code
    assert "secret" not in refused.value.report.message


def test_connections_are_bounded(place: AdminFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    """A connection over the limit evicts the one that has been idle longest, whose client reconnects transparently."""
    monkeypatch.setattr(listener, "CONNECTIONS_MAX", 2)
    path = place.directory / "small.sock"
    with (
        AdminServer(place.access, path) as server,
        connect(socket_path=str(path)) as first,
        connect(socket_path=str(path)) as second,
    ):
        for client in (first, second):
            client.call("Cluster", "version")
        # A client can receive its answer before the server marks the connection as idle.
        wait_until(lambda: not any(slot.is_busy for slot in server._listeners[0]._known._open))
        with connect(socket_path=str(path)) as third:
            assert third.call("Cluster", "version")["cluster"] == "DEMO"
            assert server.statistics()["admin_unix_turned_away"] == 1
        assert first.call("Cluster", "version")["cluster"] == "DEMO"


def test_any_pyro_proxy_can_call(place: AdminFixture) -> None:
    """A proxy that opens its own connection starts with the Pyro5 handshake."""
    Pyro5.config.SERIALIZER = "json"
    with Pyro5.client.Proxy(f"PYRO:Group@./u:{place.socket}") as proxy:
        assert "Cluster Group" == proxy.status()["ok"][0]["name"]
        with pytest.raises(AttributeError):
            proxy.access  # noqa: B018


def test_stop_closes_connections_and_removes_the_socket(tmp_path: Path) -> None:
    path = tmp_path / "a.sock"
    server = AdminServer(FakeAccess(), path)
    server.start()
    client = connect(socket_path=str(path))

    server.stop()

    assert not path.exists()
    with pytest.raises(ClusterError):
        client.call("Cluster", "status")
    client.close()


def test_stop_does_not_wait_for_polls(tmp_path: Path) -> None:
    """Stopping closes the connection of a long poll instead of waiting for it."""
    path = tmp_path / "a.sock"
    server = AdminServer(FakeAccess(), path)
    server.start()
    ended: list[str] = []

    def poll() -> None:
        with connect(socket_path=str(path)) as client:
            client.call("EventStream", "newest", 1)
            polling.set()
            try:
                client.events(10**12, wait_ms=25_000)
            except ClusterError as problem:
                ended.append(problem.code)

    polling = threading.Event()
    thread = threading.Thread(target=poll)
    thread.start()
    assert polling.wait(20)
    server.stop()
    thread.join(timeout=20)

    assert ended in (["connection-lost"], ["service-not-running"])


def test_a_stale_socket_file_is_replaced(tmp_path: Path) -> None:
    """A service that was killed leaves its socket file behind."""
    path = tmp_path / "a.sock"
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as dead:
        dead.bind(str(path))
    with AdminServer(FakeAccess(), path), connect(socket_path=str(path)) as client:
        assert client.call("Cluster", "version")


def test_a_regular_file_at_the_socket_path_is_kept(tmp_path: Path) -> None:
    path = tmp_path / "a.sock"
    path.write_text("mine")
    with pytest.raises(ClusterError, match=r"a\.sock"):
        AdminServer(FakeAccess(), path).start()
    assert "mine" == path.read_text()


def test_a_socket_path_over_the_kernel_limit_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="too long"):
        AdminServer(FakeAccess(), tmp_path / ("x" * 120)).start()


# --- retried changes --------------------------------------------------------------------------------------------------


def test_a_retried_change_is_made_once(place: AdminFixture, local: ClusterClient) -> None:
    local.change("Group", "create", "SQL", request="request-0001")
    local.change("Group", "create", "SQL", request="request-0001")

    assert ["Cluster Group", "SQL"] == [group.name for group in place.access.config().groups.values()]


def test_a_retried_deletion_gets_the_first_answer(local: ClusterClient) -> None:
    """The name no longer exists at the time of the retry."""
    local.change("Group", "create", "SQL")
    local.change("Group", "delete", "SQL", request="request-0002")
    local.change("Group", "delete", "SQL", request="request-0002")

    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "delete", "SQL")
    assert "group-not-found" == refused.value.report.code


def test_a_retried_eviction_gets_the_first_answer(place: AdminFixture, local: ClusterClient) -> None:
    """The node may no longer exist at the time of the retry."""
    place.access.kill("NODE3")
    local.change("Node", "evict", "NODE3", request="request-0003")
    local.change("Node", "evict", "NODE3", request="request-0003")

    assert ["NODE1", "NODE2"] == [node["name"] for node in local.call("Node", "status")]
    assert ["NODE1", "NODE2"] == local.call("Cluster", "quorum")["voters"]


def test_an_unknown_outcome_is_retried(place: AdminFixture, local: ClusterClient) -> None:
    """The retry uses the same request id, so the change is not made twice."""
    place.access.unknown_outcomes = 1
    local.change("Group", "create", "SQL")

    assert place.access.config().group_named("SQL") is not None
    assert 1 == len({request for _, request in place.access.executed})


def test_an_outcome_that_stays_unknown_is_reported(
    place: AdminFixture, local: ClusterClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    from clussvc.model import reports

    requests: list[object] = []

    def execute(update: object, *, request: object = None, **_: object) -> object:
        requests.append(request)
        return reports.outcome_unknown("no majority")

    monkeypatch.setattr(place.access, "execute", execute)
    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "create", "SQL")

    assert "outcome-unknown" == refused.value.report.code
    assert ATTEMPTS_MAX == len(requests)
    assert 1 == len(set(requests))


def test_a_change_is_not_sent_again_when_the_cluster_may_have_forgotten_it(
    place: AdminFixture, local: ClusterClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first answer arrives after the time within which a retry is certain to be recognised."""
    from clussvc.model import reports

    monkeypatch.setattr("clussvc.admin.client.REPEAT_WITHIN_S", 0.0)
    requests: list[object] = []

    def execute(update: object, *, request: object = None, **_: object) -> object:
        requests.append(request)
        return reports.outcome_unknown("no majority")

    monkeypatch.setattr(place.access, "execute", execute)
    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "create", "SQL")

    assert "outcome-unknown" == refused.value.report.code
    assert 1 == len(requests)


def test_an_unknown_outcome_stays_unknown_after_a_loss_of_quorum(
    place: AdminFixture, local: ClusterClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first attempt has an unknown outcome, and the retries are refused for lack of quorum."""
    from clussvc.model import reports

    answers = iter([reports.outcome_unknown("no majority"), *[reports.no_quorum("NODE1", "1 of 2 votes")] * 10])
    monkeypatch.setattr(place.access, "execute", lambda *_, **__: next(answers))
    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "create", "SQL")
    assert "outcome-unknown" == refused.value.report.code
    assert "1 of 2 votes" in refused.value.report.message
    assert "Nothing was changed" not in refused.value.report.message

    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "create", "SQL")
    assert "no-quorum" == refused.value.report.code, "nothing but refusals: certainly nothing was done"


def test_a_service_that_stops_during_a_change_leaves_the_outcome_unknown(tmp_path: Path) -> None:
    """The retries reach no service, which does not mean that the first attempt had no effect."""
    path, access = tmp_path / "a.sock", FakeAccess()
    server = AdminServer(access, path)
    server.start()
    requests = threading.Event()
    released = threading.Event()

    def execute(*_: object, **__: object) -> None:
        requests.set()
        released.wait(20)

    access.execute = execute  # type: ignore[method-assign]
    ended: list[ClusterError] = []

    def change() -> None:
        with connect(socket_path=str(path)) as client, pytest.raises(ClusterError) as lost:
            client.change("Group", "create", "SQL")
        ended.append(lost.value)

    thread = threading.Thread(target=change)
    thread.start()
    try:
        assert requests.wait(20)
        server.stop()
    finally:
        thread.join(20)
        released.set()
    assert ["connection-lost"] == [problem.code for problem in ended]
    assert "unknown whether" in ended[0].message


def test_call_once_does_not_retry(place: AdminFixture, local: ClusterClient) -> None:
    place.access.unknown_outcomes = 1
    with pytest.raises(CommandRefused) as refused:
        local.call_once("Group", "create", "request-0004", "SQL")
    assert "outcome-unknown" == refused.value.report.code
    assert 1 == len(place.access.executed)


def test_without_quorum_changes_are_refused_and_reads_have_a_note(place: AdminFixture, local: ClusterClient) -> None:
    place.access.quorum = False
    before = place.access.config()

    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "online", "Cluster Group")
    local.call("Group", "status")

    assert "no-quorum" == refused.value.report.code
    assert before is place.access.config()
    assert any("may be out of date" in note for note in local.notes)


# --- events ----------------------------------------------------------------------------------------------------------


def test_events_resume_at_the_cursor(place: AdminFixture, local: ClusterClient) -> None:
    """No event is lost or repeated across a reconnect."""
    local.change("Group", "create", "A")
    first, cursor = local.events(0, limit=5)
    seen = [event["cursor"] for event in first]
    local.close()
    with connect(socket_path=place.socket) as again:
        again.change("Group", "create", "B")
        while True:
            more, cursor = again.events(cursor, limit=5)
            if not more:
                break
            seen += [event["cursor"] for event in more]

    stored = [entry.cursor for entry in place.access.history(after=0, limit=10_000)]
    assert stored == seen


def test_following_skips_lower_levels_even_if_the_node_sends_them(place: AdminFixture, local: ClusterClient) -> None:
    """A node of release 0.5.0 ignores the level."""
    history = place.access.history
    place.access.history = lambda only=EVERYTHING, **bounds: history(only=replace(only, level=""), **bounds)
    place.access.execute(RecordAudit(action="backup", message="Look.", node=place.access.node_id(), warning=True))

    assert next(local.follow(0, only={"level": "warning"}))["message"] == "Look."


def test_a_long_poll_returns_when_an_event_occurs(place: AdminFixture, local: ClusterClient) -> None:
    cursor = place.access.history(after=0, limit=10_000)[-1].cursor

    def create() -> None:
        with connect(socket_path=place.socket) as other:
            other.change("Group", "create", "LATE")

    timer = threading.Timer(0.2, create)
    timer.start()
    try:
        events, _ = local.events(cursor, wait_ms=30_000)
    finally:
        timer.join()

    assert any("LATE" in event["message"] for event in events)


def test_newest_returns_the_requested_number_of_events_in_order(local: ClusterClient) -> None:
    for number in range(30):
        local.change("Group", "create", f"G{number}")

    answer = local.call("EventStream", "newest", 7)

    assert 7 == len(answer["events"])
    assert "G29" in answer["events"][-1]["message"]
    assert answer["cursor"] == answer["events"][-1]["cursor"]


@pytest.mark.namespaces
def test_the_socket_stays_private_if_the_user_namespace_lacks_the_operators_group(tmp_path: Path) -> None:
    """An ordinary user's demo runs in such a namespace, and the package creates the group."""
    if subprocess.run(["unshare", "--map-root-user", "true"], check=False).returncode:
        pytest.skip("this user may not create user namespaces")
    program = (
        "import pathlib, sys; from clussvc.admin.serving import unix_socket; unix_socket.operators_gid = lambda: 4242;"
        "unix_socket.listen_unix(pathlib.Path(sys.argv[1])).close()"
    )

    subprocess.run(["unshare", "--map-root-user", sys.executable, "-c", program, tmp_path / "s"], check=True)

    assert (tmp_path / "s").stat().st_mode & 0o777 == 0o600

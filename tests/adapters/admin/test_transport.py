"""The command's own Pyro5 framing behaves like the library's proxy. Every test runs with both."""

import datetime
import socket
import threading

import Pyro5.protocol
import Pyro5.socketutil
import pytest

from clussvc.admin.transport import CallRejected, ChannelLost, MessageTooLarge, PlainChannel, ProxyChannel
from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER_ID

pytestmark = pytest.mark.parametrize("kind", [PlainChannel, ProxyChannel])


@pytest.fixture
def connected(place):
    with socket.socket(socket.AF_UNIX) as connected:
        connected.settimeout(20)
        connected.connect(place.socket)
        yield connected


def test_calls_to_a_real_server(kind, connected, place):
    channel = kind("Group", connected)
    channel.invoke("create", ["a" * 32, "Büro 東京"], {"reason": "why not"})

    assert "Büro 東京" in [group["name"] for group in channel.invoke("status", [], {})["ok"]]
    with pytest.raises(AttributeError, match="no exposed attribute or method 'dance'"):
        channel.invoke("dance", [], {})
    with pytest.raises(MessageTooLarge):
        channel.invoke("status", ["x" * MESSAGE_BYTES_MAX], {})


def test_an_unknown_object_is_rejected(kind, connected):
    with pytest.raises(CallRejected, match=r"^the request was not understood"):
        kind("Nothing", connected)


def answer(number, payload=b'"fine"', **more):
    return Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_RESULT, 0, number, SERIALIZER_ID, payload, **more).data


def call_with_reply(kind, reply, *args):
    """Make a call that is answered with ``reply``. Returns the result, and the request as the library read it."""
    ours, theirs = socket.socketpair()
    ours.settimeout(20)
    calls = []

    def serve():
        with theirs:
            connection = Pyro5.socketutil.SocketConnection(theirs)
            for each in (answer(1, b'{"methods": ["ask"], "oneway": [], "attrs": []}'), reply):
                calls.append(bytes(Pyro5.protocol.recv_stub(connection).data))
                theirs.sendall(each)

    server = threading.Thread(target=serve)
    server.start()
    try:
        return kind("Cluster", ours).invoke("ask", args, {}), calls[-1]
    finally:
        ours.close()
        server.join()


def test_dates_and_sets_are_serialized(kind):
    _, call = call_with_reply(kind, answer(2), datetime.date(2026, 12, 25), {7})

    assert b'"params": ["2026-12-25", [7]]' in call


def test_a_long_answer_with_an_annotation_is_read(kind):
    long = "é" * 1_000_000

    assert long == call_with_reply(kind, answer(2, f'"{long}"'.encode(), annotations={"NOTE": b"passed over"}))[0]


@pytest.mark.parametrize(
    "reply",
    [
        pytest.param(b"", id="none"),
        pytest.param(answer(2)[:20], id="half a header"),
        pytest.param(answer(2)[:-1], id="cut short"),
        pytest.param(answer(1), id="to an earlier call"),
        pytest.param(b"HTTP/1.1 400 Bad Request\r\n" * 2, id="of another protocol"),
        pytest.param(answer(2)[:12] + b"\x7f\xff\xff\xff" + answer(2)[16:], id="of two gigabytes"),
    ],
)
def test_an_invalid_answer_is_a_lost_connection(kind, reply):
    with pytest.raises(ChannelLost):
        call_with_reply(kind, reply)

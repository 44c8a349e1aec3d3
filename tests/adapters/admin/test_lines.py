"""The command's own framing does what Pyro5's proxy does: every test runs on both."""

import datetime
import socket
import threading

import Pyro5.protocol
import Pyro5.socketutil
import pytest

from clussvc.admin.lines import Lost, NotUnderstood, PlainLine, ProxyLine, TooLarge
from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER_ID

pytestmark = pytest.mark.parametrize("kind", [PlainLine, ProxyLine])


@pytest.fixture
def connected(place):
    with socket.socket(socket.AF_UNIX) as connected:
        connected.settimeout(20)
        connected.connect(place.socket)
        yield connected


def test_answers_of_a_real_server(kind, connected, place):
    line = kind("Group", connected)
    line.invoke("create", ["a" * 32, "Büro 東京"], {"reason": "why not"})

    assert "Büro 東京" in [group["name"] for group in line.invoke("status", [], {})["ok"]]
    with pytest.raises(AttributeError, match="no exposed attribute or method 'dance'"):
        line.invoke("dance", [], {})
    with pytest.raises(TooLarge):
        line.invoke("status", ["x" * MESSAGE_BYTES_MAX], {})


def test_an_object_that_is_not_served(kind, connected):
    with pytest.raises(NotUnderstood, match=r"^the request was not understood"):
        kind("Nothing", connected)


def answer(number, payload=b'"fine"', **more):
    return Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_RESULT, 0, number, SERIALIZER_ID, payload, **more).data


def asked(kind, reply, *args):
    """What a call gives whose answer is ``reply``, and the call as the library read it."""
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


def test_what_json_has_no_form_for(kind):
    _, call = asked(kind, answer(2), datetime.date(2026, 12, 25), {7})

    assert b'"params": ["2026-12-25", [7]]' in call


def test_a_long_answer_behind_an_annotation(kind):
    long = "é" * 1_000_000

    assert long == asked(kind, answer(2, f'"{long}"'.encode(), annotations={"NOTE": b"passed over"}))[0]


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
def test_what_is_not_the_answer_ends_the_line(kind, reply):
    with pytest.raises(Lost):
        asked(kind, reply)

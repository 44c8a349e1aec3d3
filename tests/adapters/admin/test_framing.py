"""Pins the hand-written Pyro5 framing of ``PlainChannel``, and the private methods we use, to the installed library.

If a new version of Pyro5 changes its wire format, these tests fail, and ``clussvc/admin/transport.py`` must follow.
"""

import datetime
import inspect
import socket

import Pyro5.client
import Pyro5.errors
import Pyro5.protocol
import Pyro5.serializers
import Pyro5.server
import pytest

from clussvc.admin.transport import CallRejected, PlainChannel, ProxyChannel
from clussvc.admin.wire import SERIALIZER, SERIALIZER_ID

LIBRARY_JSON = Pyro5.serializers.serializers[SERIALIZER]
METADATA = {"methods": ["create"], "oneway": [], "attrs": []}


def library_result(number, value, flags=0):
    """Build an answer with the library's own serializer and framing."""
    payload = LIBRARY_JSON.dumps(value)
    return Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_RESULT, flags, number, SERIALIZER_ID, payload).data


def call(kind, answer, args=(), kwargs=None):
    """Open a channel and make one call. Returns the result and all bytes that the channel sent."""
    client, server = socket.socketpair()
    with client, server:
        client.settimeout(20)
        server.sendall(library_result(1, METADATA) + answer)
        channel = kind("Group", client)
        result = channel.invoke("create", args, kwargs or {})
        client.shutdown(socket.SHUT_WR)
        with server.makefile("rb") as stream:
            return result, stream.read()


def test_the_serializer_id_is_the_librarys():
    assert LIBRARY_JSON.serializer_id == SERIALIZER_ID


@pytest.mark.parametrize(
    ("args", "kwargs"),
    [
        ((), {}),
        (("request-1", "Büro 東京", None, True, -1, 0.5), {"reason": 'a "quoted"\nline'}),
        (([{"name": "A", "parts": ("x", "y")}], datetime.date(2026, 12, 25), {7}), {}),
    ],
)
def test_requests_are_byte_for_byte_those_of_the_librarys_proxy(args, kwargs):
    answer = library_result(2, {"ok": ["Büro", None], "notes": []})

    plain, proxy = (call(kind, answer, args, kwargs) for kind in (PlainChannel, ProxyChannel))

    assert plain == proxy
    assert plain[0] == {"ok": ["Büro", None], "notes": []}
    assert plain[1].count(b"PYRO") == 2


def test_an_exception_from_the_library_is_recognised():
    answer = library_result(2, Pyro5.errors.PyroError("no such object"), Pyro5.protocol.FLAGS_EXCEPTION)

    with pytest.raises(CallRejected, match=r"^no such object$"):
        call(PlainChannel, answer)


def test_the_private_methods_keep_their_signatures():
    daemon = Pyro5.server.Daemon

    assert str(inspect.signature(Pyro5.client.Proxy._pyroRelease)) == "(self)"
    assert str(inspect.signature(daemon._handshake)) == "(self, conn, denied_reason=None)"
    assert str(inspect.signature(daemon._sendExceptionResponse)) == (
        "(self, connection, seq, serializer_id, exc_value, tbinfo, flags=0, annotations=None)"
    )


def test_the_library_reports_errors_through_the_method_that_we_override():
    """Otherwise clients would get the service's tracebacks."""
    assert "_sendExceptionResponse" in Pyro5.server.Daemon.handleRequest.__code__.co_names

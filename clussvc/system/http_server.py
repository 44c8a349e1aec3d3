"""The HTTP server of the metrics endpoint, the web console and the transaction coordinator.

h11 parses and writes the messages. This module adds what all three users need: one thread per connection, optional
TLS, and limits on the size, duration and number of requests that no single client can exhaust.
"""

from __future__ import annotations

import contextlib
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Final

import h11

from clussvc.system.connection_table import ConnectionSlot, ConnectionTable, shut_down

PLAIN_TEXT: Final = "text/plain; charset=utf-8"
ACCEPT_RETRY_S: Final = 0.1
"""Pause after a failed accept, for example when the process has no free descriptors or threads."""
RECEIVE_BYTES: Final = 65_536
LINGER_S: Final = 2.0
"""How long the rest of a refused request is read and discarded."""
_END_OF_HEAD: Final = re.compile(rb"\n\r?\n")


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """Limits of one server."""

    connections: int
    head_bytes: int = 65_536
    body_bytes: int = 65_536
    receive_s: float
    """Timeout for the whole head of a request, including the idle time before it, and for each part of its body."""
    send_s: float = 30.0
    keep_alive: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A complete request. Header names are in lower case."""

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes
    client: str
    """The IP address of the client."""
    connection: socket.socket
    """For reading the client's TLS certificate."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """A response."""

    status: int
    body: bytes
    stream: Generator[bytes] | None = None
    """A body of unknown length, in place of ``body``. The server closes it, and then the connection."""
    content_type: str = PLAIN_TEXT
    headers: Mapping[str, str] = field(default_factory=dict)
    close: bool = False
    """Close the connection afterwards, even if the server keeps connections alive."""


def text_response(status: int, message: str) -> Response:
    """Return a response whose body is one plain-text message."""
    return Response(status=status, body=f"{message}\n".encode(errors="replace"))


class HttpServer:
    """Serves a listening socket, which it owns, from :meth:`start` until :meth:`stop`.

    ``handle`` is called in the thread of the connection. ``refuse`` builds the response to a request that is malformed
    or too large. ``tls`` is called for each connection, so renewed certificates take effect at once.
    """

    def __init__(
        self,
        listener: socket.socket,
        handle: Callable[[Request], Response],
        limits: Limits,
        *,
        refuse: Callable[[int, str], Response] = text_response,
        tls: Callable[[], ssl.SSLContext] | None = None,
    ) -> None:
        self.port: int = listener.getsockname()[1]
        self._listener, self._handle, self._limits, self._refuse, self._tls = listener, handle, limits, refuse, tls
        self._table = ConnectionTable(limits.connections)
        self._lock = threading.Lock()
        self._open: set[socket.socket] = set()
        self._stopped = threading.Event()
        self._acceptor = threading.Thread(target=self._accept, name="http-accept", daemon=True)

    def start(self) -> None:
        """Start accepting connections."""
        self._acceptor.start()

    def stop(self) -> None:
        """Release the port and close all connections, including those with a request in progress."""
        self._stopped.set()
        shut_down(self._listener)
        if self._acceptor.is_alive():
            self._acceptor.join()
        self._listener.close()
        with self._lock:
            for connection in self._open:
                shut_down(connection)

    def _accept(self) -> None:
        while not self._stopped.is_set():
            try:
                self._admit(*self._listener.accept())
            except OSError, RuntimeError:
                self._stopped.wait(ACCEPT_RETRY_S)

    def _admit(self, connection: socket.socket, peer: tuple[str, int]) -> None:
        """Start a thread for the connection if the table has room. Connections are admitted in order of arrival."""
        with contextlib.ExitStack() as cleanup:
            cleanup.enter_context(connection)
            # TLS takes over the descriptor of the original socket object, so other threads need a duplicate to
            # disconnect the client.
            handle = cleanup.enter_context(connection.dup())
            slot = self._table.admit(peer[0], lambda: shut_down(handle))
            if slot is None:
                return
            cleanup.callback(self._release, slot, handle)
            with self._lock:
                self._open.add(handle)
            owned = cleanup.pop_all()
            try:
                threading.Thread(target=self._serve, args=(connection, slot, owned), name="http", daemon=True).start()
            except RuntimeError:
                owned.close()
                raise

    def _release(self, slot: ConnectionSlot, handle: socket.socket) -> None:
        self._table.release(slot)
        with self._lock:
            self._open.discard(handle)

    def _serve(self, connection: socket.socket, slot: ConnectionSlot, cleanup: contextlib.ExitStack) -> None:
        # If the client disconnects or times out, there is nobody to report the error to.
        with cleanup, contextlib.suppress(OSError, EOFError):
            connection.settimeout(self._limits.receive_s)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._tls is not None:
                # Loading the keys is expensive, so wait until the client sends something.
                if not connection.recv(1, socket.MSG_PEEK):
                    return
                connection = cleanup.enter_context(self._tls().wrap_socket(connection, server_side=True))
            unread: bytes | None = b""
            while unread is not None:
                unread = self._exchange(connection, slot, unread)

    def _exchange(self, connection: socket.socket, slot: ConnectionSlot, unread: bytes) -> bytes | None:
        """Answer one request. Return the bytes received after it, or None if the connection must be closed."""
        parser, method = h11.Connection(h11.SERVER, max_incomplete_event_size=self._limits.head_bytes), ""
        try:
            parser.receive_data(_with_host(_receive_head(connection, unread, self._limits)))
            head = parser.next_event()
            assert isinstance(head, h11.Request), "the whole head was received"
            method = head.method.decode()
            headers = {name.decode(): value.decode("latin-1") for name, value in reversed(head.headers)}
            body = _receive_body(connection, parser, int(headers.get("content-length", 0)), self._limits)
        except h11.RemoteProtocolError as error:
            too_large = error.error_status_hint in (413, 431)
            message = "The request is too large." if too_large else "The request is not valid HTTP."
            response = self._refuse(error.error_status_hint, message)
            connection.settimeout(self._limits.send_s)
            connection.sendall(_encode(parser, response, with_body=method != "HEAD", close=True))
            _linger(connection)
            return None
        target = head.target.decode()
        with self._table.busy(slot):
            response = self._handle(
                Request(
                    method=method,
                    target=target,
                    headers=headers,
                    body=body,
                    client=slot.client,
                    connection=connection,
                )
            )
            if response.stream is not None:
                connection.settimeout(self._limits.send_s)
                _send_stream(connection, parser, response, response.stream)
                return None
        close = response.close or not self._limits.keep_alive
        connection.settimeout(self._limits.send_s)
        connection.sendall(_encode(parser, response, with_body=method != "HEAD", close=close))
        return parser.trailing_data[0] if parser.our_state is h11.DONE else None


def _receive(connection: socket.socket, timeout_s: float) -> bytes:
    if timeout_s <= 0:
        raise TimeoutError
    connection.settimeout(timeout_s)
    if not (data := connection.recv(RECEIVE_BYTES)):
        raise EOFError
    return data


def _linger(connection: socket.socket) -> None:
    """Wait for the client to close. Closing with unread data resets the connection, which can discard the response."""
    connection.shutdown(socket.SHUT_WR)
    deadline_s = time.monotonic() + LINGER_S
    with contextlib.suppress(EOFError, TimeoutError):
        while True:
            _receive(connection, deadline_s - time.monotonic())


def _receive_head(connection: socket.socket, data: bytes, limits: Limits) -> bytes:
    """Receive until ``data`` contains the whole head of a request."""
    deadline_s = time.monotonic() + limits.receive_s
    while not _END_OF_HEAD.search(data, 0, limits.head_bytes):
        if len(data) >= limits.head_bytes:
            raise h11.RemoteProtocolError("head too large", HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
        data += _receive(connection, deadline_s - time.monotonic())
    return data


def _with_host(data: bytes) -> bytes:
    """Add an empty Host header if there is none. h11 requires one, but health checks of load balancers often omit
    it.
    """
    if b"\nhost:" in _END_OF_HEAD.split(data, maxsplit=1)[0].lower():
        return data
    return data.replace(b"\n", b"\nHost: \r\n", 1)


def _receive_body(connection: socket.socket, parser: h11.Connection, announced_bytes: int, limits: Limits) -> bytes:
    body = bytearray()
    while max(announced_bytes, len(body)) <= limits.body_bytes:
        event = parser.next_event()
        if isinstance(event, h11.EndOfMessage):
            return bytes(body)
        if isinstance(event, h11.Data):
            body += event.data
            continue
        if parser.they_are_waiting_for_100_continue:
            connection.sendall(parser.send(h11.InformationalResponse(status_code=100, headers=[])))
        parser.receive_data(_receive(connection, limits.receive_s))
    raise h11.RemoteProtocolError("body too large", HTTPStatus.REQUEST_ENTITY_TOO_LARGE)


def _encode(parser: h11.Connection, response: Response, *, with_body: bool, close: bool) -> bytes:
    headers = {"Content-Type": response.content_type, "Content-Length": str(len(response.body)), **response.headers}
    if close:
        headers["Connection"] = "close"
    status = HTTPStatus(response.status)
    head = parser.send(h11.Response(status_code=status.value, reason=status.phrase, headers=list(headers.items())))
    body = parser.send(h11.Data(data=response.body)) if with_body else b""
    return head + body + parser.send(h11.EndOfMessage())


def _send_stream(
    connection: socket.socket, parser: h11.Connection, response: Response, stream: Generator[bytes]
) -> None:
    with contextlib.closing(stream):
        headers = {"Content-Type": response.content_type, **response.headers, "Connection": "close"}
        status = HTTPStatus(response.status)
        head = h11.Response(status_code=status.value, reason=status.phrase, headers=list(headers.items()))
        connection.sendall(parser.send(head))
        for part in stream:
            connection.sendall(parser.send(h11.Data(data=part)))
        connection.sendall(parser.send(h11.EndOfMessage()))

"""Authenticated TCP connections between the nodes of one database.

Both sides contribute a random number, from which they derive a key with the database's password. Every frame carries a
MAC over its direction, its number and its content.

The frames travel in TLS, with the certificates that the cluster issues to the replicas. A node of 0.5.0 has none, so
each side announces TLS in its greeting. The key covers both greetings, so nobody else can remove the announcement.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import secrets
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.plugin.replication import ServerCertificate
from clussvc.plugin.types import ClusterError, Resource

FRAME_BYTES_MAX: Final = 4 << 20
CONNECTIONS_MAX: Final = 64
HANDSHAKE_TIMEOUT_S: Final = 2.0
IDLE_TIMEOUT_S: Final = 20.0
_GREETING: Final = b"clussvc mariadb 1\n"
_NONCE_BYTES: Final = 16
_OFFERS_TLS: Final = _GREETING + b"+TLS1"
"""The announcement takes the place of the first bytes of the random number."""
_MAC_BYTES: Final = 32


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """What one side needs to open a channel."""

    secret: str = field(repr=False)
    certificate: ServerCertificate | None
    requires_tls: bool

    @classmethod
    def of(cls, resource: Resource, secret: str) -> Credentials:
        """Return the present credentials of a replica."""
        certificate = resource.server_certificate()
        return cls(secret=secret, certificate=certificate, requires_tls=resource.peers_have_certificates)


class Channel:
    """One connection. Its methods raise OSError."""

    def __init__(self, connection: socket.socket, credentials: Credentials, *, is_client: bool) -> None:
        """Start TLS, and authenticate both sides."""
        self._connection = self._socket = connection
        self._is_client = is_client
        self._sent = self._received = 0
        try:
            self._greet(credentials)
            self._authenticate()
        except BaseException:
            self.close()
            raise

    def _greet(self, credentials: Credentials) -> None:
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        certificate = credentials.certificate
        start = _GREETING if certificate is None else _OFFERS_TLS
        own = start + secrets.token_bytes(len(_GREETING) + _NONCE_BYTES - len(start))
        self._socket.sendall(own)
        other = self._read(len(own))
        if not other.startswith(_GREETING):
            raise ConnectionError("another program answers on the port")
        self._key = hmac.digest(credentials.secret.encode(), own + other if self._is_client else other + own, "sha256")
        if certificate is not None and other.startswith(_OFFERS_TLS):
            context = certificate.client_context() if self._is_client else certificate.server_context()
            # TLS takes over the socket that it wraps, and ``interrupt`` needs one that no other thread uses.
            with self._connection.dup() as duplicate:
                self._socket = context.wrap_socket(duplicate, server_side=not self._is_client)
        elif credentials.requires_tls:
            raise ConnectionError("it does not offer TLS")

    def _authenticate(self) -> None:
        if self._is_client:
            self.send_bytes(b"")
        try:
            self.receive_bytes(limit=0)
        except ConnectionResetError:
            raise ConnectionError("it closed the connection; its Password may differ") from None
        if not self._is_client:
            self.send_bytes(b"")

    @classmethod
    def connect(cls, address: str, port: int, credentials: Credentials, timeout_s: float) -> Channel:
        """Connect to the replica resource on a node."""
        return cls(socket.create_connection((address, port), timeout_s), credentials, is_client=True)

    def set_timeout(self, timeout_s: float) -> None:
        """Set how long each read or write may take."""
        self._socket.settimeout(timeout_s)

    def send(self, content: dict[str, Any]) -> None:
        """Send a JSON object."""
        self.send_bytes(json.dumps(content).encode())

    def receive(self) -> dict[str, Any]:
        """Receive a JSON object."""
        return dict(json.loads(self.receive_bytes()))

    def send_bytes(self, content: bytes) -> None:
        """Send one frame."""
        mac = self._mac(content, self._sent, from_client=self._is_client)
        self._sent += 1
        self._socket.sendall(len(content).to_bytes(4) + mac + content)

    def receive_bytes(self, limit: int = FRAME_BYTES_MAX) -> bytes:
        """Receive one frame."""
        header = self._read(4 + _MAC_BYTES)
        length = int.from_bytes(header[:4])
        if length > limit:
            raise ConnectionError("a message is too long")
        content = self._read(length)
        if not hmac.compare_digest(header[4:], self._mac(content, self._received, from_client=not self._is_client)):
            raise ConnectionError("a message is not authentic")
        self._received += 1
        return content

    def interrupt(self) -> None:
        """Make the calls of another thread fail."""
        _interrupt(self._connection)

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()
        self._connection.close()

    def _mac(self, content: bytes, number: int, *, from_client: bool) -> bytes:
        return hmac.digest(self._key, bytes([from_client]) + number.to_bytes(8) + content, "sha256")

    def _read(self, length: int) -> bytes:
        content = bytearray()
        while len(content) < length:
            part = self._socket.recv(length - len(content))
            if not part:
                raise ConnectionResetError("the connection was closed")
            content += part
        return bytes(content)


class Listener:
    """Accepts channels, by default at all addresses of the node, and serves each in a thread."""

    def __init__(
        self, port: int, credentials: Callable[[], Credentials], serve: Callable[[Channel], None], address: str = ""
    ) -> None:
        self._credentials, self._serve = credentials, serve
        self._connections: set[socket.socket] = set()
        self._closed = threading.Event()
        dual = not address and socket.has_dualstack_ipv6()
        family = socket.AF_INET6 if dual else socket.AF_INET
        self._socket = socket.create_server((address, port), family=family, dualstack_ipv6=dual)
        threading.Thread(target=self._accept, name="mariadb listener", daemon=True).start()

    def close(self) -> None:
        """Stop listening, and close all channels."""
        self._closed.set()
        for connection in (self._socket, *self._connections.copy()):
            _interrupt(connection)
        self._socket.close()

    def _accept(self) -> None:
        while not self._closed.is_set():
            try:
                connection, _ = self._socket.accept()
            except OSError:
                self._closed.wait(0.1)  # For example, the process is out of file descriptors.
                continue
            if len(self._connections) >= CONNECTIONS_MAX:
                connection.close()
                continue
            self._connections.add(connection)
            threading.Thread(target=self._handle, args=(connection,), name="mariadb peer", daemon=True).start()

    def _handle(self, connection: socket.socket) -> None:
        try:
            with contextlib.suppress(OSError, ClusterError):
                connection.settimeout(HANDSHAKE_TIMEOUT_S)
                with contextlib.closing(Channel(connection, self._credentials(), is_client=False)) as channel:
                    channel.set_timeout(IDLE_TIMEOUT_S)
                    self._serve(channel)
        finally:
            self._connections.discard(connection)
            connection.close()


def _interrupt(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)

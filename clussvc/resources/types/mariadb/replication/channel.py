"""Authenticated TCP connections between the nodes of one database.

Both sides contribute a random number, from which they derive a key with the database's password. Every frame carries a
MAC over its direction, its number and its content. Like MariaDB's own replication by default, it is not encrypted.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import secrets
import socket
import threading
from collections.abc import Callable
from typing import Any, Final

from clussvc.plugin.types import ClusterError

FRAME_BYTES_MAX: Final = 4 << 20
CONNECTIONS_MAX: Final = 64
HANDSHAKE_TIMEOUT_S: Final = 2.0
IDLE_TIMEOUT_S: Final = 20.0
_GREETING: Final = b"clussvc mariadb 1\n"
_NONCE_BYTES: Final = 16
_MAC_BYTES: Final = 32


class Channel:
    """One connection. Its methods raise OSError."""

    def __init__(self, connection: socket.socket, secret: str, *, is_client: bool) -> None:
        """Authenticate both sides."""
        self._socket, self._is_client = connection, is_client
        self._sent = self._received = 0
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        own = _GREETING + secrets.token_bytes(_NONCE_BYTES)
        connection.sendall(own)
        other = self._read(len(own))
        if not other.startswith(_GREETING):
            raise ConnectionError("another program answers on the port")
        self._key = hmac.digest(secret.encode(), own + other if is_client else other + own, "sha256")
        if is_client:
            self.send_bytes(b"")
        try:
            self.receive_bytes(limit=0)
        except ConnectionResetError:
            raise ConnectionError("it closed the connection; its Password may differ") from None
        if not is_client:
            self.send_bytes(b"")

    @classmethod
    def connect(cls, address: str, port: int, secret: str, timeout_s: float) -> Channel:
        """Connect to the replica resource on a node."""
        connection = socket.create_connection((address, port), timeout_s)
        try:
            return cls(connection, secret, is_client=True)
        except OSError:
            connection.close()
            raise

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
        _interrupt(self._socket)

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()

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
        self, port: int, secret: Callable[[], str], serve: Callable[[Channel], None], address: str = ""
    ) -> None:
        self._secret, self._serve = secret, serve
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
                channel = Channel(connection, self._secret(), is_client=False)
                connection.settimeout(IDLE_TIMEOUT_S)
                self._serve(channel)
        finally:
            self._connections.discard(connection)
            connection.close()


def _interrupt(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)

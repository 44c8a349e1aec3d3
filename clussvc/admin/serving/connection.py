"""The messages of a connection: which of them are accepted, and how they are read and decoded."""

from __future__ import annotations

import json
import socket
from typing import Any

import Pyro5
import Pyro5.errors
import Pyro5.protocol
import Pyro5.serializers
import Pyro5.socketutil

from clussvc.admin.serving.admission import MEDIUM_BYTES_MAX, Admission
from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER, SERIALIZER_ID
from clussvc.api.support import json_steps

_HEADER_BYTES = 40
_GREETING_BYTES_MAX = 1024
_READ_AHEAD_BYTES = 4096
"""The size of the first read of a message, which then usually needs no other."""
_FORBIDDEN_FLAGS = (
    Pyro5.protocol.FLAGS_COMPRESSED
    | Pyro5.protocol.FLAGS_ONEWAY
    | Pyro5.protocol.FLAGS_BATCH
    | Pyro5.protocol.FLAGS_KEEPSERIALIZED
)


class Connection(Pyro5.socketutil.SocketConnection):  # type: ignore[misc]
    """A connection that checks each message header before Pyro5 reads the body."""

    def __init__(self, connected: socket.socket, admission: Admission) -> None:
        super().__init__(connected)
        self._admission = admission
        self._unread = b""

    def wait(self, limit_s: float) -> bool:
        """Wait at most that long for the next message, and return whether it has begun or the client has left."""
        usual_s = self.sock.gettimeout()
        self.sock.settimeout(limit_s)
        try:
            self._unread = self._unread or self.sock.recv(_READ_AHEAD_BYTES)
        except TimeoutError:
            return False
        finally:
            self.sock.settimeout(usual_s)
        return True

    def next_header(self) -> Any:
        """Wait for the next message header, and return it.

        Raises ProtocolError for a message that is not accepted.
        """
        self._unread = self._unread or self.sock.recv(_READ_AHEAD_BYTES)
        self._read_at_least(_HEADER_BYTES)
        header = Pyro5.protocol.ReceivingMessage(self._unread[:_HEADER_BYTES])
        if header.serializer_id != SERIALIZER_ID and header.type != Pyro5.protocol.MSG_PING:
            if (
                header.type == Pyro5.protocol.MSG_CONNECT
                and header.data_size + header.annotations_size <= _GREETING_BYTES_MAX
            ):
                self._name_serializer(header)
            raise Pyro5.errors.ProtocolError(f"serializer {header.serializer_id} is not accepted, only {SERIALIZER}")
        if header.flags & _FORBIDDEN_FLAGS:
            raise Pyro5.errors.ProtocolError(f"message flags {header.flags:#x} are not accepted")
        if header.data_size + header.annotations_size > MESSAGE_BYTES_MAX:
            raise Pyro5.errors.ProtocolError(f"a message of {header.data_size} bytes; {MESSAGE_BYTES_MAX} are allowed")
        return header

    def read_ahead(self, size: int) -> None:
        """Receive the body of the next message."""
        self._read_at_least(_HEADER_BYTES + size)

    def skip(self, size: int) -> None:
        """Discard the next message, whose body has that size."""
        self.recv(_HEADER_BYTES)
        for start in range(0, size, MEDIUM_BYTES_MAX):
            self.recv(min(MEDIUM_BYTES_MAX, size - start))

    def send(self, data: bytes) -> None:
        """Send an answer. The request's turn ends first, so that no other waits for a slow client."""
        self._admission.end_turn()
        super().send(data)

    def _name_serializer(self, greeting: Any) -> None:
        """Refuse a proxy that does not use JSON, and name the setting to change. Its handshake is never decoded."""
        self.recv(_HEADER_BYTES + greeting.data_size + greeting.annotations_size)
        text = json.dumps(f'only JSON is accepted; set Pyro5.config.SERIALIZER = "{SERIALIZER}"').encode()
        self.send(
            Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_CONNECTFAIL, 0, greeting.seq, SERIALIZER_ID, text).data
        )

    def recv(self, size: int) -> bytes:
        """Read for Pyro5: first what has already been received, then from the socket."""
        self._read_at_least(size)
        taken, self._unread = self._unread[:size], self._unread[size:]
        return taken

    def _read_at_least(self, size: int) -> None:
        if len(self._unread) < size:
            self._unread += super().recv(size - len(self._unread))


class _PlainJson(Pyro5.serializers.JsonSerializer):  # type: ignore[misc]
    """Decodes calls as plain data. Pyro5 would build an object, even a proxy, from a mapping with a ``__class__``."""

    def loadsCall(self, data: bytes) -> tuple[Any, Any, Any, Any]:
        call = json_steps.decode(bytes(data))
        return call["object"], call["method"], call["params"], call["kwargs"]

    def loads(self, data: bytes) -> Any:
        return json.loads(bytes(data))

    def dumps(self, data: object) -> bytes:
        """Encode an answer, unless its handler has done that."""
        return bytes(data if isinstance(data, bytearray) else super().dumps(data))


def configure_pyro() -> None:
    """Let Pyro5 use only plain JSON. Its settings are process-wide; this process uses no others."""
    Pyro5.config.SERIALIZER = SERIALIZER
    Pyro5.config.MAX_MESSAGE_SIZE = MESSAGE_BYTES_MAX
    Pyro5.serializers.serializers_by_id[SERIALIZER_ID] = _PlainJson()
    Pyro5.config.ITER_STREAMING = False
    Pyro5.config.DETAILED_TRACEBACK = False

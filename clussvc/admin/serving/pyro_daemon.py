"""Passes the requests of one connection to its handlers, each in its turn."""

from __future__ import annotations

import json
import logging
import socket
from typing import Any

import Pyro5.errors
import Pyro5.protocol
import Pyro5.server

from clussvc.admin import chunking
from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.base import Handler
from clussvc.admin.roles import Caller
from clussvc.admin.serving.admission import SMALL_BYTES_MAX
from clussvc.admin.serving.connection import Connection
from clussvc.admin.serving.listener import ConnectionSlot
from clussvc.admin.views import dto
from clussvc.admin.wire import SERIALIZER_ID
from clussvc.api.requests import DECLARED
from clussvc.model.errors import ClusterError

log = logging.getLogger(__name__)


class DaemonInterface:
    """The daemon's own Pyro5 object, reduced to the one method that proxies need."""

    def __init__(self, daemon: Any) -> None:
        self._daemon = daemon

    def get_metadata(self, objectId: str) -> Any:
        """Return the methods of an object. Proxies request them when they connect.

        ``effects`` tells a client that lacks the declarations of a package which calls it may repeat.
        """
        if objectId not in self._daemon.objectsById:
            self._daemon.register_package(objectId)
        declared = DECLARED.get(objectId, {}).values()
        effects = {declaration.method: declaration.effect for declaration in declared}
        return {**Pyro5.server.DaemonObject(self._daemon).get_metadata(objectId), "effects": effects}


Pyro5.server.expose(DaemonInterface)


class ConnectionDaemon(Pyro5.server.Daemon):  # type: ignore[misc]
    """A Pyro5 daemon for one accepted connection."""

    def __init__(
        self, access: ClusterAccess, caller: Caller, connected: socket.socket, transfers: chunking.Transfers
    ) -> None:
        self._access, self._caller, self._transfers = access, caller, transfers
        super().__init__(connected_socket=connected, interface=DaemonInterface)

    def add(self, name: str, handler: Handler) -> None:
        """Serve an object."""
        handler.transfers = self._transfers
        self.register(handler, name)

    def close(self) -> None:
        """Free what the connection holds. The daemon itself is in reference cycles, and is freed only later."""
        self._transfers.close()
        super().close()

    def register_package(self, name: str) -> None:
        """Serve the object of a package, whose code is loaded only now. Raises ClusterError."""
        classes = self._access.handlers()
        try:
            self.add(name, classes[name](self._access, self._caller, classes))
        except KeyError:
            message = "the request was not understood: unknown object. Install its plug-in on that node."
            raise ClusterError("plugin-missing", message) from None
        except ClusterError as error:
            if self._caller.role is None:
                raise ClusterError(error.code, "unknown object") from None
            raise

    def answer(self, connection: Connection, slot: ConnectionSlot) -> None:
        """Read one message and answer it."""
        if self._transfers.size_bytes and not connection.wait(chunking.PAUSE_S_MAX):
            self._transfers.expire()
        header = connection.next_header()
        size = header.data_size + header.annotations_size
        is_greeting = header.type == Pyro5.protocol.MSG_CONNECT
        if size > SMALL_BYTES_MAX and is_greeting:
            raise Pyro5.errors.ProtocolError(f"a handshake of {size} bytes; {SMALL_BYTES_MAX} are allowed")
        if is_greeting:
            # Proxies that opened the connection themselves start with a handshake; our client does not.
            if not self._handshake(connection):
                raise Pyro5.errors.ConnectionClosedError("refused")
        else:
            try:
                self._admit(connection, slot, header.seq, size)
            finally:
                self._transfers.admission.end_turn()
                self._transfers.expire()

    def _admit(self, connection: Connection, slot: ConnectionSlot, seq: int, size: int) -> None:
        """Receive a request and handle it in its turn, or refuse it."""
        admission = self._transfers.admission
        with slot.busy():
            try:
                if size > SMALL_BYTES_MAX and self._caller.role is None:
                    raise ClusterError("access-denied", f"{self._caller.who} may not administer this cluster.")
                admission.reserve(self._transfers.size_bytes + size)
                connection.read_ahead(size)
                admission.take_turn(size)
            except ClusterError as error:
                connection.skip(size)
                _send_refusal(connection, seq, error)
                return
            self.handleRequest(connection)

    def validateHandshake(self, conn: object, data: object) -> str:
        """Refuse an unauthorized caller. The message is sent to the client."""
        if self._caller.role is None:
            raise PermissionError(f"{self._caller.who} may not administer this cluster")
        return "clussvc"

    def _sendExceptionResponse(
        self,
        connection: Connection,
        seq: int,
        serializer_id: int,
        exc_value: BaseException,
        tbinfo: object,
        flags: int = 0,
        annotations: object = None,
    ) -> None:
        """Report an invalid request without revealing file names, source lines or variables."""
        log.info("admin.request-refused: %s: %.1000s", self._caller.who, exc_value)
        if isinstance(exc_value, ClusterError) and exc_value.code == "too-large":
            _send_refusal(connection, seq, exc_value)
            return
        message = "the request was not understood: unknown object, method or arguments"
        plain = Pyro5.errors.PyroError(exc_value.message if isinstance(exc_value, ClusterError) else message)
        super()._sendExceptionResponse(connection, seq, SERIALIZER_ID, plain, [], flags, annotations)


def _send_refusal(connection: Connection, seq: int, error: ClusterError) -> None:
    """Answer a request that no handler has seen."""
    text = json.dumps({"report": dto.error_of(error)}).encode()
    connection.send(Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_RESULT, 0, seq, SERIALIZER_ID, text).data)

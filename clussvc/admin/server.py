"""The administration API server: a Unix socket for local clients, and mutual TLS for remote ones.

Pyro5 implements the protocol, but accepting connections, TLS and identity are handled here. Pyro5's own servers run the
TLS handshake in the accept loop (so one idle client blocks all others), have process-wide TLS settings (so a plain Unix
socket and a TLS port cannot coexist), and cache their TLS contexts indefinitely. In this server:

* each listener's accept loop only accepts; everything else runs in the connection's own thread with a timeout, and the
  number of connections is limited;
* the socket is wrapped in TLS before Pyro5 sees it, with a context that trusts only the cluster's authority;
* every connection has its own Pyro5 daemon and handlers, which know the caller; nothing is shared or looked up;
* each message header is checked before the body is read: only JSON is decoded, and compressed, oversized and one-way
  messages are rejected (the last would start threads without limit);
* large requests take turns (:mod:`clussvc.admin.admission`), and are decoded in steps that let the core run.

Clients may be ours, or any Pyro5 proxy with the JSON serializer.

Remote clients authenticate with a client certificate (mTLS), and local ones by their peer credentials. The timeouts and
limits protect against denial of service. For the REST API, see :mod:`cluster_cli.http_api`.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import json
import logging
import os
import socket
import ssl
import struct
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from types import TracebackType
from typing import Any

import Pyro5
import Pyro5.errors
import Pyro5.protocol
import Pyro5.serializers
import Pyro5.server
import Pyro5.socketutil

from clussvc.admin import chunking
from clussvc.admin.access import ClusterAccess
from clussvc.admin.admission import MEDIUM_BYTES_MAX, SMALL_BYTES_MAX, Admission, Lanes
from clussvc.admin.handlers.base import Handler, is_locked_out
from clussvc.admin.handlers.registry import make_handlers
from clussvc.admin.own_certificate import expiry_ms_of, key_of
from clussvc.admin.roles import Caller, caller_by_certificate, caller_by_uid, operators_gid
from clussvc.admin.views import dto
from clussvc.admin.wire import DEFAULT_SOCKET, MESSAGE_BYTES_MAX, SERIALIZER, SERIALIZER_ID
from clussvc.api.requests import DECLARED
from clussvc.api.support import json_steps
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.resources.cluster_address import ClusterHosts, cluster_hosts
from clussvc.system.connection_table import ConnectionTable, shut_down
from clussvc.system.net import rtnetlink
from clussvc.system.net.freebind import listen_early
from clussvc.system.tls import load_keys, named_context, server_context

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 64
"""Connection limit of each listener, counted separately for authenticated and unauthenticated connections.

A further connection evicts an idle one; see :mod:`clussvc.system.connection_table`.
"""
HANDSHAKE_S = 5.0
"""Timeout for the TLS handshake, and again for the first message."""
IDLE_S = 600.0
"""A connection that is idle for this long is closed."""
REFUSALS_MAX = 4
"""How many messages of an unauthorized caller are answered, each with a refusal, before it is disconnected."""
STOP_S = 1.0
"""How long :meth:`AdminServer.stop` waits for calls in progress."""
UPKEEP_S = 1.0
"""How often a deleted socket file is looked for, and a failed listener at the cluster address is retried."""
BACKLOG = 256
UNIX_PATH_BYTES_MAX = 107
"""The kernel's limit on the path of a Unix socket."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsSettings:
    """The address and identity for remote administration. The PEM files are reread for every new connection."""

    host: str
    port: int
    """0: any free port; see :attr:`AdminServer.tcp_port`."""
    certificate: Path
    key: Path
    authority: Path
    load_named: Callable[[ssl.SSLContext, tuple[str, ...]], None] | None = None
    """Replaces the certificate of a context by one that is also valid for these host names and addresses."""


@dataclass(slots=True)
class ListenerCounters:
    """Statistics of one listener."""

    accepted: int = 0
    turned_away: int = 0
    failed_handshakes: int = 0
    bad_messages: int = 0


class AdminServer:
    """The listeners of one node. Use :meth:`start` and :meth:`stop`, or ``with``."""

    def __init__(self, access: ClusterAccess, unix_path: Path | str, tls: TlsSettings | None = None) -> None:
        self._access = access
        self._unix_path = Path(unix_path)
        self._tls = tls
        self._listeners: list[_Listener] = []
        self._lanes = Lanes()
        self._hosts = ClusterHosts()
        self._floating: dict[str, _Listener] = {}
        """The listener at each cluster address. It is open on every node, so that a failover need not wait for it."""
        self._stopping = False
        self._wake = threading.Event()
        self._upkeep: threading.Thread | None = None

    def start(self) -> None:
        """Start listening and serving in background threads.

        Raises ClusterError(``admin-listen``) with the address and a remedy.
        """
        # These Pyro5 settings are process-wide; this process uses no others.
        Pyro5.config.SERIALIZER = SERIALIZER
        Pyro5.config.MAX_MESSAGE_SIZE = MESSAGE_BYTES_MAX
        Pyro5.serializers.serializers_by_id[SERIALIZER_ID] = _PlainJson()
        Pyro5.config.ITER_STREAMING = False
        Pyro5.config.DETAILED_TRACEBACK = False
        try:
            self._listeners.append(_Listener("unix", _listen_unix(self._unix_path), self._serve_unix))
            if self._tls is not None:
                # Create a context now, so that unreadable or wrong certificates are detected at start-up.
                _server_context(self._tls)
                self._listeners.append(_Listener("tcp", _listen_tcp(self._tls), self._serve_tcp))
        except BaseException:
            self.stop()
            raise
        for listener in self._listeners:
            listener.start()
        self._stopping = False
        self._upkeep = threading.Thread(target=self._keep_listening, name="admin-upkeep", daemon=True)
        self._upkeep.start()

    def update_config(self, config: Config) -> None:
        """Serve at the cluster's addresses and under its names. Does not block."""
        hosts = cluster_hosts(config)
        if hosts != self._hosts:
            self._hosts = hosts
            self._wake.set()

    def _keep_listening(self) -> None:
        reported: list[str] = []
        while not self._stopping:
            problems = []
            for step in (self._restore_socket_file, self._follow_cluster_addresses):
                try:
                    step()
                except (ClusterError, OSError) as problem:
                    problems.append(str(problem))
            if problems and problems != reported:
                log.warning("admin.listen-failed: %s", "; ".join(problems))
            reported = problems
            self._wake.wait(UPKEEP_S)
            self._wake.clear()

    def _restore_socket_file(self) -> None:
        if not self._unix_path.is_socket():
            self._listeners[0].replace_socket(_listen_unix(self._unix_path))
            log.warning("admin.socket-restored: %s had been deleted", self._unix_path)

    def _follow_cluster_addresses(self) -> None:
        if self._tls is None:
            return
        wanted = self._hosts.addresses
        for address in self._floating.keys() - wanted:
            # A changed address stays online until its resource restarts.
            if all(str(own.address) != address for own in rtnetlink.own_addresses()):
                self._floating.pop(address).stop()
        for address in wanted:
            if address not in self._floating:
                listening = _listen_tcp(replace(self._tls, host=address, port=self.tcp_port or 0))
                listener = _Listener("tcp", listening, self._serve_tcp)
                listener.counters = self._listeners[-1].counters
                listener.start()
                self._floating[address] = listener

    def stop(self) -> None:
        """Stop accepting, close every connection, and remove the socket file."""
        self._stopping = True
        self._wake.set()
        if self._upkeep is not None:
            self._upkeep.join()
        for listener in (*self._listeners, *self._floating.values()):
            listener.stop()
        self._floating.clear()
        if any(listener.name == "unix" for listener in self._listeners):
            self._unix_path.unlink(missing_ok=True)
        self._listeners.clear()

    @property
    def tcp_port(self) -> int | None:
        """The port that was bound; None without remote administration."""
        return next((int(one.socket.getsockname()[1]) for one in self._listeners if one.name == "tcp"), None)

    def statistics(self) -> dict[str, int]:
        """Return the counters of both listeners."""
        return {
            f"admin_{one.name}_{key}": getattr(one.counters, key)
            for one in self._listeners
            for key in ("accepted", "turned_away", "failed_handshakes", "bad_messages")
        }

    def __enter__(self) -> AdminServer:
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None, tb: TracebackType | None) -> None:
        self.stop()

    def _serve_unix(self, plain: socket.socket, slot: _ConnectionSlot) -> None:
        credentials = plain.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        _, uid, gid = struct.unpack("3i", credentials)
        self._serve(plain, caller_by_uid(uid, gid), slot)

    def _serve_tcp(self, plain: socket.socket, slot: _ConnectionSlot) -> None:
        assert self._tls is not None
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        try:
            if not plain.recv(1, socket.MSG_PEEK):  # Do not load the keys for a connection that sends nothing.
                raise ConnectionError("closed before the handshake")
            config = self._access.config()
            names = (config.node_name(self._access.node_id()), socket.gethostname(), *self._hosts.names)
            context = _named_context(self._tls, names, (self._tls.host, *self._hosts.addresses, plain.getsockname()[0]))
            wrapped = context.wrap_socket(plain, server_side=True)
        except (OSError, ValueError) as problem:
            slot.counters.failed_handshakes += 1
            log.info("admin.handshake-failed: %s", problem)
            return
        with contextlib.closing(wrapped):
            caller = caller_by_certificate(wrapped.getpeercert(), self._access.config().cluster)
            shown = ssl.DER_cert_to_PEM_cert(wrapped.getpeercert(binary_form=True) or b"")
            caller = replace(
                caller, certificate=shown, key=key_of(shown), ends_ms=expiry_ms_of(shown), address=slot.address
            )
            if is_locked_out(self._access.config(), caller):
                caller = replace(caller, role=None)
            self._serve(wrapped, caller, slot)

    def _serve(self, connected: socket.socket, caller: Caller, slot: _ConnectionSlot) -> None:
        """Answer requests until the client disconnects, sends an invalid message, or is idle for too long."""
        if caller.role is not None and not slot.identify(caller.who):
            return
        admission = Admission(self._lanes, caller.role)
        daemon = _ConnectionDaemon(self._access, caller, connected, chunking.Transfers(admission))
        try:
            for name, handler in make_handlers(self._access, caller).items():
                daemon.add(name, handler)
            connection = _Connection(connected, admission)
            # An unauthorized caller gets a few refusals, and then has to free its slot.
            for _ in itertools.count() if caller.role is not None else range(REFUSALS_MAX):
                daemon.answer(connection, slot)
                if caller.role is not None and connected.gettimeout() != IDLE_S:
                    connected.settimeout(IDLE_S)
        except Pyro5.errors.ConnectionClosedError:
            return
        except (Pyro5.errors.ProtocolError, UnicodeDecodeError) as problem:
            # Pyro5 raises UnicodeDecodeError for an annotation whose name is not ASCII.
            slot.counters.bad_messages += 1
            log.warning("admin.bad-message: %s: %s", caller.who, problem)
        except (OSError, Pyro5.errors.PyroError) as problem:
            log.info("admin.connection-lost: %s: %s", caller.who, problem)
        finally:
            daemon.close()


class _ConnectionSlot:
    """A connection's place in the tables that limit connections.

    It starts in the table of unauthenticated connections, counted by address, and then moves to that of authenticated
    ones, counted by user.
    """

    def __init__(
        self,
        connection: socket.socket,
        address: str,
        unknown: ConnectionTable,
        known: ConnectionTable,
        counters: ListenerCounters,
    ) -> None:
        self.address, self.counters = address, counters
        self._handle = connection.dup()  # TLS takes the descriptor away from the original object.
        self._table, self._known = unknown, known
        self._slot = unknown.admit(address, self._displace)

    def identify(self, who: str) -> bool:
        """Move to the table of authenticated callers. Returns False if it is full."""
        self._release()
        self._table, self._slot = self._known, self._known.admit(who, self._displace)
        self.counters.turned_away += self._slot is None
        return self._slot is not None

    def busy(self) -> contextlib.AbstractContextManager[None]:
        """Mark the connection as busy during a request. Unauthenticated ones never are, so they can always be
        evicted.
        """
        return self._table.busy(self._slot) if self._slot and self._table is self._known else contextlib.nullcontext()

    def disconnect(self) -> None:
        """Shut the connection down from another thread."""
        shut_down(self._handle)

    def close(self) -> None:
        """Free the slot."""
        self._release()
        self._handle.close()

    def _displace(self) -> None:
        self.counters.turned_away += 1
        self.disconnect()

    def _release(self) -> None:
        if self._slot is not None:
            self._table.release(self._slot)


class _Listener:
    """An accept loop and the connections that came in through it."""

    def __init__(
        self, name: str, listening: socket.socket, serve: Callable[[socket.socket, _ConnectionSlot], None]
    ) -> None:
        self.name = name
        self.socket = listening
        self.counters = ListenerCounters()
        self._serve = serve
        self._thread = threading.Thread(target=self._accept, name=f"admin-{name}", daemon=True)
        self._lock = threading.Lock()
        self._open: dict[_ConnectionSlot, threading.Thread] = {}
        self._unknown, self._known = ConnectionTable(CONNECTIONS_MAX), ConnectionTable(CONNECTIONS_MAX)
        self._stopping = False

    def start(self) -> None:
        self._thread.start()

    def replace_socket(self, listening: socket.socket) -> None:
        """Accept from another socket. Open connections stay."""
        former = self.socket
        self.socket = listening
        shut_down(former)
        former.close()

    def stop(self) -> None:
        with self._lock:
            self._stopping = True
            connections = list(self._open.items())
        # Shutting a listening socket down wakes its accept().
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()
        if self._thread.ident is not None:
            self._thread.join(timeout=5)
        for slot, _ in connections:
            slot.disconnect()
        # A thread that is busy with a call exits when the call ends. Do not wait long: it is a daemon thread and holds
        # nothing.
        until = time.monotonic() + STOP_S
        for _, thread in connections:
            thread.join(timeout=max(0.0, until - time.monotonic()))

    def _accept(self) -> None:
        while True:
            listening = self.socket
            try:
                connection, peer = listening.accept()
                slot = _ConnectionSlot(connection, peer[0] if peer else "", self._unknown, self._known, self.counters)
            except OSError as problem:
                if self._stopping or self.socket.fileno() < 0:
                    return
                if listening is not self.socket:
                    continue
                # Out of descriptors, or the client has already left: neither may stop the service.
                log.warning("admin.accept-failed: %s", problem)
                threading.Event().wait(0.1)
                continue
            with self._lock:
                if self._stopping:
                    slot.close()
                    connection.close()
                    continue
                self.counters.accepted += 1
                thread = threading.Thread(
                    target=self._run, args=(connection, slot), name=f"admin-{self.name}", daemon=True
                )
                self._open[slot] = thread
            thread.start()

    def _run(self, connection: socket.socket, slot: _ConnectionSlot) -> None:
        try:
            connection.settimeout(HANDSHAKE_S)
            self._serve(connection, slot)
        except Exception:
            # Log a bug with its traceback instead of letting the thread die silently.
            log.exception("admin.connection-defect")
        finally:
            with self._lock:
                self._open.pop(slot, None)
            slot.close()
            connection.close()


class _Connection(Pyro5.socketutil.SocketConnection):  # type: ignore[misc]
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


class _ConnectionDaemon(Pyro5.server.Daemon):  # type: ignore[misc]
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

    def answer(self, connection: _Connection, slot: _ConnectionSlot) -> None:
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

    def _admit(self, connection: _Connection, slot: _ConnectionSlot, seq: int, size: int) -> None:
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
        connection: _Connection,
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


def _send_refusal(connection: _Connection, seq: int, error: ClusterError) -> None:
    """Answer a request that no handler has seen."""
    text = json.dumps({"report": dto.error_of(error)}).encode()
    connection.send(Pyro5.protocol.SendingMessage(Pyro5.protocol.MSG_RESULT, 0, seq, SERIALIZER_ID, text).data)


def _server_context(tls: TlsSettings) -> ssl.SSLContext:
    """Return a mutual TLS 1.3 context that trusts only the cluster's certificate authority."""
    context = server_context(require_client=True)
    try:
        load_keys(context, tls.authority, tls.certificate, tls.key, for_people=True)
    except (OSError, ssl.SSLError) as problem:
        raise ClusterError(
            "admin-certificate",
            f"the certificates for remote administration cannot be used ({tls.certificate}, {tls.key},"
            f" {tls.authority}): {problem}; join the node again or restore these files",
        ) from problem
    return context


def _named_context(tls: TlsSettings, names: tuple[str, ...], addresses: tuple[str, ...]) -> ssl.SSLContext:
    """Return a context whose certificate passes the host name check of an ordinary TLS client, such as plain Pyro5."""
    load_named = tls.load_named
    if load_named is None:
        return _server_context(tls)

    def context_for(hosts: tuple[str, ...]) -> ssl.SSLContext:
        context = _server_context(tls)
        try:
            load_named(context, hosts)
        except (OSError, ClusterError) as problem:
            # Our own client checks the node identity instead of the host name, and must still be able to connect.
            log.warning("admin.certificate-without-names: %s", problem)
        return context

    return named_context(context_for, names, addresses)


def _listen_tcp(tls: TlsSettings) -> socket.socket:
    try:
        return listen_early(tls.host, tls.port, BACKLOG)
    except OSError as problem:
        raise ClusterError(
            "admin-listen",
            f"remote administration cannot listen on {tls.host}:{tls.port}: {problem}; choose another admin_port",
        ) from problem


def _listen_unix(path: Path) -> socket.socket:
    """Bind the socket file, owned by the operators' group if it exists. A stale socket file is replaced."""
    if len(os.fsencode(path)) > UNIX_PATH_BYTES_MAX:
        raise ClusterError(
            "admin-listen", f"{path} is too long for a Unix socket ({UNIX_PATH_BYTES_MAX} bytes at most)"
        )
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        make_reachable(path.parent)
        _remove_leftover(path)
        os.fchmod(listening.fileno(), 0o600)  # The file gets this mode. A umask would affect all threads.
        listening.bind(str(path))
        _share_with_operators(path)
        listening.listen(BACKLOG)
    except OSError as problem:
        listening.close()
        raise ClusterError(
            "admin-listen", f"the administration socket {path} cannot be created: {problem}; check its directory"
        ) from problem
    except BaseException:
        listening.close()
        raise
    return listening


def make_reachable(directory: Path) -> None:
    """Let operators enter the directory, whatever the umask is. An existing one of the user's choice is unchanged."""
    for path in (*reversed(directory.parents), directory):
        if not path.is_dir() or path == Path(DEFAULT_SOCKET).parent:
            path.mkdir(mode=0o755, exist_ok=True)
            with contextlib.suppress(PermissionError):  # It belongs to root, and the service runs as another user.
                path.chmod(0o755)


def _share_with_operators(path: Path) -> None:
    group = operators_gid()
    if group is None or os.geteuid() != 0:
        return
    try:
        os.chown(path, -1, group)
    except OSError as problem:
        # In a user namespace that does not map the group, as in an ordinary user's demo, the socket stays private.
        if problem.errno != errno.EINVAL:
            raise
    else:
        path.chmod(0o660)


def _remove_leftover(path: Path) -> None:
    if not path.is_socket():
        return  # Either there is no file, or it is not ours to remove and bind() will report it.
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(HANDSHAKE_S)
        try:
            probe.connect(str(path))
        except ConnectionRefusedError:
            path.unlink()
            return
    raise ClusterError("admin-listen", f"another service already answers at {path}; stop it first")

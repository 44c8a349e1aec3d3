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
* large requests take turns (:mod:`clussvc.admin.serving.admission`), and are decoded in steps that let the core run.

The parts are in :mod:`clussvc.admin.serving`. Clients may be ours, or any Pyro5 proxy with the JSON serializer.

Remote clients authenticate with a client certificate (mTLS), and local ones by their peer credentials. The timeouts and
limits protect against denial of service. For the REST API, see :mod:`cluster_cli.http_api`.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import socket
import ssl
import struct
import threading
from dataclasses import replace
from pathlib import Path
from types import TracebackType

import Pyro5.errors

from clussvc.admin import chunking
from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.registry import make_handlers
from clussvc.admin.handlers.support.authorization import is_locked_out
from clussvc.admin.own_certificate import expiry_ms_of, key_of
from clussvc.admin.roles import Caller, caller_by_certificate, caller_by_uid
from clussvc.admin.serving.admission import Admission, Lanes
from clussvc.admin.serving.connection import Connection, configure_pyro
from clussvc.admin.serving.listener import ConnectionSlot, Listener
from clussvc.admin.serving.pyro_daemon import ConnectionDaemon
from clussvc.admin.serving.tls_port import TlsSettings, context_with_names, listen_tcp, mutual_context
from clussvc.admin.serving.unix_socket import listen_unix
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.resources.cluster_address import ClusterHosts, cluster_hosts
from clussvc.system.net import rtnetlink

log = logging.getLogger(__name__)

IDLE_S = 600.0
"""A connection that is idle for this long is closed."""
REFUSALS_MAX = 4
"""How many messages of an unauthorized caller are answered, each with a refusal, before it is disconnected."""
UPKEEP_S = 1.0
"""How often a deleted socket file is looked for, and a failed listener at the cluster address is retried."""


class AdminServer:
    """The listeners of one node. Use :meth:`start` and :meth:`stop`, or ``with``."""

    def __init__(self, access: ClusterAccess, unix_path: Path | str, tls: TlsSettings | None = None) -> None:
        self._access = access
        self._unix_path = Path(unix_path)
        self._tls = tls
        self._listeners: list[Listener] = []
        self._lanes = Lanes()
        self._hosts = ClusterHosts()
        self._floating: dict[str, Listener] = {}
        """The listener at each cluster address. It is open on every node, so that a failover need not wait for it."""
        self._stopping = False
        self._wake = threading.Event()
        self._upkeep: threading.Thread | None = None

    def start(self) -> None:
        """Start listening and serving in background threads.

        Raises ClusterError(``admin-listen``) with the address and a remedy.
        """
        configure_pyro()
        try:
            self._listeners.append(Listener("unix", listen_unix(self._unix_path), self._serve_unix))
            if self._tls is not None:
                # Create a context now, so that unreadable or wrong certificates are detected at start-up.
                mutual_context(self._tls)
                self._listeners.append(Listener("tcp", listen_tcp(self._tls), self._serve_tcp))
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
                    problems.append(error_text(problem))
            if problems and problems != reported:
                log.warning("admin.listen-failed: %s", "; ".join(problems))
            reported = problems
            self._wake.wait(UPKEEP_S)
            self._wake.clear()

    def _restore_socket_file(self) -> None:
        if not self._unix_path.is_socket():
            self._listeners[0].replace_socket(listen_unix(self._unix_path))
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
                listening = listen_tcp(replace(self._tls, host=address, port=self.tcp_port or 0))
                listener = Listener("tcp", listening, self._serve_tcp)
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

    def _serve_unix(self, plain: socket.socket, slot: ConnectionSlot) -> None:
        credentials = plain.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        _, uid, gid = struct.unpack("3i", credentials)
        self._serve(plain, caller_by_uid(uid, gid), slot)

    def _serve_tcp(self, plain: socket.socket, slot: ConnectionSlot) -> None:
        assert self._tls is not None
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        try:
            if not plain.recv(1, socket.MSG_PEEK):  # Do not load the keys for a connection that sends nothing.
                raise ConnectionError("closed before the handshake")
            config = self._access.config()
            names = (config.node_name(self._access.node_id()), socket.gethostname(), *self._hosts.names)
            context = context_with_names(
                self._tls, names, (self._tls.host, *self._hosts.addresses, plain.getsockname()[0])
            )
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

    def _serve(self, connected: socket.socket, caller: Caller, slot: ConnectionSlot) -> None:
        """Answer requests until the client disconnects, sends an invalid message, or is idle for too long."""
        if caller.role is not None and not slot.identify(caller.who):
            return
        admission = Admission(self._lanes, caller.role)
        daemon = ConnectionDaemon(self._access, caller, connected, chunking.Transfers(admission))
        try:
            for name, handler in make_handlers(self._access, caller).items():
                daemon.add(name, handler)
            connection = Connection(connected, admission)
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

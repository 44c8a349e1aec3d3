"""Accepts connections, limits their number, and gives each its own thread."""

from __future__ import annotations

import contextlib
import logging
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from clussvc.system.connection_table import ConnectionTable, shut_down

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 64
"""Connection limit of each listener, counted separately for authenticated and unauthenticated connections.

A further connection evicts an idle one; see :mod:`clussvc.system.connection_table`.
"""
HANDSHAKE_S = 5.0
"""Timeout for the TLS handshake, and again for the first message."""
FAILURE_LOG_INTERVAL_S = 60.0
STOP_S = 1.0
"""How long :meth:`Listener.stop` waits for calls in progress."""
BACKLOG = 256


@dataclass(slots=True)
class ListenerCounters:
    """Statistics of one listener."""

    accepted: int = 0
    turned_away: int = 0
    failed_handshakes: int = 0
    bad_messages: int = 0


class ConnectionSlot:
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


class Listener:
    """An accept loop and the connections that came in through it."""

    def __init__(
        self, name: str, listening: socket.socket, serve: Callable[[socket.socket, ConnectionSlot], None]
    ) -> None:
        self.name = name
        self.socket = listening
        self.counters = ListenerCounters()
        self._serve = serve
        self._thread = threading.Thread(target=self._accept, name=f"admin-{name}", daemon=True)
        self._lock = threading.Lock()
        self._open: dict[ConnectionSlot, threading.Thread] = {}
        self._unknown, self._known = ConnectionTable(CONNECTIONS_MAX), ConnectionTable(CONNECTIONS_MAX)
        self._stopping = False

    def start(self) -> None:
        """Accept connections in a background thread."""
        self._thread.start()

    def replace_socket(self, listening: socket.socket) -> None:
        """Accept from another socket. Open connections stay."""
        former = self.socket
        self.socket = listening
        shut_down(former)
        former.close()

    def stop(self) -> None:
        """Stop accepting, and disconnect every client."""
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
        log_from_s = 0.0
        while True:
            listening = self.socket
            try:
                connection, peer = listening.accept()
                slot = ConnectionSlot(connection, peer[0] if peer else "", self._unknown, self._known, self.counters)
            except OSError as problem:
                if self._stopping or self.socket.fileno() < 0:
                    return
                if listening is not self.socket:
                    continue
                # Out of descriptors, or the client has already left: neither may stop the service.
                if time.monotonic() >= log_from_s:
                    log_from_s = time.monotonic() + FAILURE_LOG_INTERVAL_S
                    log.warning("admin.accept-failed: %s", problem.strerror or problem)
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

    def _run(self, connection: socket.socket, slot: ConnectionSlot) -> None:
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

"""Connection limit for a listener, designed so that no single client can use up all connections.

When the table is full, a new connection displaces one from the client that has the most connections. That is the
client's longest idle connection, or a busy one if the client has more connections than the newcomer. Idle connections
therefore never lock anyone out.
"""

from __future__ import annotations

import contextlib
import itertools
import socket
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class ConnectionSlot:
    """One connection in a table."""

    client: str
    disconnect: Callable[[], object]
    last_active: int
    is_busy: bool = False


class ConnectionTable:
    """The open connections of one listener. All methods may be called from any thread."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._lock = threading.Lock()
        self._order = itertools.count()
        self._open: set[ConnectionSlot] = set()
        self._displaced: set[ConnectionSlot] = set()
        """Busy connections that were closed and whose requests have not ended yet; at most ``limit``."""

    def admit(self, client: str, disconnect: Callable[[], object]) -> ConnectionSlot | None:
        """Return a slot for a new connection, or None if there is no room.

        ``client`` is its address or identity. ``disconnect`` must close it without blocking if it is displaced later.
        """
        with self._lock:
            if len(self._open) >= self._limit:
                victim = self._victim(client)
                if victim is None:
                    return None
                self._open.remove(victim)
                if victim.is_busy:
                    self._displaced.add(victim)
                victim.disconnect()
            slot = ConnectionSlot(client, disconnect, next(self._order))
            self._open.add(slot)
            return slot

    def _victim(self, client: str) -> ConnectionSlot | None:
        held = Counter(each.client for each in self._open)
        held[client] += 1
        may_interrupt = len(self._displaced) < self._limit
        # A client that holds many busy connections must not displace others before they can send a request.
        is_modest = held[client] <= self._limit // 8
        candidates = (
            each
            for each in self._open
            if (may_interrupt and held[each.client] > held[client])
            or (not each.is_busy and (is_modest or held[each.client] >= held[client]))
        )
        return min(candidates, key=lambda each: (-held[each.client], each.is_busy, each.last_active), default=None)

    def release(self, slot: ConnectionSlot) -> None:
        """Free the slot. Its ``disconnect`` is not called afterwards."""
        with self._lock:
            self._open.discard(slot)
            self._displaced.discard(slot)

    @contextlib.contextmanager
    def busy(self, slot: ConnectionSlot) -> Iterator[None]:
        """Mark the connection as busy while a complete request is being answered."""
        slot.is_busy = True
        try:
            yield
        finally:
            slot.is_busy, slot.last_active = False, next(self._order)


def shut_down(connection: socket.socket) -> None:
    """Shut down a connection that another thread is using, which wakes that thread."""
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)

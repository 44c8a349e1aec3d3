"""Fast reconnection after a network stall or a pause of machines.

Left alone, the kernel would take seconds: TCP doubles its retransmission timeout with every loss, and a failed
neighbour entry is asked for once per second. Heartbeats have no backoff, so the first one after a silence is the signal
to resolve the peer's address and to replace a stalled connection (docs/decisions/heartbeats.md).
"""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.quorum.membership.heartbeat_sender import returned_after_ms
from clussvc.system.net.solicit import solicit

SEARCH_MS: Final = 120_000
"""How long a silent peer is searched for. After that, the kernel's own rate is enough."""
SEARCHED_MAX: Final = 2
"""The number of peers searched for at a time, which bounds the broadcasts of a large cluster."""


class Reconnector:
    """Notices peers that return, and searches for silent ones. It is called on the core's thread and never blocks."""

    def __init__(self, *, revive: Callable[[int], None], resolve: Callable[[str], None] = solicit) -> None:
        """``revive`` is called with a peer that has returned. ``resolve`` runs on a separate thread."""
        self._revive, self._resolve = revive, resolve
        self._addresses: Mapping[NodeId, Sequence[str]] = {}
        self._heard_ms: dict[NodeId, int] = {}
        self._turns = itertools.count()
        self._search_ms = 0
        self._lock = threading.Lock()
        self._unresolved: dict[str, None] = {}
        """The addresses to resolve, in order. A thread runs while there are any."""

    def set_peers(self, addresses: Mapping[NodeId, Sequence[str]]) -> None:
        """Set the peers and their addresses."""
        self._addresses = addresses
        self._heard_ms = {node: at_ms for node, at_ms in self._heard_ms.items() if node in addresses}

    def heard(self, node: NodeId, timing: Timing, at_ms: int) -> None:
        """Record the arrival of a heartbeat."""
        before_ms, self._heard_ms[node] = self._heard_ms.get(node, at_ms), at_ms
        if at_ms - before_ms > returned_after_ms(timing):
            self._request(node)
            self._revive(node)

    def search(self, timing: Timing, now_ms: int) -> None:
        """Resolve the addresses of some silent peers, at most twice per heartbeat interval. Call this without quorum.

        Where multicast is not used, no heartbeat can arrive before an address is resolved.
        """
        if now_ms < self._search_ms:
            return
        self._search_ms = now_ms + timing.heartbeat_interval_ms // 2
        shortest_ms = returned_after_ms(timing)
        silent = [node for node, at_ms in self._heard_ms.items() if shortest_ms < now_ms - at_ms < SEARCH_MS]
        for _ in silent[:SEARCHED_MAX]:
            self._request(silent[next(self._turns) % len(silent)])

    def _request(self, node: NodeId) -> None:
        with self._lock:
            idle = not self._unresolved
            self._unresolved |= dict.fromkeys(self._addresses.get(node, ()))
            if idle and self._unresolved:
                threading.Thread(target=self._run, name="neighbours", daemon=True).start()

    def _run(self) -> None:
        with self._lock:
            address = next(iter(self._unresolved))
        while address:
            # Without the privilege, or on a link that has just gone down, the kernel's own resolution remains.
            with contextlib.suppress(OSError, ValueError):
                self._resolve(address)
            with self._lock:
                del self._unresolved[address]
                address = next(iter(self._unresolved), "")

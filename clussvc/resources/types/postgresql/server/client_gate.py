"""Makes a standby that admits no clients refuse their connections at the primary's address.

That address arrives before the promotion. The access rules would reject a client with "no pg_hba.conf entry", which
applications take for a permanent error. The other nodes are exempt, because their replicas connect early. Where the
kernel cannot refuse connections, only the access rules keep clients out.
"""

from __future__ import annotations

import contextlib
import functools
import threading
from pathlib import Path

from clussvc.plugin.types.base import Resource, text_property
from clussvc.system.net.refusal import Refusal


class ClientGate:
    """The gate of one server. The replica controls it, and the primary resource takes over at the promotion."""

    def __init__(self) -> None:
        self.is_promoted = False
        self._lock = threading.Lock()
        self._replica: Resource | None = None
        self._refusal: Refusal | None = None
        self._target: tuple[str, int, list[str]] | None = None

    def begin(self, replica: Resource) -> None:
        """Refuse clients, before a server starts as a standby."""
        with self._lock:
            self._replica, self.is_promoted = replica, False
        self.update(admits_clients=False)

    def update(self, *, admits_clients: bool) -> None:
        """Follow the server's access rules and the replica's properties, until the promotion."""
        with self._lock:
            replica = self._replica
            if replica is None or self.is_promoted:
                return
            address = text_property(replica, "LeaderAddress")
            peers = [peer for _, peer in replica.peer_addresses]
            port = int(str(replica.properties["Port"]))
            self._refuse((address, port, peers) if address and peers and not admits_clients else None)

    def end(self) -> None:
        """Stop refusing, because the primary admits clients or the server has stopped."""
        with self._lock:
            self._replica = None
            self._refuse(None)

    def _refuse(self, target: tuple[str, int, list[str]] | None) -> None:
        if target == self._target:
            return
        previous, self._refusal, self._target = self._refusal, None, target
        if target is not None:
            with contextlib.suppress(OSError, ValueError):
                self._refusal = Refusal(*target)
        if previous is not None:
            previous.close()


@functools.cache
def gate_of(directory: Path) -> ClientGate:
    """Return the gate of the replica in this directory. Its primary resource runs in the same monitor."""
    return ClientGate()

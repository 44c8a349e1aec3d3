"""The thread that keeps one other node up to date with this node's lists of connections.

It has a TLS connection of its own, so a long list never waits in front of a Raft message. Only the newest lists are
kept, so a slow peer causes no backlog.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from typing import Final, Protocol

from clussvc.groups.connections.replication import ACCEPTED, Address, messages
from clussvc.groups.connections.tracker import Offer
from clussvc.model.errors import ClusterError, error_text

CHECK_S: Final = 3.0
"""The interval of empty messages, which detect a peer that has lost its copy."""
RETRY_S: Final = (0.05, 1.0)
"""The shortest and the longest pause after a failure."""
WARN_AFTER_S: Final = 15.0


class Channel(Protocol):
    """An authenticated connection to the peer."""

    def ask(self, request: bytes) -> bytes:
        """Send a message and return the reply. Raises OSError or ClusterError."""

    def close(self) -> None:
        """Close the connection."""


class PeerLink:
    """Sends lists to one node, from its creation until :meth:`stop`."""

    def __init__(self, connect: Callable[[], Channel], session: int) -> None:
        self._connect, self._session = connect, session
        self._channel: Channel | None = None
        self._offers: Mapping[Address, Offer] = {}
        self._sent: dict[Address, Offer] = {}
        self._failure: tuple[float, str] | None = None
        """Since when sending has failed, and the last reason."""
        self._changed, self._stopped = threading.Event(), threading.Event()
        threading.Thread(target=self._run, name="connection-lists", daemon=True).start()

    def offer(self, offers: Mapping[Address, Offer]) -> None:
        """Replace what the peer should have."""
        if offers != self._offers:
            self._offers = offers
            self._changed.set()

    def stop(self) -> None:
        """End the thread, without waiting for it."""
        self._stopped.set()
        self._changed.set()

    def problem(self, address: Address) -> str:
        """Return why the peer has lacked the list of an address for some time, or ""."""
        failure, offer = self._failure, self._offers.get(address)
        lacks = offer is not None and address not in self._sent
        return failure[1] if lacks and failure and time.monotonic() - failure[0] >= WARN_AFTER_S else ""

    def _run(self) -> None:
        pause_s, check_s = RETRY_S[0], 0.0
        while not self._stopped.is_set():
            self._changed.clear()
            if checks := time.monotonic() >= check_s:
                check_s = time.monotonic() + CHECK_S
            if reason := self._send_all(checks=checks):
                self._failure = self._failure[0] if self._failure else time.monotonic(), reason
                self._changed.wait(pause_s)
                pause_s = min(2 * pause_s, RETRY_S[1])
            else:
                self._failure, pause_s = None, RETRY_S[0]
                if not self._stopped.is_set():
                    self._changed.wait(check_s - time.monotonic())
        self._disconnect()

    def _send_all(self, *, checks: bool) -> str:
        """Send the changes, and return the reason if the peer does not have all of them afterwards."""
        offers, reason = self._offers, ""
        self._sent = {address: sent for address, sent in self._sent.items() if address in offers}
        try:
            for address, offer in offers.items():
                if (checks or offer != self._sent.get(address)) and not self._send(address, offer):
                    reason = "its configuration has another owner for the address"
        except (OSError, ClusterError) as error:
            self._disconnect()
            return error_text(error)
        return reason

    def _send(self, address: Address, offer: Offer) -> bool:
        channel = self._channel = self._channel or self._connect()
        changes = messages(address, offer, self._sent.pop(address, None), self._session)
        if accepted := all(channel.ask(message) == ACCEPTED for message in changes):
            self._sent[address] = offer
        return accepted

    def _disconnect(self) -> None:
        channel, self._channel, self._sent = self._channel, None, {}
        if channel is not None:
            channel.close()

"""Pings the host of the witness while this node hears no other one (:mod:`clussvc.core.serving.isolation`).

Unlike a check, a ping is cheap enough to date an outage, and is answered although the witness daemon has stopped.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from typing import Final

from clussvc.core.events import WitnessPinged
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import is_store_url, parse_store_url
from clussvc.system.clock import steady_ms
from clussvc.system.net.ping import any_replies

INTERVAL_MS: Final = 200
RETRY_S: Final = 1.0
LOST_MAX: Final = 3
"""The host counts as silent once more pings than this in a row are lost."""


class WitnessPinger:
    """Runs one thread while there is a witness to ping."""

    def __init__(self, notify: Callable[[WitnessPinged], None]) -> None:
        self._notify = notify
        self._stopping = threading.Event()

    def ping(self, witness: Witness | None) -> None:
        """Replace the witness to ping; see ``PingWitness``. Does not block."""
        self._stopping.set()
        if witness is not None and is_store_url(witness.path):
            self._stopping = threading.Event()
            arguments = parse_store_url(witness.path).host, self._stopping
            threading.Thread(target=self._run, args=arguments, name="witness-ping", daemon=True).start()

    def _run(self, host: str, stopping: threading.Event) -> None:
        try:
            addresses = sorted({str(entry[4][0]) for entry in socket.getaddrinfo(host, None)})
        except OSError:
            return
        answered_ms = steady_ms()
        # The checks judge a host that ignores pings, or is too far away to answer them well within the interval.
        while not any_replies(addresses, INTERVAL_MS / 2_000):
            if stopping.wait(RETRY_S):
                return
            answered_ms = steady_ms()
        self._notify(WitnessPinged(answered_ms=answered_ms))
        lost_ms: list[int] = []
        sent_ms = answered_ms
        while not stopping.wait(max(sent_ms + INTERVAL_MS - steady_ms(), 0) / 1000):
            sent_ms = steady_ms()
            is_answered = any_replies(addresses, INTERVAL_MS / 1000)
            if stopping.is_set():
                return
            if is_answered:
                if len(lost_ms) > LOST_MAX:
                    self._notify(WitnessPinged(answered_ms=sent_ms))
                answered_ms, lost_ms = sent_ms, []
            elif is_answered is not None and len(lost_ms) <= LOST_MAX:
                lost_ms.append(sent_ms)
                if len(lost_ms) > LOST_MAX:
                    self._notify(WitnessPinged(answered_ms=answered_ms, unanswered_ms=lost_ms[0]))

"""Asks a node for the page when events tell that something has happened, and now and then whether it still answers."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any, cast

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli.monitor.picture import Seen
from cluster_cli.session import Session

LINES = 200
EVENTS_KEPT = 50
WAIT_MS = 5_000
"""A question for events is held open for so long."""
GATHER_S = 0.1
"""What happens together is shown together."""
RESPITE = 10
"""In a large cluster the page takes long to make; it is asked for after so many times as long."""
RETRY_S = 1.0
RENEW_S = 60.0
"""Failback windows and failover periods change a page without any event."""


class Feed:
    """The newest answer, kept by a thread with a connection of its own."""

    def __init__(self, session: Session) -> None:
        """Ask for the first time. Raises ClusterError and CommandRefused."""
        self._session = session
        self._page: Mapping[str, Any] = {}
        self._paged_s = 0.0
        newest = session.call("EventStream", "newest", EVENTS_KEPT)
        self._events: Sequence[Mapping[str, Any]] = newest["events"]
        self._cursor: int = newest["cursor"]
        self._status: Mapping[str, Any] = {"index": -1}
        self._answered_s = 0.0
        self._trouble = ""
        self._lock = threading.Lock()
        self._ask()
        self._read, self._write = os.pipe()
        os.set_blocking(self._read, False)
        os.set_blocking(self._write, False)

    def start(self) -> None:
        """Go on asking until the program ends."""
        # A connection belongs to the thread that made it; the next one makes its own.
        self._session.close()
        threading.Thread(target=self._run, name="feed", daemon=True).start()

    def fileno(self) -> int:
        """Becomes readable when there is something new."""
        return self._read

    def wake(self) -> None:
        """Make it readable."""
        with contextlib.suppress(BlockingIOError):  # It is already.
            os.write(self._write, b"!")

    def seen(self) -> Seen:
        """The newest answer."""
        with contextlib.suppress(BlockingIOError):  # Nobody called.
            os.read(self._read, 4_096)
        with self._lock:
            age_s = time.monotonic() - self._answered_s
            return Seen(status=self._status, page=self._page, events=self._events, age_s=age_s, trouble=self._trouble)

    def _run(self) -> None:
        while True:
            try:
                events, cursor = self._session.client.events(self._cursor, wait_ms=WAIT_MS)
                if events:
                    time.sleep(GATHER_S)
                    with self._lock:
                        self._events, self._cursor = [*self._events, *events][-EVENTS_KEPT:], cursor
                began_s = time.monotonic()
                if self._ask() or events:
                    self.wake()
                    time.sleep((time.monotonic() - began_s) * RESPITE)
            except (ClusterError, CommandRefused) as problem:
                with self._lock:
                    self._trouble = str(problem)
                self.wake()
                time.sleep(RETRY_S)

    def _ask(self) -> bool:
        """Whether something is not as it was."""
        due = time.monotonic() > self._paged_s + RENEW_S
        try:
            answer = self._session.call("Cluster", "overview", LINES, -1 if due else self._status["index"])
        except AttributeError as problem:
            raise ClusterError("older-release", f"The node has an earlier release: {problem}.") from problem
        page = answer.pop("page")
        # The lease is another one every time.
        shown = {key: value for key, value in answer.items() if key != "quorum_lease_ms"}
        with self._lock:
            changed = page is not None or shown != self._status or bool(self._trouble)
            self._status, self._trouble, self._answered_s = shown, "", time.monotonic()
            if page is not None:
                self._page, self._paged_s = cast("Mapping[str, Any]", page), self._answered_s
        return changed

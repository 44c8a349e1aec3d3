"""Data source of ``cluster monitor``: fetches the overview after events, and periodically as a liveness check."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any, cast

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.session import Session
from cluster_cli.monitor.layout import MonitorData

LINES = 200
EVENTS_MAX = 50
WAIT_MS = 5_000
"""Timeout of the long poll for events."""
COALESCE_S = 0.1
"""Wait this long after an event, so that related events are shown together."""
PAUSE_FACTOR = 10
"""The overview of a large cluster is slow to compute, so pause this many times as long as the last one took."""
RETRY_S = 1.0
RENEW_S = 60.0
"""Refetch the overview at least this often: failback windows and failover periods change it without any event."""


class Feed:
    """The latest overview, kept up to date by a thread with its own connection."""

    def __init__(self, session: Session) -> None:
        """Fetch the first overview. Raises ClusterError or CommandRefused."""
        self._session = session
        self._page: Mapping[str, Any] = {}
        self._paged_s = 0.0
        newest = session.call(api.event_stream.newest(EVENTS_MAX))
        self._events: Sequence[Mapping[str, Any]] = newest["events"]
        self._cursor: int = newest["cursor"]
        self._status: Mapping[str, Any] = {"index": -1}
        self._answered_s = 0.0
        self._problem = ""
        self._lock = threading.Lock()
        self._refresh()
        self._read, self._write = os.pipe()
        os.set_blocking(self._read, False)
        os.set_blocking(self._write, False)

    def start(self) -> None:
        """Keep fetching in the background until the program exits."""
        # A connection belongs to the thread that opened it; the new thread opens its own.
        self._session.close()
        threading.Thread(target=self._run, name="feed", daemon=True).start()

    def fileno(self) -> int:
        """Return a descriptor that becomes readable when there is new data."""
        return self._read

    def wake(self) -> None:
        """Make the descriptor readable."""
        with contextlib.suppress(BlockingIOError):  # It is already readable.
            os.write(self._write, b"!")

    def snapshot(self) -> MonitorData:
        """Return the latest data."""
        with contextlib.suppress(BlockingIOError):  # There was no wake-up.
            os.read(self._read, 4_096)
        with self._lock:
            age_s = time.monotonic() - self._answered_s
            return MonitorData(
                status=self._status, page=self._page, events=self._events, age_s=age_s, problem=self._problem
            )

    def _run(self) -> None:
        while True:
            try:
                events, cursor = self._session.client.events(self._cursor, wait_ms=WAIT_MS)
                if events:
                    time.sleep(COALESCE_S)
                    with self._lock:
                        self._events, self._cursor = [*self._events, *events][-EVENTS_MAX:], cursor
                began_s = time.monotonic()
                if self._refresh() or events:
                    self.wake()
                    time.sleep((time.monotonic() - began_s) * PAUSE_FACTOR)
            except (ClusterError, CommandRefused) as problem:
                with self._lock:
                    self._problem = str(problem)
                self.wake()
                time.sleep(RETRY_S)

    def _refresh(self) -> bool:
        """Fetch the overview, and return whether anything changed."""
        due = time.monotonic() > self._paged_s + RENEW_S
        answer = self._session.client.send(api.cluster.overview(LINES, -1 if due else self._status["index"]))
        page = answer["page"]
        # The remaining lease time differs in every answer, so leave it out of the comparison.
        shown = {key: value for key, value in answer.items() if key not in ("page", "quorum_lease_ms")}
        with self._lock:
            changed = page is not None or shown != self._status or bool(self._problem)
            self._status, self._problem, self._answered_s = shown, "", time.monotonic()
            if page is not None:
                self._page, self._paged_s = cast("Mapping[str, Any]", page), self._answered_s
        return changed

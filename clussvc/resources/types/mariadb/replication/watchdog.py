"""Notices a primary that completes no commits although a replica could take over, whatever the cause."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from typing import Final

from clussvc.plugin.types import Resource
from clussvc.resources.types.mariadb.server.process import Server
from clussvc.resources.types.mariadb.server.session import SqlError

WAITING: Final = "SELECT query_id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'"
CHECK_INTERVAL_S: Final = 1.0
FROZEN_CHECKS_MAX: Final = 3
WAITING_CHECKS_REPORTED: Final = 2
WAITING_CHECKS_MAX: Final = 8
"""Well above the time in which a lost replica leaves the synchronous set."""


class Watchdog:
    """A thread for one term, independent of the polls of the replicas. It counts checks, so a pause is no delay."""

    def __init__(self, resource: Resource, server: Server, progress: Callable[[], object | None]) -> None:
        """``progress`` returns a value that changes while the replica of the rule receives, or None without one."""
        self._resource, self._server, self._progress = resource, server, progress
        self._frozen_checks = self._waiting_checks = 0
        self._last: object = None
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._run, name="mariadb watchdog", daemon=True).start()

    def stop(self) -> None:
        """End the thread."""
        self._stopping.set()

    def _run(self) -> None:
        while not self._stopping.wait(CHECK_INTERVAL_S):
            with contextlib.suppress(SqlError):  # The health checks report a server that does not answer.
                if (problem := self.check()) and not self._stopping.is_set():
                    self._resource.failed(problem)
                    self._server.kill()
                    return
        self._resource.clear_warning("commits-blocked")

    def check(self) -> str:
        """Return why the server must be killed, or "". Nothing else ends a wait without acknowledging the commit."""
        resource = self._resource
        progress = self._progress() if resource.may_serve and not resource.suspended else None
        if progress is not None and self._server.is_frozen:
            self._frozen_checks += 1
            return "mariadbd was stopped by a signal" if self._frozen_checks >= FROZEN_CHECKS_MAX else ""
        self._frozen_checks = 0
        waiting = {row["query_id"] for row in self._server.probe.query(WAITING)} if progress is not None else set()
        is_stuck = bool(waiting) and (waiting, progress) == self._last
        self._last = waiting, progress
        self._waiting_checks = self._waiting_checks + 1 if is_stuck else 0
        problem = "commits are blocked, because the replica that they wait for does not acknowledge them"
        if self._waiting_checks >= WAITING_CHECKS_REPORTED:
            resource.raise_warning("commits-blocked", f"{problem}. The primary is failed if that lasts")
        else:
            resource.clear_warning("commits-blocked")
        return problem if self._waiting_checks >= WAITING_CHECKS_MAX else ""

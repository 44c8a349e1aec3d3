"""Log collector: moves the lines of a monitor's resources into the node's log store.

Only the thread of :mod:`clussvc.monitor.process.outputs` collects, and no other thread waits for it. A
slow or full disk therefore costs log lines and nothing else.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.service_log.resource_logs import LINE_BYTES_MAX
from clussvc.monitor.logs import store
from clussvc.monitor.logs.resource_log import ResourceLog
from clussvc.monitor.logs.spool import PipeReader
from clussvc.monitor.logs.store import Line, StoredLog

ROUND_BYTES_MAX: Final = 4 << 20
"""What all resources together may store in one round."""
PRUNE_EVERY_BYTES: Final = 2 << 20
PRUNE_EVERY_S: Final = 86_400
FREE_BYTES_MIN: Final = 32 << 20
"""Logs never take the last of the disk, which the Raft log needs."""
_NO_ROOM: Final = b"lines are missing here: the disk of the data directory was full or could not be written"


class LogCollector:
    """The logs of one monitor's resources."""

    def __init__(self, run_dir: Path, reader: PipeReader, wake: Callable[[], None]) -> None:
        """``wake`` makes the collecting thread call ``collect``."""
        self._reader = reader
        self._store = store.store_directory(run_dir.parent)
        self._wake = wake
        self._logs: dict[ResourceId, ResourceLog] = {}
        self._closed: set[ResourceId] = set()
        self._closing = threading.Lock()
        """Guards ``_closed``. It is never held during disk access."""
        self._due: set[ResourceId] = set()
        self._waiting: set[ResourceId] = set()
        self._stored: dict[ResourceId, StoredLog] = {}
        self._with_gap: set[ResourceId] = set()
        self._unpruned_bytes, self._pruned_at_s = PRUNE_EVERY_BYTES, 0.0
        self.is_flooded = False
        """The last round has dropped output."""

    def log_of(self, resource: ResourceId) -> ResourceLog:
        """Return the log of a resource. Any thread may call this."""
        log = self._logs.get(resource)
        if log is None:
            log = self._logs.setdefault(resource, ResourceLog(self._reader, partial(self._request, resource)))
        return log

    def open(self, resource: ResourceId) -> None:
        """Keep the log of a resource that is opened, even if it was closed a moment ago."""
        with self._closing:
            self._closed.discard(resource)

    def close(self, resource: ResourceId) -> None:
        """Have the memory of a resource released once its last lines are stored."""
        with self._closing:
            self._closed.add(resource)
        self._wake()

    def open_output(self, resource: ResourceId) -> int:
        """Return a descriptor for the output of a process, which the caller must close. Raises OSError."""
        return self.log_of(resource).spool.open()

    def _request(self, resource: ResourceId) -> None:
        if resource not in self._due:
            self._due.add(resource)
            self._wake()

    @property
    def is_waiting(self) -> bool:
        """Whether ``collect`` must be called again even if nothing more is written."""
        return bool(self._due or self._waiting)

    def _release(self, resource: ResourceId) -> None:
        log = self.log_of(resource)
        if log.spool.is_in_use():
            return  # A process has outlived the resource.
        self._append(resource, log.take_lines(ROUND_BYTES_MAX, flush=True))
        with self._closing:
            if resource not in self._closed or log.is_waiting:
                return
            self._closed.remove(resource)
            del self._logs[resource]
        self._stored.pop(resource, None)
        self._with_gap.discard(resource)
        self._waiting.discard(resource)

    def collect(self, *, flush: bool = False) -> None:
        """Store the new lines. ``flush`` includes incomplete lines, and output that is still in a pipe."""
        due = {self._due.pop() for _ in range(len(self._due))} | self._waiting
        self._waiting = set()
        if flush:
            due |= set(self._logs.copy())
        share_bytes = max(ROUND_BYTES_MAX // max(len(due), 1), 2 * LINE_BYTES_MAX)
        self.is_flooded = False
        for resource in due:
            log = self._logs.get(resource)
            if log is None:
                continue
            self._append(resource, log.take_lines(share_bytes, flush=flush))
            self.is_flooded |= log.is_flooding
            if log.is_waiting:
                self._waiting.add(resource)
        for resource in self._closed.copy():
            self._release(resource)
        if self._unpruned_bytes >= PRUNE_EVERY_BYTES or abs(time.time() - self._pruned_at_s) > PRUNE_EVERY_S:
            self._unpruned_bytes, self._pruned_at_s = 0, time.time()
            with contextlib.suppress(OSError):
                store.prune(self._store, store.NODE_BYTES_MAX - PRUNE_EVERY_BYTES)

    def _append(self, resource: ResourceId, lines: list[Line]) -> None:
        if not lines:
            return
        if resource in self._with_gap:
            lines = [Line(lines[0].at_ms, "cluster", _NO_ROOM), *lines]
        self._with_gap.add(resource)
        with contextlib.suppress(OSError):
            if not os.path.isdir(self._store):
                self._store.mkdir(mode=0o700, exist_ok=True)
            if shutil.disk_usage(self._store).free >= FREE_BYTES_MIN:
                if resource not in self._stored:
                    self._stored[resource] = StoredLog(self._store, resource)
                self._unpruned_bytes += self._stored[resource].append(lines)
                self._with_gap.discard(resource)

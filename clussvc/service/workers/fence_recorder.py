"""Fencing history: records the actions of this node's fence devices as events, in order and without delaying them.

A record is retried until the Raft log accepts it, so a fencing action that cost this node its quorum is recorded when
quorum returns.

The fence history is read with ``cluster events``.
"""

from __future__ import annotations

import os
import queue
import threading
from collections.abc import Callable
from typing import Final

import structlog

from clussvc.model.ids import RequestId
from clussvc.model.reports import Report
from clussvc.state.updates import RecordFencing

PENDING_MAX: Final = 256
RETRY_S: Final = 1.0
_TRANSIENT: Final = frozenset({"no-quorum", "outcome-unknown"})

log = structlog.get_logger()


class FenceRecorder:
    """A bounded queue of records, with a thread that starts at the first one."""

    def __init__(self, execute: Callable[[RecordFencing, RequestId], Report | None]) -> None:
        self._execute = execute
        self._pending: queue.Queue[RecordFencing] = queue.Queue(PENDING_MAX)
        self._stopped = threading.Event()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._run, name="fence-recorder", daemon=True)

    def record(self, note: RecordFencing) -> None:
        """Queue a record. Does not block, and may be called from any thread."""
        with self._lock:
            if self._thread.ident is None:
                self._thread.start()
        try:
            self._pending.put_nowait(note)
        except queue.Full:
            log.error("fence.not-recorded", device=note.device, because=f"{PENDING_MAX} records are waiting for quorum")

    def stop(self) -> None:
        """Stop retrying."""
        self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.is_set():
            note, request = self._pending.get(), RequestId(os.urandom(12).hex())
            while (refusal := self._execute(note, request)) is not None:
                if refusal.code not in _TRANSIENT or self._stopped.wait(RETRY_S):
                    log.error("fence.not-recorded", device=note.device, because=refusal.message)
                    break

"""The record of a monitor's self-fencing, from which the service learns after the reset why the machine went down.

Fencing never waits for the disk, which may be what keeps the resources from stopping. A separate thread writes the
record and the monitor's log, so they survive only a method that takes a moment.
"""

from __future__ import annotations

import contextlib
import os
import queue
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.files import sync_directory

FILE_NAME: Final = "self-fence"
"""The file in the monitor's directory. It holds the reason, and its modification time is that of the fencing."""
LOST_REASON: Final = "its resources had not stopped in time"
"""The reason if the reset came before the content had reached the disk."""
FLUSH_S: Final = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceRecord:
    """When, on the wall clock, and why a monitor fenced its machine."""

    at_ms: int
    reason: str


def last_self_fence(run_dir: Path) -> FenceRecord | None:
    """Return the newest record of any monitor of the node."""
    records = []
    with contextlib.suppress(OSError):
        for path in run_dir.glob(f"*/{FILE_NAME}"):
            reason = path.read_text(encoding="utf-8", errors="replace").strip("\0") or LOST_REASON
            records.append(FenceRecord(at_ms=path.stat().st_mtime_ns // 1_000_000, reason=reason))
    return max(records, key=lambda record: record.at_ms, default=None)


class FenceRecorder:
    """Writes the record and the log lines of self-fencing. Its thread is created in advance."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / FILE_NAME
        self._writes: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        threading.Thread(target=self._work, name="fence-record", daemon=True).start()

    def begin(self, reason: str) -> None:
        """Record that fencing begins. Does not block."""
        self._writes.put(lambda: self._store(reason))
        self.log(f"the resource monitor fences this machine: {reason}")

    def log(self, line: str) -> None:
        """Add a line to the monitor's log. Does not block."""
        self._writes.put(lambda: print(line, file=sys.stderr, flush=True))

    def flush(self) -> None:
        """Wait for the writes so far, but at most FLUSH_S."""
        done = threading.Event()
        self._writes.put(done.set)
        done.wait(FLUSH_S)

    def _store(self, reason: str) -> None:
        with self._file.open("w", encoding="utf-8", errors="replace") as file:
            file.write(reason)
            file.flush()
            os.fdatasync(file)
        sync_directory(self._file.parent)

    def _work(self) -> None:
        while True:
            write = self._writes.get()
            with contextlib.suppress(OSError, ValueError):  # The disk is full, or a script has closed the stream.
                write()

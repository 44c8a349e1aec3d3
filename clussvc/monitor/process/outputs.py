"""Output capture: the pipes of a monitor's processes, and the thread that stores their output.

One thread only empties the pipes (:mod:`clussvc.monitor.logs.spool`), and another one writes to the disk at a limited
rate. The output of a resource's processes goes to its log. That of a command is discarded when the command has ended,
like everything that a daemon which it has left prints later.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import sys
import threading
import time
from pathlib import Path
from typing import Final

from clussvc.monitor.isolation.threads import surviving
from clussvc.monitor.logs.collector import FREE_BYTES_MIN, LogCollector
from clussvc.monitor.logs.spool import PipeReader, Spool

BYTES_MAX: Final = 1 << 20
"""A monitor.log that is larger is cut to its last KEPT_BYTES."""
KEPT_BYTES: Final = 1 << 16
PAUSE_S: Final = 0.02
"""Minimum interval between two rounds, even if output arrives continuously."""
FLOOD_PAUSE_S: Final = 0.1
PAUSE_S_MAX: Final = 0.25
PAUSE_FACTOR: Final = 10
"""The pause is this many times the processor time of the last round, within those limits."""
FINISH_S: Final = 0.5
"""How long an exiting monitor waits for the last round."""
INCOMPLETE_S: Final = 1.0
"""The interval of rounds while a line waits for its end."""


class Outputs:
    """The output of one monitor's processes. Thread-safe."""

    def __init__(self, run_dir: Path) -> None:
        self._due = threading.Event()
        self._finishing = threading.Event()
        self._reader = PipeReader()
        self.logs = LogCollector(run_dir, self._reader, self._due.set)
        self._own_path = run_dir / "monitor.log"
        self._own = Spool(self._reader, self._due.set)
        self._thread = threading.Thread(target=self._work, name="outputs", daemon=True)

    def start(self) -> None:
        """Start the threads that read and store the output."""
        self._reader.start()
        self._thread.start()

    def finish(self) -> None:
        """Store the last lines before the monitor exits."""
        if self._thread.is_alive():
            self._finishing.set()
            self._due.set()
            self._thread.join(FINISH_S)

    def for_command(self) -> Spool:
        """Return a spool that keeps only the end of a command's output."""
        return Spool(self._reader)

    def capture_standard_streams(self) -> None:
        """Replace the descriptors 1 and 2 by a pipe, for native code and for the processes that inherit them.

        ``sys.stderr`` continues to write to monitor.log directly, so that the report of a crash needs no other thread.
        """
        direct = os.dup(2)
        sys.stderr = open(direct, "w", buffering=1, errors="backslashreplace")  # noqa: SIM115 -- until the process ends
        os.register_at_fork(after_in_child=lambda: os.dup2(2, direct, inheritable=False))
        pipe = self._own.open()
        os.dup2(pipe, 1)
        os.dup2(pipe, 2)
        os.close(pipe)

    def _work(self) -> None:
        while not self._finishing.is_set():
            self._due.wait(INCOMPLETE_S if self.logs.is_waiting else None)
            self._due.clear()
            began_s = time.thread_time()
            with surviving():
                self._store_own()
                self.logs.collect()
            pause_s = max(
                FLOOD_PAUSE_S if self.logs.is_flooded else PAUSE_S, PAUSE_FACTOR * (time.thread_time() - began_s)
            )
            self._finishing.wait(min(pause_s, PAUSE_S_MAX))
        with surviving():
            self._store_own()
            self.logs.collect(flush=True)

    def _store_own(self) -> None:
        """Append the output that belongs to no resource to monitor.log, and cut that file if it is too long."""
        output = self._own.take(KEPT_BYTES).data
        with contextlib.suppress(OSError), open(self._own_path, "ab+", buffering=0) as log:
            if output and shutil.disk_usage(self._own_path).free >= FREE_BYTES_MIN:
                log.write(output)
            size = log.seek(0, os.SEEK_END)
            if size > BYTES_MAX:
                tail = os.pread(log.fileno(), KEPT_BYTES, size - KEPT_BYTES)
                log.truncate(0)
                log.write(tail)

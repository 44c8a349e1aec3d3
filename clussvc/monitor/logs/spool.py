"""Spools: pipes for the output of processes, and the newest output in memory until the monitor has collected it.

Nothing here touches a disk. A flood therefore takes no disk space, and a slow or full disk never blocks a writer.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import sys
import termios
import threading
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from clussvc.monitor.isolation.threads import surviving
from clussvc.system.syscalls import wall_ms

WAITING_BYTES_MAX: Final = 2 << 20
"""Older output that has not been collected is dropped."""
TAIL_BYTES: Final = 128 << 10
BUSY_BYTES: Final = 32 << 10
PIPE_BYTES: Final = 1 << 20
"""A pipe gets this size once it has held ``BUSY_BYTES``. The kernel limits how many large pipes a user has."""
PAUSE_S: Final = 0.005
"""Minimum interval between two rounds of reading, which bounds the processor time that a flood costs the monitor."""
MODE: Final = 0o666
"""Any user may reopen the pipe as /dev/stdout, which needs an inherited descriptor."""


class Taken(NamedTuple):
    """The result of one collection."""

    data: bytes = b""
    end: int = 0
    """The length of all output so far, which ends with ``data``."""
    skipped_bytes: int = 0
    """How much older output was dropped."""
    received_ms: int = 0


class PipeReader:
    """The thread that empties the pipes of a monitor's spools."""

    def __init__(self) -> None:
        self._poller = select.epoll()
        self._readers: dict[int, Callable[[], None]] = {}

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._work, name="pipes", daemon=True).start()

    def add(self, pipe: int, read: Callable[[], None]) -> None:
        """Call ``read`` whenever the pipe has data or no writer."""
        self._readers[pipe] = read
        self._poller.register(pipe, select.EPOLLIN)

    def remove(self, pipe: int) -> None:
        """Forget a pipe before it is closed."""
        self._poller.unregister(pipe)
        del self._readers[pipe]

    def _work(self) -> None:
        while True:
            for pipe, _ in self._poller.poll():
                if (read := self._readers.get(pipe)) is not None:
                    with surviving():
                        read()
            time.sleep(PAUSE_S)


class Spool:
    """The output of one resource or command. Thread-safe. Its pipe exists only while a process has it open."""

    def __init__(self, reader: PipeReader, on_change: Callable[[], None] | None = None) -> None:
        """``on_change`` requests a call of ``take``. Without it, only the tail of the output is kept."""
        self._reader = reader
        self._on_change = on_change
        self._lock = threading.Lock()
        self._pipe: int | None = None
        self._waiting = bytearray()
        self._tail = b""
        self._total_bytes = 0
        self._taken_bytes = 0
        self._received_ms = 0

    def open(self) -> int:
        """Return a descriptor for a process, which the caller must close. Raises OSError."""
        with self._lock:
            if self._pipe is None:
                pipe, write_end = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
                os.close(write_end)
                os.fchmod(pipe, MODE)
                self._reader.add(pipe, self._receive)
                self._pipe = pipe
            # The writer counts as a reader too, so that a crash of the monitor sends it no SIGPIPE.
            return os.open(f"/proc/self/fd/{self._pipe}", os.O_RDWR | os.O_CLOEXEC)

    def size(self) -> int:
        """Return the length of all output so far. This takes no lock, so a concurrent read can make it too small."""
        total_bytes, pipe = self._total_bytes, self._pipe
        if pipe is not None:
            with contextlib.suppress(OSError):
                total_bytes += int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)
        return total_bytes

    def take(self, limit_bytes: int) -> Taken:
        """Return up to that much of the newest output that has not been taken, and drop the rest."""
        with self._lock:
            self._read()
            data = bytes(self._waiting[max(len(self._waiting) - limit_bytes, 0) :])
            skipped_bytes = self._total_bytes - self._taken_bytes - len(data)
            self._waiting.clear()
            self._taken_bytes = self._total_bytes
            return Taken(data, self._total_bytes, skipped_bytes, self._received_ms)

    def is_in_use(self) -> bool:
        """Return whether a process has the pipe open."""
        self._receive()
        return self._pipe is not None

    def recent(self) -> tuple[bytes, int]:
        """Return the end of the output, whether collected or not, and the length of all output so far."""
        self._receive()
        with self._lock:
            return self._tail, self._total_bytes

    def _receive(self) -> None:
        with self._lock:
            has_changed = self._read()
        if has_changed and self._on_change is not None:
            self._on_change()

    def _read(self) -> bool:
        """Empty the pipe, and close it if it has no writer. Returns whether it had output or was closed."""
        if self._pipe is None:
            return False
        try:
            data = os.read(self._pipe, PIPE_BYTES)
        except BlockingIOError:
            return False
        if not data:
            pipe, self._pipe = self._pipe, None
            self._reader.remove(pipe)
            os.close(pipe)
            return True
        if len(data) >= BUSY_BYTES:
            with contextlib.suppress(OSError):
                fcntl.fcntl(self._pipe, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        self._keep(data)
        return True

    def _keep(self, data: bytes) -> None:
        self._total_bytes += len(data)
        self._received_ms = wall_ms()
        self._tail = (self._tail + data[-TAIL_BYTES:])[-TAIL_BYTES:]
        if self._on_change is not None:
            self._waiting += data
            del self._waiting[:-WAITING_BYTES_MAX]

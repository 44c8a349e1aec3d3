"""Output capture: files for the stdout and stderr of resources, and the thread that keeps them from filling the disk.

Programs write to files rather than pipes: a pipe would block them while unread, and kill them when the monitor dies.
The files are watched with inotify. The output of a resource's processes is moved to its log
(:mod:`clussvc.monitor.logs`), and any other file that grows too long is cut to its tail. All are opened for
appending, so writers continue at the new end.

The output of a command is an unnamed file that is discarded when the command exits. The command may leave a daemon that
keeps writing, however. Such a file is kept until no process has it open, which is detected by requesting a file lease
(F_SETLEASE).
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import select
import signal
import tempfile
import threading
import time
from pathlib import Path
from typing import IO, Any, Final

from clussvc.linux.syscalls import make_inotify, punch_hole, read_changes, watch_changes
from clussvc.monitor.isolation.threads import surviving
from clussvc.monitor.logs import spool
from clussvc.monitor.logs.collector import LogCollector

BYTES_MAX: Final = 1 << 20
"""A file larger than this is cut to its last KEPT_BYTES."""
KEPT_BYTES: Final = 1 << 16
PAUSE_S: Final = 0.02
"""Minimum interval between two rounds, even if the files change continuously."""
FLOOD_PAUSE_S: Final = 0.1
PAUSE_S_MAX: Final = 0.25
PAUSE_FACTOR: Final = 10
"""The pause is this many times the processor time of the last round, within those limits."""
FINISH_S: Final = 0.5
"""How long an exiting monitor waits for the last round. The next monitor collects what is left in the spool files."""
UNWATCHED_S: Final = 1.0
"""Polling interval for files that inotify does not watch."""


class OutputFiles:
    """The output files of one monitor. Thread-safe."""

    def __init__(self, run_dir: Path) -> None:
        self.logs = LogCollector(run_dir, self._wake)
        self._own = run_dir / "monitor.log"
        self._lock = threading.Lock()
        self._commands: dict[int, IO[bytes]] = {}
        """Output files of running commands and of their daemons, by descriptor."""
        self._left: set[int] = set()
        self._watch = -1
        self._wakeup = -1
        self._finishing = threading.Event()
        self._thread = threading.Thread(target=self._work, name="outputs", daemon=True)

    def start(self) -> None:
        """Start the thread that watches the files."""
        self.logs.spool_directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._wakeup = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        with contextlib.suppress(OSError):
            watch = make_inotify()
            watch_changes(watch, str(self.logs.spool_directory))
            self._watch = watch
            watch_changes(watch, str(self._own))
        self._thread.start()

    def finish(self) -> None:
        """Store the last lines before the monitor exits."""
        if self._thread.is_alive():
            self._finishing.set()
            self._wake()
            self._thread.join(FINISH_S)

    def _wake(self) -> None:
        if self._wakeup >= 0:
            os.eventfd_write(self._wakeup, 1)

    def begin(self) -> tuple[IO[bytes], int]:
        """Return a new output file, and a descriptor for the command that the caller must close."""
        output = tempfile.TemporaryFile()  # noqa: SIM115 -- closed by ``end``, or when a daemon has let go of it
        # Breaking the file lease of ``_is_held`` would send SIGIO, which is fatal. Have the kernel send SIGCHLD
        # instead.
        fcntl.fcntl(output, fcntl.F_SETSIG, signal.SIGCHLD)
        os.fchmod(output.fileno(), spool.MODE)
        # A separate open file description, so that the kernel can tell whether another process has the file open.
        theirs = os.open(f"/proc/self/fd/{output.fileno()}", os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        with self._lock:
            self._commands[output.fileno()] = output
        if self._watch >= 0:
            with contextlib.suppress(OSError):
                watch_changes(self._watch, f"/proc/self/fd/{output.fileno()}")
        return output, theirs

    def end(self, output: IO[bytes]) -> None:
        """Release the output file of a finished command after it has been read."""
        with self._lock:
            if _is_held(output):
                self._left.add(output.fileno())
            else:
                del self._commands[output.fileno()]
                output.close()

    def trim(self) -> None:
        """Cut the files that have grown too long, and close those that have no writer any more."""
        with self._lock:
            for descriptor in [each for each in self._left if not _is_held(self._commands[each])]:
                self._left.discard(descriptor)
                self._commands.pop(descriptor).close()
            for descriptor in self._commands:
                (_truncate if descriptor in self._left else _punch_hole)(descriptor)
        with contextlib.suppress(OSError):
            if self._own.stat().st_size > BYTES_MAX:
                with open(self._own, "rb+") as log:
                    _truncate(log.fileno())

    def _work(self) -> None:
        poller = select.poll()
        for descriptor in {self._wakeup, self._watch} - {-1}:
            poller.register(descriptor, select.POLLIN)
        with surviving():
            self.logs.recover()
        while not self._finishing.is_set():
            # Poll while a daemon holds an output file, in order to notice when it closes it.
            is_idle = self._watch >= 0 and not self._left and not self.logs.is_waiting
            poller.poll(None if is_idle else UNWATCHED_S * 1000)
            began_s = time.thread_time()
            with contextlib.suppress(BlockingIOError):
                os.eventfd_read(self._wakeup)
            with surviving():
                self.trim()
                self.logs.collect(read_changes(self._watch) if self._watch >= 0 else None)
            pause_s = max(
                FLOOD_PAUSE_S if self.logs.is_flooded else PAUSE_S, PAUSE_FACTOR * (time.thread_time() - began_s)
            )
            self._finishing.wait(min(pause_s, PAUSE_S_MAX))
        with surviving():
            self.logs.collect(None, flush=True)


def _is_held(output: IO[Any]) -> bool:
    """Return whether another process has the file open; False if that cannot be determined."""
    try:
        fcntl.fcntl(output, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except OSError as error:
        return error.errno == errno.EAGAIN
    fcntl.fcntl(output, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return False


def _punch_hole(descriptor: int) -> None:
    """Deallocate all but the tail of a command's output. Unlike truncation, this loses no concurrent writes."""
    found = os.fstat(descriptor)
    if found.st_size > BYTES_MAX and found.st_blocks * 512 > BYTES_MAX:
        try:
            punch_hole(descriptor, found.st_size - KEPT_BYTES)
        except OSError:  # The file system does not support holes.
            _truncate(descriptor)


def _truncate(descriptor: int) -> None:
    """Cut a file that has grown too long to its tail."""
    with contextlib.suppress(OSError):
        size = os.fstat(descriptor).st_size
        if size > BYTES_MAX:
            end = os.pread(descriptor, KEPT_BYTES, size - KEPT_BYTES)
            os.ftruncate(descriptor, 0)
            os.pwrite(descriptor, end, 0)

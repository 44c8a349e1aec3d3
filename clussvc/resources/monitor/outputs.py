"""What resources print, kept from filling the disk.

Programs write into files and not into pipes: a pipe would stop them when nobody reads, and end them when the monitor
dies. So the files are watched (inotify), and one that has grown too long is cut to its end within a tenth of a second.
All are open for appending only, so that a writer goes on at the new end.

The output of a command is a file without a name, which is forgotten when the command has ended. But it may have left a
daemon behind that prints on: such a file is held until nobody has it open any more, which the kernel tells by giving or
refusing a lease on it.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import mmap
import os
import select
import signal
import tempfile
import threading
import time
from pathlib import Path
from typing import IO, Any, Final

from clussvc.resources.monitor.kernel import make_inotify, watch_changes

BYTES_MAX: Final = 1 << 20
"""A file that has grown beyond this is cut, and keeps so much of its end:"""
KEPT_BYTES: Final = 1 << 16
PAUSE_S: Final = 0.1
"""Between two looks, however much is written."""
UNWATCHED_S: Final = 1.0
"""How often files are looked at that the kernel does not watch."""


class Outputs:
    """The outputs of one monitor. May be used from any thread."""

    def __init__(self, run_folder: Path) -> None:
        self._folder = run_folder / "log"
        self._own = run_folder / "monitor.log"
        self._lock = threading.Lock()
        self._commands: dict[int, IO[bytes]] = {}
        """Outputs of commands that run, or were left to a daemon, by descriptor."""
        self._left: set[int] = set()
        self._watch = -1

    def start(self) -> None:
        """Begin to watch."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.suppress(OSError):
            self._watch = make_inotify()
            watch_changes(self._watch, str(self._folder))
            watch_changes(self._watch, str(self._own))
        threading.Thread(target=self._work, name="outputs", daemon=True).start()

    def begin(self) -> tuple[IO[bytes], int]:
        """A file for the output of a command, and a descriptor for the command, which the caller closes."""
        output = tempfile.TemporaryFile()  # noqa: SIM115 -- closed by ``end``, or when a daemon has let go of it
        # Should anybody open the file while a lease is tried, the kernel tells that by this and not by a deadly signal.
        fcntl.fcntl(output, fcntl.F_SETSIG, signal.SIGCHLD)
        # A description of its own, by which the kernel can tell whether somebody else has the file open.
        theirs = os.open(f"/proc/self/fd/{output.fileno()}", os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        with self._lock:
            self._commands[output.fileno()] = output
        if self._watch >= 0:
            with contextlib.suppress(OSError):
                watch_changes(self._watch, f"/proc/self/fd/{output.fileno()}")
        return output, theirs

    def end(self, output: IO[bytes]) -> None:
        """The command has ended, and its output was read."""
        with self._lock:
            if _is_held(output):
                self._left.add(output.fileno())
            else:
                del self._commands[output.fileno()]
                output.close()

    def look(self) -> None:
        """Cut what has grown too long, and close what nobody prints to any more."""
        with self._lock:
            for descriptor in [each for each in self._left if not _is_held(self._commands[each])]:
                self._left.discard(descriptor)
                self._commands.pop(descriptor).close()
            for descriptor in self._commands:
                (_cut if descriptor in self._left else _hollow)(descriptor)
        for path in (self._own, *(Path(entry) for entry in os.scandir(self._folder))):
            with contextlib.suppress(OSError):
                if path.stat().st_size > BYTES_MAX:
                    with open(path, "rb+") as log:
                        _cut(log.fileno())

    def _work(self) -> None:
        poller = select.poll()
        if self._watch >= 0:
            poller.register(self._watch, select.POLLIN)
        while True:
            # Somebody has to see as well when a daemon lets go of its output.
            poller.poll(None if self._watch >= 0 and not self._left else UNWATCHED_S * 1000)
            if self._watch >= 0:
                with contextlib.suppress(BlockingIOError):
                    os.read(self._watch, 1 << 16)
            self.look()
            time.sleep(PAUSE_S)


def _is_held(output: IO[Any]) -> bool:
    """Whether another process has the file open. Where that cannot be known, the answer is no."""
    try:
        fcntl.fcntl(output, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except OSError as error:
        return error.errno == errno.EAGAIN
    fcntl.fcntl(output, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return False


def _hollow(descriptor: int) -> None:
    """Free all but the end of what a command prints. Unlike a cut, this loses no last words written meanwhile."""
    found = os.fstat(descriptor)
    if found.st_size > BYTES_MAX and found.st_blocks * 512 > BYTES_MAX:
        try:
            with mmap.mmap(descriptor, (found.st_size - KEPT_BYTES) // mmap.PAGESIZE * mmap.PAGESIZE) as beginning:
                beginning.madvise(mmap.MADV_REMOVE)
        except (OSError, ValueError):  # Its file system has no holes.
            _cut(descriptor)


def _cut(descriptor: int) -> None:
    """Keep the end of a file that has grown too long."""
    with contextlib.suppress(OSError):
        size = os.fstat(descriptor).st_size
        if size > BYTES_MAX:
            end = os.pread(descriptor, KEPT_BYTES, size - KEPT_BYTES)
            os.ftruncate(descriptor, 0)
            os.pwrite(descriptor, end, 0)

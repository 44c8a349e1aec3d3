"""Requests to one path of a multipath device, and the threads that keep a dead path from blocking their caller.

The device mapper's own reservation calls are not used. They address the paths one after another, wait for a dead one,
and remove the key from all paths if one of them fails.
"""

from __future__ import annotations

import errno
import mmap
import os
import threading
import time
import weakref
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol, cast

from clussvc.model.ports.devices import Registrants
from clussvc.system.storage.multipath.maps import MultipathMap
from clussvc.system.storage.protocols import scsi, scsi_generic

ANSWER_LIMIT_S: Final = 2 * scsi_generic.COMMAND_TIMEOUT_MS / 1000
"""How long to wait for a command. The kernel's own timeout does not run while it tries to recover a connection."""


class DiskPath(Protocol):
    """One path to a disk (an I_T nexus). Calls block, and raise OSError: EOPNOTSUPP if the disk lacks the command."""

    @property
    def name(self) -> str:
        """The kernel's name, such as ``sdb``."""

    def registrants(self) -> Registrants:
        """Read the keys and the holder of the reservation."""

    def send(self, action: int, key: int, other: int = 0) -> bool:
        """Send PERSISTENT RESERVE OUT with this path's key and the new or the victim's. False means a conflict."""

    def read(self, at: int, size: int) -> bytes:
        """Read from the disk itself."""

    def write(self, at: int, data: bytes) -> None:
        """Write durably. A reservation conflict is EBADE."""


class ScsiPath:
    """A :class:`DiskPath` on a SCSI disk of the kernel. It is open from its first use until it is unreferenced, so a
    thread that hangs in the kernel never has its descriptor closed and reused.
    """

    def __init__(self, name: str, *, writable: bool = False) -> None:
        self.name = name
        self._flags = (os.O_RDWR | os.O_DSYNC if writable else os.O_RDONLY) | os.O_DIRECT | os.O_CLOEXEC
        self._descriptor = -1

    @property
    def _file(self) -> int:
        if self._descriptor < 0:
            self._descriptor = file = os.open(f"/dev/{self.name}", self._flags)
            weakref.finalize(self, os.close, file)
        return self._descriptor

    def registrants(self) -> Registrants:
        return scsi_generic.registrants(self._file)

    def send(self, action: int, key: int, other: int = 0) -> bool:
        if action == scsi.PREEMPT_AND_ABORT and scsi_generic.abort_may_hang(self._file):
            action = scsi.PREEMPT
        command, registers = scsi.persistent_reserve_out(action), action in (scsi.REGISTER, scsi.REGISTER_AND_IGNORE)
        # A release does not wait for a busy disk: repeated late, it could undo this node's next takeover.
        releasing = (registers and not other) or (action == scsi.PREEMPT and key == other)
        send = partial(scsi_generic.send, self._file, command, patient=not releasing)
        try:
            return send(scsi.reserve_parameters(key, other, persistent=registers))
        except OSError as error:
            if error.errno != errno.EOPNOTSUPP or not registers:
                raise
        # Some disks cannot keep registrations across a power failure.
        return send(scsi.reserve_parameters(key, other, persistent=False))

    def read(self, at: int, size: int) -> bytes:
        # Direct I/O needs an aligned buffer.
        with mmap.mmap(-1, size) as buffer:
            if os.preadv(self._file, [buffer], at) < size:
                raise OSError(errno.EIO, f"it ends before byte {at + size}")
            return buffer[:]

    def write(self, at: int, data: bytes) -> None:
        with mmap.mmap(-1, len(data)) as buffer:
            buffer[:] = data
            if os.pwritev(self._file, [buffer], at) < len(data):
                raise OSError(errno.EIO, "only part of the data was written")


def paths_of(disk: MultipathMap, *, writable: bool = False) -> list[DiskPath]:
    """Return the paths in a map, those that the kernel has given up last. Raises OSError."""
    used = disk.paths()
    return [ScsiPath(name, writable=writable) for name in sorted(used, key=lambda name: not used[name])]


_running: Counter[str] = Counter()
"""The number of unfinished calls of each path. It outlives the objects that started them."""
_running_lock = threading.Lock()


def is_idle(path: DiskPath) -> bool:
    """Return whether this process has no unfinished call on the path."""
    return not _running[path.name]


class Call[T]:
    """A function of a path that runs on a thread of its own. ``wake`` is set when it has finished."""

    def __init__(self, path: DiskPath, function: Callable[[DiskPath], T], wake: threading.Event | None = None) -> None:
        self.path = path
        self.error: Exception | None = None
        self._value: T | None = None
        self._done = threading.Event()
        with _running_lock:
            _running[path.name] += 1
        threading.Thread(target=self._run, args=(function, wake), name=f"path-{path.name}", daemon=True).start()

    def _run(self, function: Callable[[DiskPath], T], wake: threading.Event | None) -> None:
        try:
            self._value = function(self.path)
        except Exception as error:  # noqa: BLE001 -- ``result`` raises it
            self.error = error.with_traceback(None)
        with _running_lock:
            _running[self.path.name] -= 1
        self._done.set()
        if wake is not None:
            wake.set()

    def wait(self, limit_s: float | None) -> bool:
        """Return whether the call has finished within this time."""
        return self._done.wait(limit_s)

    @property
    def succeeded(self) -> bool:
        """Whether it has finished without an error."""
        return self._done.is_set() and self.error is None

    @property
    def is_unsupported(self) -> bool:
        """Whether the disk has rejected the command as unknown."""
        return isinstance(self.error, OSError) and self.error.errno == errno.EOPNOTSUPP

    def result(self, limit_s: float | None = None) -> T:
        """Wait for the function's result, or raise its error. Raises TimeoutError after ``limit_s``."""
        if not self.wait(limit_s):
            raise TimeoutError(errno.ETIMEDOUT, f"the path {self.path.name} does not answer")
        if self.error is not None:
            raise self.error
        return cast(T, self._value)


def call_all[T](
    paths: Sequence[DiskPath], function: Callable[[DiskPath], T], *, grace_s: float, limit_s: float = ANSWER_LIMIT_S
) -> list[Call[T]]:
    """Call the function on all paths at once. After the first success, the others have ``grace_s`` to finish."""
    wake = threading.Event()
    calls, until_s = [Call(path, function, wake) for path in paths], time.monotonic() + limit_s
    while not all(each.wait(0) for each in calls):
        if any(each.succeeded for each in calls):
            until_s = min(until_s, time.monotonic() + grace_s)
        if (left_s := until_s - time.monotonic()) <= 0:
            break
        wake.wait(left_s)
        wake.clear()
    return calls


def read_registrants(paths: Sequence[DiskPath]) -> Registrants:
    """Read the registrants through the path that answers first. Raises OSError."""
    return responders(paths, 0)[0].result()


def responders(paths: Sequence[DiskPath], grace_s: float, limit_s: float = ANSWER_LIMIT_S) -> list[Call[Registrants]]:
    """Read the registrants on all paths, and return the calls that succeeded, at least one. Raises OSError."""
    idle = [path for path in paths if is_idle(path)]
    calls = call_all(idle, lambda path: path.registrants(), grace_s=grace_s, limit_s=limit_s)
    if not any(each.succeeded for each in calls):
        # A path that was busy may have been so only for a moment.
        busy = [path for path in paths if path not in idle]
        calls += call_all(busy, lambda path: path.registrants(), grace_s=grace_s, limit_s=limit_s)
    if found := [each for each in calls if each.succeeded]:
        return found
    if any(each.is_unsupported for each in calls):
        raise OSError(errno.EOPNOTSUPP, "it has no persistent reservations")
    raise OSError(errno.EIO, "none of its paths answers")

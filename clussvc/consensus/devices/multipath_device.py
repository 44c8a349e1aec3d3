"""Quorum disk on a dm-multipath device, whose requests go to one path at a time.

The kernel needs seconds to give up a silent path, which is longer than a disk lease. This adapter therefore chooses the
path itself, and leaves one that is silent while another answers. Only the path in use has the node's key. The key moves
to the next path by a preemption, which fails if the node itself has been preempted, and which also makes the disk
reject whatever is still under way on the old path. See docs/decisions/disks.md.
"""

from __future__ import annotations

import contextlib
import errno
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from clussvc.consensus.devices.block_device import ExclusiveDevice
from clussvc.consensus.devices.iscsi import TEMPORARY_KEY_BIT
from clussvc.consensus.devices.shared_file import BUFFER_BYTES
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.quorum.disk.layout import SECTOR_BYTES
from clussvc.system.storage.multipath.gate import path_faults
from clussvc.system.storage.multipath.paths import ANSWER_LIMIT_S, Call, DiskPath, is_idle
from clussvc.system.storage.multipath.registration import is_registered, preempt
from clussvc.system.storage.protocols import scsi

PATIENCE_S: Final = 0.1
"""How long a request may take before the paths are compared, and how much later than another a path may answer."""
BYTES_PER_S_MIN: Final = 2_000_000
"""A large request delays all others on its path. The patience grows with its size, at this rate."""

_abandoned: dict[str, list[Call[None]]] = {}
"""The writes that were left on a silent path, by the name of the disk. They outlive the device that sent them."""


def move_key(path: DiskPath, key: int) -> bool:
    """Move a key, and its reservation if it has one, from all other paths to this one. Fails if no path has the key.

    The key itself is never registered unconditionally, so it cannot reappear on a node that has been preempted.
    """
    temporary = key ^ TEMPORARY_KEY_BIT
    if key not in path.registrants().keys or not path.send(scsi.REGISTER_AND_IGNORE, 0, temporary):
        return False
    if path.send(scsi.PREEMPT, temporary, key) and path.send(scsi.REGISTER, temporary, key):
        return True
    path.send(scsi.REGISTER_AND_IGNORE, 0, 0)
    return False


def _probe(path: DiskPath) -> bytes:
    """Read a sector. A standby path (ALUA) would answer a reservation command, but refuses this."""
    return path.read(0, SECTOR_BYTES)


class MultipathDevice(ExclusiveDevice):
    """A :class:`clussvc.model.ports.devices.QuorumDevice` on a multipath map of SCSI disks."""

    def __init__(
        self,
        path: str,
        paths: Callable[[], Sequence[DiskPath]],
        whole: DiskPath | None = None,
        patience_s: float = PATIENCE_S,
    ) -> None:
        """``paths`` lists the current paths, best first, and ``whole`` is the map. Raises like ExclusiveDevice."""
        super().__init__(path)
        self._paths, self._whole, self._patience_s = paths, whole, patience_s
        self._current: DiskPath | None = None
        self._key = 0
        self._key_is_on: DiskPath | None = None
        try:
            self.reservations = self._query(_registrants_if_supported) is not None
        except ClusterError:
            self.close()
            raise

    def path_problem(self) -> str:
        """See :class:`clussvc.model.ports.devices.HasPaths`."""
        return path_faults(self._path)

    def close(self) -> None:
        self._current = self._key_is_on = self._whole = None
        super().close()

    # --- Data ---------------------------------------------------------------------------------------------------------

    def read(self, sector: int, count: int) -> bytes:
        begin, end = sector * SECTOR_BYTES, (sector + count) * SECTOR_BYTES
        return b"".join(self._read(at, min(BUFFER_BYTES, end - at)) for at in range(begin, end, BUFFER_BYTES))

    def _read(self, at: int, size: int) -> bytes:
        return self._query(lambda path: path.read(at, size), size)

    def write(self, sector: int, data: bytes) -> None:
        if not self._key:
            # Without a key nothing could stop a write on a silent path, so the kernel has to see it through.
            super().write(sector, data)
            return
        if sector + len(data) // SECTOR_BYTES > self.sectors:
            raise ClusterError("device-lost", f"quorum disk {self._path} has shrunk")
        for at in range(0, len(data), BUFFER_BYTES):
            self._write(sector * SECTOR_BYTES + at, data[at : at + BUFFER_BYTES])

    def _write(self, at: int, data: bytes) -> None:
        def attempt(path: DiskPath) -> bool:
            call = Call(path, lambda path: path.write(at, data))
            if (other := self._better_path(call, len(data))) and self._cuts_off(other):
                _abandoned[self._path] = [*self._abandoned_writes(), call]
                # The write may have been executed, so it is reported as failed instead of being repeated.
                raise ClusterError("device-lost", f"the path {path.name} to quorum disk {self._path} does not respond")
            try:
                call.result()
            except OSError as error:
                if error.errno == errno.EBADE:
                    return False
                raise
            return True

        self._as_registrant(attempt, "write to")

    def _cuts_off(self, other: DiskPath) -> bool:
        """Move the key to another path, and return whether the disk now rejects the writes of the present one."""
        with contextlib.suppress(OSError):
            # Some disks share one registration between paths, and a disk that nobody has reserved accepts all writes.
            if other.registrants().holder and not is_registered(other, self._key):
                self._key_is_on = None
                if move_key(other, self._key):
                    self._current = self._key_is_on = other
                    return True
        return False

    def _abandoned_writes(self) -> list[Call[None]]:
        return [each for each in _abandoned.get(self._path, ()) if not each.wait(0)]

    # --- Reservations -------------------------------------------------------------------------------------------------

    def register(self, key: int) -> None:
        def attempt(path: DiskPath) -> None:
            if not path.send(scsi.REGISTER_AND_IGNORE, 0, key):
                raise self._conflict("register with")
            self._key, self._key_is_on = key, path

        self._on_some_path(attempt)

    def resume(self, key: int) -> None:
        self._key, self._key_is_on = key, None
        self._as_registrant(lambda path: True, "return to")

    def reserve(self, key: int) -> None:
        self._as_registrant(lambda path: path.send(scsi.RESERVE, key) or self._take_own_reservation(path), "reserve")

    def _take_own_reservation(self, path: DiskPath) -> bool:
        """Move the reservation to this path if the node holds it through another one."""
        return path.registrants().holder == self._key != 0 and path.send(scsi.PREEMPT, self._key, self._key)

    def preempt(self, key: int, victim: int) -> None:
        self._as_registrant(lambda path: preempt(path, key, victim), "take over")

    def release(self, key: int) -> None:
        # Only the reservation keeps an abandoned write from the disk. The next owner preempts it.
        if not self._abandoned_writes():
            self._on_some_path(lambda path: self._bring_key(path) and path.send(scsi.RELEASE, key))

    def clear(self, key: int) -> None:
        self._as_registrant(lambda path: path.send(scsi.CLEAR, key), "clear the reservations of")
        self._key, self._key_is_on = 0, None

    def unregister(self, key: int) -> None:
        self._on_some_path(lambda path: self._bring_key(path) and path.send(scsi.REGISTER_AND_IGNORE, 0, 0))
        self._key, self._key_is_on = 0, None

    def registrants(self) -> Registrants | None:
        return self._query(_registrants_if_supported)

    def _as_registrant(self, request: Callable[[DiskPath], bool], what: str) -> None:
        """Make a request on a path that has the key. The request returns False for a reservation conflict."""

        def attempt(path: DiskPath) -> bool:
            if not self._bring_key(path):
                return False
            if request(path):
                return True
            # A target may treat a connection that was restored as another initiator.
            self._key_is_on = None
            return self._bring_key(path) and request(path)

        if not self._on_some_path(attempt):
            raise self._conflict(what)

    def _bring_key(self, path: DiskPath) -> bool:
        if self._key and self._key_is_on is not path:
            if not (is_registered(path, self._key) or move_key(path, self._key)):
                return False
            self._key_is_on = path
        return True

    def _conflict(self, what: str) -> ClusterError:
        return ClusterError("reservation-conflict", f"quorum disk {self._path} refuses to let this node {what} it")

    # --- Choosing a path ----------------------------------------------------------------------------------------------

    def _query[T](self, request: Callable[[DiskPath], T], size: int = 0) -> T:
        """Make a request that changes nothing, and can therefore be left behind on a silent path."""

        def attempt(path: DiskPath) -> T:
            call = Call(path, request)
            return call.result(0 if self._better_path(call, size) else None)

        return self._on_some_path(attempt)

    def _on_some_path[T](self, attempt: Callable[[DiskPath], T]) -> T:
        """Try the current path, and after an OSError each other path that answers."""
        failure, tried = OSError(errno.EIO, "none of its paths answers"), set[str]()
        with self._converted_errors():
            while path := self._current or self._first_responder(tried, lambda: False):
                self._current = path
                try:
                    result = attempt(path)
                except OSError as error:
                    failure, self._current = error, None
                    tried.add(path.name)
                else:
                    self._check_name()
                    return result
            if self._whole is not None and is_idle(self._whole):
                # Some arrays activate a standby path only when the kernel asks them to, which takes a request.
                Call(self._whole, _probe)
            raise failure

    @contextlib.contextmanager
    def _converted_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise self._failure(error) from error

    def _better_path[T](self, call: Call[T], size: int) -> DiskPath | None:
        """Wait until the call has finished, or return another path that answers while the call's path does not."""
        patience_s, own = self._patience_s + size / BYTES_PER_S_MIN, None
        while not call.wait(patience_s):
            if own is None or own.wait(0):
                own = Call(call.path, _probe)
            with contextlib.suppress(OSError):
                if other := self._first_responder({call.path.name}, lambda: call.wait(0)):
                    own.wait(patience_s)
                    if not own.succeeded and not call.wait(0):
                        return other
        return None

    def _first_responder(self, excluded: set[str], is_needless: Callable[[], bool]) -> DiskPath | None:
        """Probe the paths in order, without waiting longer than the patience for any of them."""
        left = [path for path in self._paths() if path.name not in excluded]
        calls: list[Call[bytes]] = []
        wake, until_s = threading.Event(), time.monotonic() + ANSWER_LIMIT_S
        while (left or not all(each.wait(0) for each in calls)) and time.monotonic() < until_s and not is_needless():
            # A path with an unfinished request is not used: the key must not return to an abandoned write.
            if path := next(filter(is_idle, left), None):
                left.remove(path)
                calls.append(Call(path, _probe, wake))
            wake.wait(self._patience_s)
            wake.clear()
            if any(each.succeeded for each in calls):
                break
            if path is None and all(each.wait(0) for each in calls) and not any(map(is_idle, left)):
                break
        return next((each.path for each in calls if each.succeeded), None)


def _registrants_if_supported(path: DiskPath) -> Registrants | None:
    try:
        return path.registrants()
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:
            return None
        raise

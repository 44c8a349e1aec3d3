"""A disk with several paths from each node, and a multipath map with its gate."""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from clussvc.consensus.devices.multipath_device import MultipathDevice
from clussvc.model.ports.devices import Registrants
from clussvc.system.storage.protocols import scsi
from tests.adapters.consensus.devices.reservations import GOOD, Reservations

_numbers = itertools.count()
NEVER_S = 3_600.0
"""A patience that no test exhausts."""


class Target:
    """The disk. Its content is in ``file``."""

    def __init__(self, file: Path | None = None) -> None:
        self.state, self.file, self.lock = Reservations(), file, threading.Lock()
        self._nodes: dict[int, list[FakePath]] = {}

    def paths(self, node: int, count: int = 2) -> list[FakePath]:
        return self._nodes.setdefault(node, [FakePath(self) for _ in range(count)])

    @property
    def keys(self) -> list[int]:
        return sorted(self.state.keys.values())

    def open(self, node: int, patience_s: float = NEVER_S, *, rotate: bool = False) -> MultipathDevice:
        """Open it as a quorum disk. With ``rotate``, each call prefers another path than the one before."""
        paths, state = self.paths(node), self.state
        if rotate:
            paths.reverse()

        class Device(MultipathDevice):
            def _put(self, piece: memoryview, at: int) -> int:
                if not state.may_write(paths[0]):
                    raise OSError(errno.EBADE, os.strerror(errno.EBADE))
                return super()._put(piece, at)

        return Device(str(self.file), lambda: paths, None, patience_s)


class FakePath:
    """One nexus. ``before`` and ``after`` run around each request, and may block or raise."""

    def __init__(self, target: Target) -> None:
        self.name, self._target = f"path{next(_numbers)}", target
        self.before: Callable[[str], None] = lambda request: None
        self.after: Callable[[str], None] = lambda request: None

    @property
    def may_write(self) -> bool:
        return self._target.state.may_write(self)

    def fail(self) -> None:
        def refuse(request: str) -> None:
            raise OSError(errno.EIO, "the path is down")

        self.before = refuse

    def repair(self) -> None:
        self.before = lambda request: None

    @contextlib.contextmanager
    def silent(self) -> Iterator[list[str]]:
        """Hold all requests back, and deliver them after the block. Yields those that have been held so far."""
        returned, held = threading.Event(), []
        self.before = lambda request: held.append(request) or returned.wait()
        try:
            yield held
        finally:
            returned.set()

    @contextlib.contextmanager
    def _request(self, name: str) -> Iterator[Reservations]:
        self.before(name)
        with self._target.lock:
            yield self._target.state
        self.after(name)

    def registrants(self) -> Registrants:
        with self._request("query") as state:
            return Registrants(keys=tuple(state.keys.values()), holder=state.holding_key, generation=state.generation)

    def send(self, action: int, key: int, other: int = 0) -> bool:
        with self._request("send") as state:
            if action in (scsi.REGISTER, scsi.REGISTER_AND_IGNORE):
                return state.register(self, key, other, ignore=action == scsi.REGISTER_AND_IGNORE) == GOOD
            if action in (scsi.PREEMPT, scsi.PREEMPT_AND_ABORT):
                return state.preempt(self, key, other, abort=action == scsi.PREEMPT_AND_ABORT) == GOOD
            requests = {scsi.RESERVE: state.reserve, scsi.RELEASE: state.release, scsi.CLEAR: state.clear}
            return requests[action](self, key) == GOOD

    def read(self, at: int, size: int) -> bytes:
        with self._request("read"), self._target.file.open("rb") as file:
            if len(data := os.pread(file.fileno(), size, at)) < size:
                raise OSError(errno.EIO, "beyond the end")
            return data

    def write(self, at: int, data: bytes) -> None:
        with self._request("write"), self._target.file.open("r+b") as file:
            if not self.may_write:
                raise OSError(errno.EBADE, os.strerror(errno.EBADE))
            os.pwrite(file.fileno(), data, at)


class FakeGate:
    """Like PathGate, with the kernel's rule that a path is either in the map or claimed."""

    def __init__(self, paths: list[FakePath]) -> None:
        self._paths = {each.name: each for each in paths}
        self.in_map = dict.fromkeys(self._paths, True)
        self.outside: set[str] = set()
        self.claims: set[str] = set()

    def members(self) -> dict[str, bool]:
        return dict(self.in_map)

    def waiting(self) -> list[str]:
        return sorted(self.outside)

    def path(self, name: str) -> FakePath:
        return self._paths[name]

    def is_ours(self, name: str) -> bool:
        return name in self._paths

    def take_out(self, name: str) -> None:
        self.outside.add(name)
        del self.in_map[name]

    def let_in(self, name: str) -> None:
        assert name not in self.claims
        self.in_map[name] = True
        self.forget(name)

    def forget(self, name: str) -> None:
        self.outside.discard(name)

    @contextlib.contextmanager
    def claimed(self, name: str) -> Iterator[None]:
        if name in self.in_map:
            raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))
        self.claims.add(name)
        try:
            yield
        finally:
            self.claims.remove(name)

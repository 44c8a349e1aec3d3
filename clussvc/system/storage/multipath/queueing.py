"""Fails the requests that wait in a multipath map without any path (``queue_if_no_path``).

Such requests would reach the disk whenever a path returns, even after another node has taken over. They also block the
unmount, and the processes that made them cannot be killed.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from clussvc.system.storage.multipath.maps import MultipathMap

NO_PATH_LIMIT_S: Final = 30.0
"""How long requests may wait for a path while the node has its lease. A health check times out after the same time."""
ROUND_S: Final = 0.05


class QueueGuard:
    """Turns queueing off in a map that has no path, if ``is_urgent()`` or after NO_PATH_LIMIT_S.

    It does so in every round, because multipathd turns it on again. A map with a working path is left as it is.
    """

    def __init__(self, disks: Sequence[MultipathMap], is_urgent: Callable[[], bool]) -> None:
        self._disks, self._is_urgent = disks, is_urgent
        self._down_since_s: dict[MultipathMap, float] = {}
        self._turned_off: set[MultipathMap] = set()
        self._stopped = threading.Event()
        self._lock = threading.Lock()

    def start(self) -> None:
        """Run the first round, and start the thread."""
        self.check(time.monotonic())
        if self._disks:
            threading.Thread(target=self._run, name="queue-guard", daemon=True).start()

    def _run(self) -> None:
        while not self._stopped.wait(ROUND_S):
            self.check(time.monotonic())

    def check(self, now_s: float) -> None:
        """Run one round."""
        for disk in self._disks:
            with self._lock, contextlib.suppress(OSError):
                if self._stopped.is_set():
                    return
                if any(disk.paths().values()):
                    self._down_since_s.pop(disk, None)
                    self._restore(disk)
                    continue
                overdue = now_s - self._down_since_s.setdefault(disk, now_s) >= NO_PATH_LIMIT_S
                if (overdue or self._is_urgent()) and disk.queues():
                    self._turned_off.add(disk)
                    disk.set_queueing(queue=False)

    def stop(self) -> None:
        """End the thread, and restore the administrator's setting."""
        with self._lock:
            self._stopped.set()
            for disk in self._disks:
                with contextlib.suppress(OSError):
                    self._restore(disk)

    def _restore(self, disk: MultipathMap) -> None:
        if disk in self._turned_off:
            disk.set_queueing(queue=True)
            self._turned_off.discard(disk)


@contextlib.contextmanager
def without_queueing(disks: Sequence[MultipathMap]) -> Iterator[None]:
    """Fail requests instead of queueing them for the duration of the block."""
    guard = QueueGuard(disks, lambda: True)
    guard.start()
    try:
        yield
    finally:
        guard.stop()

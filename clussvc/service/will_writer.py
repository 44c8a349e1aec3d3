"""The last will of the running service: composed when it is admitted, and kept where its last monitor finds it."""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path

import structlog

from clussvc.resources.monitor.failsafe.last_will import write_will

log = structlog.get_logger()


class WillWriter:
    """See :mod:`clussvc.resources.monitor.failsafe.last_will`."""

    def __init__(self, run_dir: Path, compose: Callable[[int], bytes]) -> None:
        self._run_dir, self._compose = run_dir, compose
        self._incarnation: int | None = None
        self._targets: tuple[tuple[str, int], ...] = ()
        self._lock = threading.Lock()

    def set_incarnation(self, incarnation: int) -> None:
        """The end of this one is to be told when the service is dead."""
        self._incarnation = incarnation
        self.write()

    def set_targets(self, targets: tuple[tuple[str, int], ...]) -> None:
        """There the other nodes listen."""
        self._targets = targets
        self.write()

    def write(self) -> None:
        """Under the key that is in use now. For any thread."""
        try:
            with self._lock:
                if self._incarnation is not None:
                    write_will(self._run_dir, self._compose(self._incarnation), self._targets)
        except OSError as error:
            # Then the others wait for this node's silence when the service dies.
            log.warning("will.unwritten", because=error.strerror)

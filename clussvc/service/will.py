"""The last will of the running service: composed when it is admitted, and kept where its last monitor finds it."""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path

import structlog

from clussvc.resources.monitor.last_will import write_will

log = structlog.get_logger()


class Will:
    """See :mod:`clussvc.resources.monitor.last_will`."""

    def __init__(self, run_folder: Path, compose: Callable[[int], bytes]) -> None:
        self._run_folder, self._compose = run_folder, compose
        self._incarnation: int | None = None
        self._goes_to: tuple[tuple[str, int], ...] = ()
        self._lock = threading.Lock()

    def leave(self, incarnation: int) -> None:
        """The end of this one is to be told when the service is dead."""
        self._incarnation = incarnation
        self.write()

    def address(self, goes_to: tuple[tuple[str, int], ...]) -> None:
        """There the other nodes listen."""
        self._goes_to = goes_to
        self.write()

    def write(self) -> None:
        """Under the key that is in use now. For any thread."""
        try:
            with self._lock:
                if self._incarnation is not None:
                    write_will(self._run_folder, self._compose(self._incarnation), self._goes_to)
        except OSError as error:
            # Then the others wait for this node's silence when the service dies.
            log.warning("will.unwritten", because=error.strerror)

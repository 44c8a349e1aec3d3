"""Last will: a signed message that the last resource monitor sends to the other nodes if the service dies.

It saves them from waiting for the heartbeat timeout. It is composed when the node is admitted, and stored where the
monitor will find it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path

import structlog

from clussvc.monitor.failsafe.last_will import write_will

log = structlog.get_logger()


class WillWriter:
    """Keeps the last will up to date; see :mod:`clussvc.monitor.failsafe.last_will`."""

    def __init__(self, run_dir: Path, compose: Callable[[int], bytes]) -> None:
        self._run_dir, self._compose = run_dir, compose
        self._incarnation: int | None = None
        self._targets: tuple[tuple[str, int], ...] = ()
        self._lock = threading.Lock()

    def set_incarnation(self, incarnation: int) -> None:
        """Set the incarnation whose end is announced if the service dies."""
        self._incarnation = incarnation
        self.write()

    def set_targets(self, targets: tuple[tuple[str, int], ...]) -> None:
        """Set the addresses and ports of the other nodes."""
        self._targets = targets
        self.write()

    def write(self) -> None:
        """Write the will, signed with the current key. Thread-safe."""
        try:
            with self._lock:
                if self._incarnation is not None:
                    write_will(self._run_dir, self._compose(self._incarnation), self._targets)
        except OSError as error:
            message = "If this service dies, the other nodes notice it only after the heartbeat timeout."
            log.warning("will.unwritten", message=message, because=f"its notice cannot be stored: {error.strerror}")

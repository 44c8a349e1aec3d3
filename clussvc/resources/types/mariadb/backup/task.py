"""Background work that may hang on the repository or on the server, and must not hold up anything else."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Final

from clussvc.plugin.types import ClusterError, error_text

RETRY_S: Final = 10.0


class Task:
    """An action that runs in a thread, one run at a time, with growing pauses after failures."""

    def __init__(self, pause_max_s: float) -> None:
        self.is_running = False
        self.error = ""
        self.retry_s = 0.0
        self._pause_s = RETRY_S
        self._pause_max_s = pause_max_s

    @property
    def is_ready(self) -> bool:
        """Whether it may start."""
        return not self.is_running and time.monotonic() >= self.retry_s

    def start(self, action: Callable[[], None]) -> None:
        """Run the action once."""
        self.is_running = True
        threading.Thread(target=self._run, args=(action,), name="mariadb backup tool", daemon=True).start()

    def _run(self, action: Callable[[], None]) -> None:
        try:
            action()
        except (ClusterError, OSError) as error:
            self.error = error_text(error)
            self.retry_s = time.monotonic() + self._pause_s
            self._pause_s = min(2 * self._pause_s, self._pause_max_s)
        else:
            self.error = ""
            self._pause_s = RETRY_S
        finally:
            self.is_running = False

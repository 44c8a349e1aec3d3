"""Detects that the data directory was deleted or replaced under the running service.

Whatever the service writes afterwards is lost when it exits, so its writes are no longer durable. The journal notices
that at its next write; this check also works while nothing is written.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

POLL_INTERVAL_S: Final = 1.0


class DataDirWatch:
    """Periodically checks that a path still refers to the same file."""

    def __init__(self, file: Path, gone: Callable[[], None], *, interval_s: float = POLL_INTERVAL_S) -> None:
        """``gone`` is called once, in the watch's own thread. A file that does not exist now is not watched."""
        self._file = file
        self._gone = gone
        self._interval_s = interval_s
        self._known = _identity(file)
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="folder-watch", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop without waiting, since a check may hang on a dead disk."""
        self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.wait(self._interval_s) and self._known is not None:
            try:
                present = _identity(self._file)
            except OSError:
                # An I/O error does not mean that the directory is gone. The replicated log detects a failing disk.
                continue
            if present != self._known:
                self._gone()
                return


def _identity(file: Path) -> tuple[int, int] | None:
    """Return the device and inode of a file, or None if it is missing. Raises OSError if that cannot be determined."""
    try:
        found = file.stat()
    except FileNotFoundError, NotADirectoryError:
        return None
    return found.st_dev, found.st_ino

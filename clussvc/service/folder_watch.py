"""Notices that the data folder was deleted, or replaced by another one, under the running service.

What the service then writes is gone with its end, so it can promise nothing any more. The journal sees it when it is
written next; this also sees it while nothing is to be written.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

LOOK_S: Final = 1.0


class FolderWatch:
    """Looks every now and then whether the file is still the one that it was."""

    def __init__(self, file: Path, gone: Callable[[], None], *, look_s: float = LOOK_S) -> None:
        """``gone`` is called once, on a thread of its own. A file that is not there now is not watched."""
        self._file = file
        self._gone = gone
        self._look_s = look_s
        self._known = _identity(file)
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, name="folder-watch", daemon=True)

    def start(self) -> None:
        """Begin to look."""
        self._thread.start()

    def stop(self) -> None:
        """End. A look that hangs on a dead disk is not waited for."""
        self._ended.set()

    def _run(self) -> None:
        while not self._ended.wait(self._look_s) and self._known is not None:
            try:
                present = _identity(self._file)
            except OSError:
                # A disk that fails is not a folder that is gone; the log finds out.
                continue
            if present != self._known:
                self._gone()
                return


def _identity(file: Path) -> tuple[int, int] | None:
    """None if it is not there. Raises OSError when nobody can say."""
    try:
        found = file.stat()
    except (FileNotFoundError, NotADirectoryError):
        return None
    return found.st_dev, found.st_ino

"""The progress line."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Final, TextIO

from clussvc.model.user_input.text import width
from clussvc.plugin.commands.output.layout import cell, shortened
from cluster_cli.output.terminal import is_terminal, size

PROGRESS_AFTER_S: Final = 0.5
PROGRESS_INTERVAL_S: Final = 0.25


class Progress:
    """A line on a terminal that shows what a long operation is doing, and for how long. It is erased afterwards."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self.detail: Callable[[], str] = str
        """Returns what the operation is waiting for. It is called in the thread that draws the line."""

    def start(self, label: str) -> None:
        """Show the label if the operation takes longer than a moment. Without a terminal nothing is shown."""
        self.stop()
        if is_terminal(self._stream):
            self._stopped.clear()
            self._thread = threading.Thread(target=self._draw, args=(label,), daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Erase the line. Call this before anything else is printed."""
        if self._thread is not None:
            self._stopped.set()
            self._thread.join()
            self._thread = None

    def _draw(self, label: str) -> None:
        start_s, turns = time.monotonic(), 0
        while not self._stopped.wait(PROGRESS_INTERVAL_S if turns else PROGRESS_AFTER_S):
            mark = "|/-\\"[turns % 4]
            head, detail = f"{mark} {time.monotonic() - start_s:.0f}s", self.detail()
            text, columns = cell(f"{head} {label} {detail}").rstrip(), size(self._stream)[0] - 1
            if detail and width(text) > columns:
                text = cell(f"{head} {detail}")  # The label only repeats the command.
            print(f"\r{shortened(text, columns)}\x1b[K", end="", file=self._stream, flush=True)
            turns += 1
        if turns:
            print("\r\x1b[K", end="", file=self._stream, flush=True)

"""Colour, tables that fit their content, and the progress line."""

from __future__ import annotations

import itertools
import os
import threading
import time
from collections.abc import Callable, Sequence
from typing import Final, TextIO

from clussvc.model.user_input.text import sanitize, width

Paint = Callable[[str, str], str]
"""Returns a text in the colour of a state or health, which is the second argument."""

_COLOURS: Final = {
    **dict.fromkeys(("ok", "online", "up"), "32"),
    **dict.fromkeys(("degraded", "paused", "pending", "partially online", "suspended", "joining", "unknown"), "33"),
    **dict.fromkeys(("online pending", "offline pending", "partitioned"), "33"),
    **dict.fromkeys(("failed", "down", "unreachable", "no quorum"), "1;31"),
    "heading": "1",
}
_STATE_COLUMNS: Final = ("STATE", "HEALTH")
"""The columns that get colours and are never cut."""

PROGRESS_AFTER_S: Final = 0.5
PROGRESS_INTERVAL_S: Final = 0.25


def is_terminal(stream: TextIO) -> bool:
    """Return whether the stream is a terminal that understands escape sequences."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


def plain(text: str, tone: str) -> str:
    """Return the text without colour."""
    return text


def coloured(text: str, tone: str) -> str:
    """Return the text with the escape sequences of the tone's colour, if it has one."""
    colour = _COLOURS.get(tone.casefold())
    return f"\x1b[{colour}m{text}\x1b[0m" if colour and text else text


def painter(stream: TextIO) -> Paint:
    """Use colour on a terminal, unless NO_COLOR is set and not empty."""
    return coloured if is_terminal(stream) and not os.environ.get("NO_COLOR") else plain


def size(stream: TextIO) -> tuple[int, int]:
    """Return the columns and lines of the terminal; 80 by 24 if the stream is none."""
    try:
        columns, lines = os.get_terminal_size(stream.fileno())
    except (OSError, ValueError):
        return 80, 24
    return columns or 80, lines or 24


def cell(value: object) -> str:
    """Return a value as one line without control characters."""
    text = "" if value is None else str(value)
    return text if text.isascii() and text.isprintable() else sanitize(text.replace("\n", " "), keep="")


def shortened(text: str, columns: int | None) -> str:
    """Cut a text to that many columns, and mark the cut. None means no limit."""
    if columns is None or width(text) <= columns:
        return text
    kept = sum(used <= columns - 3 for used in itertools.accumulate(map(width, text[:columns])))
    return f"{text[:kept]}..."


def table(
    header: Sequence[str], rows: Sequence[Sequence[object]], paint: Paint, columns: int | None = None
) -> list[str]:
    """Format a table. If it is wider than ``columns``, its widest columns are cut, except those of state and health."""
    cells = [[cell(each) or "-" for each in row] for row in (header, *rows)]
    widths = [max(width(row[at]) for row in cells) for at in range(len(header))]
    cuttable = [at for at, title in enumerate(header) if title not in _STATE_COLUMNS]
    while columns is not None and sum(widths) + 2 * (len(widths) - 1) > columns:
        widest = max(cuttable, key=widths.__getitem__)
        if widths[widest] <= 4:
            break
        widths[widest] -= 1
    lines = []
    for row in cells:
        parts = []
        for title, text, room in zip(header, row, widths, strict=True):
            tone = "heading" if row is cells[0] else text if title in _STATE_COLUMNS else ""
            short = shortened(text, None if columns is None else room)
            parts.append(paint(short, tone) + " " * (room - width(short)))
        lines.append("  ".join(parts).rstrip())
    return lines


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

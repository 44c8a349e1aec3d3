"""The curses front end of ``cluster monitor``. It redraws only what changed, and sleeps until a key or new data.

This is the interactive text user interface (TUI).
"""

from __future__ import annotations

import curses
import os
import select
import signal
import sys
from collections.abc import Callable, Mapping
from typing import Final

from cluster_cli.monitor.feed import Feed
from cluster_cli.monitor.layout import FRESH_S, Cursor, MonitorData, Row, Style, page

TICK_S = 1.0
"""How often the age of stale data is redrawn."""
ESCAPE_MS = 100
"""Time for all characters of an escape sequence to arrive, even over a slow connection."""
ESCAPE: Final = 27
COLOURS: Final = {Style.GOOD: curses.COLOR_GREEN, Style.BAD: curses.COLOR_RED}


class Terminal:
    """Draws the overview or a group's explanation, and handles keys."""

    def __init__(self, feed: Feed, explain: Callable[[str], str]) -> None:
        self._feed = feed
        self._explain = explain
        self._cursor = Cursor()
        self._data: MonitorData = feed.snapshot()

    def run(self) -> None:
        """Run until the user quits. Raises curses.error if the terminal is not supported."""
        curses.wrapper(self._loop)

    def _loop(self, window: curses.window) -> None:
        styles = _styles()
        curses.set_escdelay(ESCAPE_MS)
        window.nodelay(True)
        # Without this handler, a resize would be noticed only at the next key press.
        signal.signal(signal.SIGWINCH, lambda *_: self._feed.wake())
        while True:
            self._data = self._feed.snapshot()
            self._draw(window, styles)
            left_s = FRESH_S - self._data.age_s
            select.select([sys.stdin, self._feed], [], [], left_s if left_s > 0 else TICK_S)
            while (key := window.getch()) != curses.ERR:
                if not self._press(key):
                    return

    def _draw(self, window: curses.window, styles: Mapping[Style, int]) -> None:
        columns, rows = os.get_terminal_size(sys.stdout.fileno())
        if window.getmaxyx() != (rows, columns):
            curses.resizeterm(rows, columns)
        window.erase()
        # Leave the last column empty: writing to its last row would scroll the terminal.
        for number, row in enumerate(page(self._data, self._cursor, columns=columns - 1, rows=rows)):
            _write(window, number, row, styles)
        window.refresh()

    def _press(self, key: int) -> bool:
        """Handle a key. Returns False to quit."""
        cursor, lines = self._cursor, self._data.page["lines"]
        if key in (ord("q"), ESCAPE):
            leaving = not cursor.text
            cursor.text = []
            return not leaving
        steps = {
            curses.KEY_UP: -1,
            ord("k"): -1,
            curses.KEY_DOWN: 1,
            ord("j"): 1,
            curses.KEY_PPAGE: -10,
            curses.KEY_NPAGE: 10,
            curses.KEY_HOME: -len(lines) - len(cursor.text),
            curses.KEY_END: len(lines) + len(cursor.text),
        }
        if key in steps and cursor.text:
            cursor.text_line = min(max(0, cursor.text_line + steps[key]), len(cursor.text) - 1)
        elif key in steps:
            cursor.line = min(max(0, cursor.line + steps[key]), max(0, len(lines) - 1))
        elif key in (curses.KEY_LEFT, curses.KEY_RIGHT):
            step = 1 if key == curses.KEY_RIGHT else -1
            cursor.node = min(max(0, cursor.node + step), len(self._data.page["nodes"]) - 1)
        elif key in (ord("\n"), ord("\r"), curses.KEY_ENTER, ord("e")) and cursor.line < len(lines):
            cursor.text = self._explain(lines[cursor.line]["group"]).split("\n")
            cursor.text_line = 0
        return True


def _write(window: curses.window, number: int, row: Row, styles: Mapping[Style, int]) -> None:
    for cell in row:
        try:
            window.addstr(number, cell.column, cell.text, styles[cell.style])
        except curses.error:
            continue  # The terminal has just shrunk; the next redraw will fit.


def _styles() -> dict[Style, int]:
    found = {
        Style.PLAIN: curses.A_NORMAL,
        Style.HEAD: curses.A_BOLD,
        Style.GOOD: curses.A_BOLD,
        Style.BAD: curses.A_BOLD,
        Style.FAINT: curses.A_NORMAL,
        Style.SELECTED: curses.A_REVERSE,
    }
    if not curses.has_colors():
        return found
    # Otherwise curses draws everything white on black.
    curses.use_default_colors()
    if os.environ.get("NO_COLOR"):
        return found
    for number, (style, colour) in enumerate(COLOURS.items(), start=1):
        curses.init_pair(number, colour, -1)
        found[style] |= curses.color_pair(number)
    return found

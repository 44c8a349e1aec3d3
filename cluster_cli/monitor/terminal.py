"""Shows the page with curses, which sends only what has changed, and waits for keys and news without doing anything."""

from __future__ import annotations

import curses
import os
import select
import signal
import sys
from collections.abc import Callable, Mapping
from typing import Final

from cluster_cli.monitor.feed import Feed
from cluster_cli.monitor.picture import FRESH_S, Chosen, Row, Seen, Style, page

TICK_S = 1.0
"""How often the age of an old answer is told."""
ESCAPE_MS = 100
"""A key that sends several characters has sent them by then, over a slow line as well."""
ESCAPE: Final = 27
COLOURS: Final = {Style.GOOD: curses.COLOR_GREEN, Style.BAD: curses.COLOR_RED}


class Terminal:
    """The page, its keys, and the explanation of a group."""

    def __init__(self, feed: Feed, explain: Callable[[str], str]) -> None:
        self._feed = feed
        self._explain = explain
        self._chosen = Chosen()
        self._seen: Seen = feed.seen()

    def run(self) -> None:
        """Until somebody leaves. Raises curses.error where the terminal cannot do it."""
        curses.wrapper(self._loop)

    def _loop(self, window: curses.window) -> None:
        styles = _styles()
        curses.set_escdelay(ESCAPE_MS)
        window.nodelay(True)
        # Without a handler of ours the size would be looked at with the next key only.
        signal.signal(signal.SIGWINCH, lambda *_: self._feed.wake())
        while True:
            self._seen = self._feed.seen()
            self._draw(window, styles)
            left_s = FRESH_S - self._seen.age_s
            select.select([sys.stdin, self._feed], [], [], left_s if left_s > 0 else TICK_S)
            while (key := window.getch()) != curses.ERR:
                if not self._press(key):
                    return

    def _draw(self, window: curses.window, styles: Mapping[Style, int]) -> None:
        columns, rows = os.get_terminal_size(sys.stdout.fileno())
        if window.getmaxyx() != (rows, columns):
            curses.resizeterm(rows, columns)
        window.erase()
        # The last column stays empty: behind its last row a terminal would scroll.
        for number, row in enumerate(page(self._seen, self._chosen, columns=columns - 1, rows=rows)):
            _write(window, number, row, styles)
        window.refresh()

    def _press(self, key: int) -> bool:
        """Whether to go on."""
        chosen, lines = self._chosen, self._seen.page["lines"]
        if key in (ord("q"), ESCAPE):
            leaving = not chosen.text
            chosen.text = []
            return not leaving
        steps = {
            curses.KEY_UP: -1,
            ord("k"): -1,
            curses.KEY_DOWN: 1,
            ord("j"): 1,
            curses.KEY_PPAGE: -10,
            curses.KEY_NPAGE: 10,
            curses.KEY_HOME: -len(lines) - len(chosen.text),
            curses.KEY_END: len(lines) + len(chosen.text),
        }
        if key in steps and chosen.text:
            chosen.text_line = min(max(0, chosen.text_line + steps[key]), len(chosen.text) - 1)
        elif key in steps:
            chosen.line = min(max(0, chosen.line + steps[key]), max(0, len(lines) - 1))
        elif key in (curses.KEY_LEFT, curses.KEY_RIGHT):
            step = 1 if key == curses.KEY_RIGHT else -1
            chosen.node = min(max(0, chosen.node + step), len(self._seen.page["nodes"]) - 1)
        elif key in (ord("\n"), ord("\r"), curses.KEY_ENTER, ord("e")) and chosen.line < len(lines):
            chosen.text = self._explain(lines[chosen.line]["group"]).split("\n")
            chosen.text_line = 0
        return True


def _write(window: curses.window, number: int, row: Row, styles: Mapping[Style, int]) -> None:
    for cell in row:
        try:
            window.addstr(number, cell.column, cell.text, styles[cell.style])
        except curses.error:
            continue  # The terminal became smaller at this moment; the next picture fits.


def _styles() -> dict[Style, int]:
    found = {
        Style.PLAIN: curses.A_NORMAL,
        Style.HEAD: curses.A_BOLD,
        Style.GOOD: curses.A_BOLD,
        Style.BAD: curses.A_BOLD,
        Style.FAINT: curses.A_NORMAL,
        Style.CHOSEN: curses.A_REVERSE,
    }
    if not curses.has_colors():
        return found
    # Else it would paint everything white on black.
    curses.use_default_colors()
    if os.environ.get("NO_COLOR"):
        return found
    for number, (style, colour) in enumerate(COLOURS.items(), start=1):
        curses.init_pair(number, colour, -1)
        found[style] |= curses.color_pair(number)
    return found

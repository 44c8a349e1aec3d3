"""Colour, tables that fit their content, and the progress line."""

from __future__ import annotations

import itertools
import os
import re
import sys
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


def printable(text: str) -> str:
    """Remove control characters, which a resource could send to the terminal, but keep our own colours."""
    if not is_terminal(sys.stdout):
        return sanitize(text)
    parts = re.split(rf"(\x1b\[(?:{'|'.join({'0', *_COLOURS.values()})})m)", text)
    return "".join(part if position % 2 else sanitize(part) for position, part in enumerate(parts))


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

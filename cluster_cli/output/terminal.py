"""What depends on the terminal: colours, and its size."""

from __future__ import annotations

import os
import re
import sys
from typing import Final, TextIO

from clussvc.model.user_input.text import sanitize
from clussvc.plugin.commands.output.layout import Paint, plain

_COLOURS: Final = {
    **dict.fromkeys(("ok", "online", "up"), "32"),
    **dict.fromkeys(("degraded", "paused", "pending", "partially online", "suspended", "joining", "unknown"), "33"),
    **dict.fromkeys(("online pending", "offline pending", "partitioned"), "33"),
    **dict.fromkeys(("failed", "down", "unreachable", "no quorum"), "1;31"),
    "heading": "1",
}


def is_terminal(stream: TextIO) -> bool:
    """Return whether the stream is a terminal that understands escape sequences."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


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
    except OSError, ValueError:
        return 80, 24
    return columns or 80, lines or 24

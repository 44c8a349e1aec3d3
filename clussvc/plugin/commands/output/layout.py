"""Colour, tables that fit their content, and the progress line."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from clussvc.model.user_input.text import sanitize, width
from clussvc.plugin.commands.output import layout

Paint = Callable[[str, str], str]
"""Returns a text in the colour of a state or health, which is the second argument."""

_STATE_COLUMNS: Final = ("STATE", "HEALTH")
"""The columns that get colours and are never cut."""


def plain(text: str, tone: str) -> str:
    """Return the text without colour."""
    return text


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


def text(value: object) -> str:
    """Format a value or a list of values."""
    return layout.cell(", ".join(map(str, value)) if isinstance(value, list) else value)


def facts(pairs: Iterable[tuple[str, object]], paint: layout.Paint) -> list[str]:
    """Format labels with their values, aligned. Empty values are left out."""
    shown = [(f"{label}:", text(value)) for label, value in pairs if text(value)]
    room = max((len(label) for label, _ in shown), default=0)
    return [
        f"{label:<{room}} {paint(value, value if label in ('State:', 'Health:') else '')}" for label, value in shown
    ]

"""The page as cells with their places, for a terminal of any size: no terminal is touched here.

Each cell has a column of its own. So a name whose letters a terminal draws wider or narrower than Unicode says, or from
right to left, moves nothing beside it. Colours only repeat what words say.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto, unique
from typing import Any, Final

from clussvc.model.text import harmless, width

FRESH_S = 8.0
"""An answer is the present for so long: the next one is under way."""
NAME_COLUMNS_MAX = 24
PLACE_COLUMNS = 12
EVENTS_SHOWN = 8
GROUPS_SHOWN_MIN = 5
KEYS: Final = "q quit   up, down choose a group   Enter explain it   left, right other nodes"
KEYS_OF_TEXT: Final = "q, Esc back   up, down read on"


@unique
class Style(Enum):
    """How a cell looks where there are colours, or at least bold letters."""

    PLAIN = auto()
    HEAD = auto()
    GOOD = auto()
    BAD = auto()
    FAINT = auto()
    CHOSEN = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """Some text at its column."""

    column: int
    text: str
    style: Style = Style.PLAIN


Row = tuple[Cell, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """What a node has told."""

    status: Mapping[str, Any]
    page: Mapping[str, Any]
    events: Sequence[Mapping[str, Any]] = ()
    age_s: float = 0.0
    trouble: str = ""
    """Why nothing newer came."""


@dataclass(slots=True)
class Chosen:
    """Where the reader is."""

    line: int = 0
    node: int = 0
    """The first column of nodes that is shown."""
    text: list[str] = field(default_factory=list)
    """An explanation that is read instead of the page."""
    text_line: int = 0


def page(seen: Seen, chosen: Chosen, *, columns: int, rows: int) -> list[Row]:
    """The page within a terminal, with the keys in its last row."""
    if chosen.text:
        shown = [line(each) for each in chosen.text[chosen.text_line : chosen.text_line + rows - 1]]
        return _filled(shown, rows, KEYS_OF_TEXT, columns)
    head = _head(seen, columns, rows_max=2)
    # A blank row, two for the nodes, a blank one, and the keys.
    left = rows - len(head) - 5
    lines = seen.page["lines"]
    count = max(1, min(len(lines), max(GROUPS_SHOWN_MIN, left - min(EVENTS_SHOWN, len(seen.events)))))
    first = min(max(0, chosen.line - count // 2), max(0, len(lines) - count))
    matrix = _matrix(seen.page, range(first, min(first + count, len(lines))), chosen, columns)
    room = max(0, left - count)
    events = [_event(each) for each in seen.events[len(seen.events) - min(room, EVENTS_SHOWN, len(seen.events)) :]]
    return _filled([*head, (), *matrix, (), *events], rows, KEYS, columns)


def plain(seen: Seen) -> list[str]:
    """The whole page as lines of text, for what is no terminal."""
    needed = _name_columns(seen.page) + PLACE_COLUMNS * len(seen.page["nodes"])
    columns = max(80, needed)
    matrix = _matrix(seen.page, range(len(seen.page["lines"])), Chosen(line=-1), columns)
    rows = [*_head(seen, 80, rows_max=1_000), (), *matrix, (), *map(_event, seen.events[-EVENTS_SHOWN:])]
    return [_as_text(row) for row in rows]


def line(text: str, style: Style = Style.PLAIN) -> Row:
    """A row of one text."""
    return (Cell(column=0, text=shown(text), style=style),)


def shown(text: str) -> str:
    """In one row, and without what would command the terminal."""
    return harmless(text.replace("\n", " ").replace("\t", " "), keep="")


def cut(text: str, columns: int) -> str:
    """As much of a text as fits, with a sign where something is missing."""
    if width(text) <= columns:
        return text
    kept = ""
    for char in text:
        if width(kept + char) > columns - 1:
            break
        kept += char
    return f"{kept}…" if columns > 0 else ""


def wrapped(text: str, columns: int, rows_max: int) -> list[str]:
    """A sentence in a few rows, broken between words; the last row is cut."""
    rows: list[str] = []
    rest = shown(text).split()
    while rest and len(rows) < rows_max - 1:
        row = rest.pop(0)
        while rest and width(row) + 1 + width(rest[0]) <= columns:
            row += f" {rest.pop(0)}"
        rows.append(cut(row, columns))
    return [*rows, cut(" ".join(rest), columns)] if rest else rows


def _filled(found: Sequence[Row], rows: int, keys: str, columns: int) -> list[Row]:
    """Exactly so many rows, each no wider than the terminal."""
    kept = [*found[: max(0, rows - 1)], *([()] * (rows - 1 - len(found))), line(keys, Style.FAINT)]
    return [tuple(_within(row, columns)) for row in kept]


def _within(row: Row, columns: int) -> Iterator[Cell]:
    for cell in row:
        if cell.column < columns:
            yield Cell(column=cell.column, text=cut(cell.text, columns - cell.column), style=cell.style)


def _head(seen: Seen, columns: int, *, rows_max: int) -> list[Row]:
    status, outlook = seen.status, seen.page["any_node_may_fail"]
    troubled = any(each["troubled"] for each in seen.page["lines"])
    first = wrapped(f"{status['name']}: {seen.page['sentence']}", columns, rows_max)
    safe = "yes" if outlook["safe"] else f"no, because: {' '.join(outlook['because'])}"
    second = wrapped(f"Any one node may fail: {safe}", columns, rows_max)
    return [
        *(line(each, Style.BAD if troubled else Style.HEAD) for each in first),
        *(line(each, Style.PLAIN if outlook["safe"] else Style.BAD) for each in second),
        *(line(each, style) for each, style in _whose(seen, columns)),
    ]


def _whose(seen: Seen, columns: int) -> Iterator[tuple[str, Style]]:
    """Whose view it is, how old, and whether it can be believed."""
    status = seen.status
    age = "now" if seen.age_s < FRESH_S else f"{seen.age_s:.0f} s ago"
    sure = status["holds_quorum"] and status["phase"] == "member"
    quorum = "with quorum" if status["holds_quorum"] else "WITHOUT QUORUM, so this may be old"
    phase = "" if status["phase"] == "member" else f"; it is {status['phase']}"
    note = f" ({status['note']})" if status["note"] else ""
    text = f"Seen by {status['node']} {age}, {quorum}{phase}{note}"
    fresh = seen.age_s < FRESH_S
    yield from ((each, Style.FAINT if sure and fresh else Style.BAD) for each in wrapped(text, columns, 2))
    if seen.trouble:
        yield from ((each, Style.BAD) for each in wrapped(seen.trouble, columns, 3))


def _name_columns(page: Mapping[str, Any]) -> int:
    widest = max((width(shown(each["group"])) for each in page["lines"]), default=0)
    return min(max(widest, len("Group")), NAME_COLUMNS_MAX) + 2


def _matrix(page: Mapping[str, Any], lines: Iterable[int], chosen: Chosen, columns: int) -> Iterator[Row]:
    left = _name_columns(page)
    fitting = max(1, (columns - left) // PLACE_COLUMNS)
    first = min(chosen.node, max(0, len(page["nodes"]) - fitting))
    nodes = range(first, min(first + fitting, len(page["nodes"])))
    at = {node: left + PLACE_COLUMNS * place for place, node in enumerate(nodes)}

    def name(node: int) -> str:
        more = (node == nodes[-1] and node + 1 < len(page["nodes"])) or (node == nodes[0] and node > 0)
        return cut(shown(page["nodes"][node]), PLACE_COLUMNS - 3) + (" ~" if more else "")

    yield (
        Cell(column=0, text="Group", style=Style.HEAD),
        *(Cell(column=at[node], text=name(node), style=Style.HEAD) for node in nodes),
    )
    states = page["node_states"]
    yield tuple(
        Cell(column=at[node], text=states[node], style=Style.FAINT if states[node] == "Up" else Style.BAD)
        for node in nodes
    )
    for number in lines:
        group = page["lines"][number]
        style = Style.CHOSEN if number == chosen.line else Style.BAD if group["troubled"] else Style.PLAIN
        yield (
            Cell(column=0, text=cut(shown(group["group"]), left - 2), style=style),
            *(_place(group["places"][node], at[node]) for node in nodes),
        )


def _place(word: str, column: int) -> Cell:
    """The state of a group where it is stands out by its letters."""
    if word == "-" or word.islower():
        return Cell(column=column, text=word, style=Style.FAINT)
    text = "PARTLY" if word == "Partially Online" else word.upper()
    good = {"Online": Style.GOOD, "Offline": Style.PLAIN, "Pending": Style.HEAD}
    return Cell(column=column, text=text, style=good.get(word, Style.BAD))


def _event(event: Mapping[str, Any]) -> Row:
    at = time.strftime("%m-%d %H:%M:%S", time.gmtime(event["at_ms"] // 1000))
    bad = event["severity"] in ("error", "warning")
    return (
        Cell(column=0, text=at, style=Style.FAINT),
        Cell(column=len(at) + 2, text=shown(event["message"]), style=Style.BAD if bad else Style.PLAIN),
    )


def _as_text(row: Row) -> str:
    text = ""
    for cell in row:
        text += " " * (cell.column - width(text)) + cell.text
    return text.rstrip()

"""Layout of ``cluster monitor``: rows of positioned cells for a terminal of any size. Does no terminal I/O.

Each cell has its own column. So a name that a terminal draws wider or narrower than Unicode specifies, or from right to
left, does not shift its neighbours. Colours only repeat what the text says.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto, unique
from typing import Any, Final

from clussvc.model.service_log.lines import format_age
from clussvc.model.states import NodePhase
from clussvc.model.user_input.text import sanitize, width

FRESH_S = 8.0
"""Data up to this age is shown as current, because the next poll is still under way."""
NAME_COLUMNS_MAX = 24
NODE_CELL_COLUMNS = 12
EVENTS_SHOWN = 8
GROUPS_SHOWN_MIN = 5
KEYS: Final = "q quit   up, down select a group   Enter explain it   left, right more nodes"
KEYS_OF_TEXT: Final = "q, Esc back   up, down scroll"


@unique
class Style(Enum):
    """The appearance of a cell on a terminal with colours or bold text."""

    PLAIN = auto()
    HEAD = auto()
    GOOD = auto()
    BAD = auto()
    FAINT = auto()
    SELECTED = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """A text at a column."""

    column: int
    text: str
    style: Style = Style.PLAIN


Row = tuple[Cell, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorData:
    """The data that a node reported."""

    status: Mapping[str, Any]
    page: Mapping[str, Any]
    events: Sequence[Mapping[str, Any]] = ()
    age_s: float = 0.0
    problem: str = ""
    """Why no newer data arrived."""


@dataclass(slots=True)
class Cursor:
    """The user's selection and scroll position."""

    line: int = 0
    node: int = 0
    """The first node column that is shown."""
    text: list[str] = field(default_factory=list)
    """An explanation that is shown instead of the overview."""
    text_line: int = 0


def page(data: MonitorData, cursor: Cursor, *, columns: int, rows: int) -> list[Row]:
    """Lay out the overview for a terminal, with the key help in the last row."""
    if cursor.text:
        shown = [line(each) for each in cursor.text[cursor.text_line : cursor.text_line + rows - 1]]
        return _filled(shown, rows, KEYS_OF_TEXT, columns)
    head = _head(data, columns, rows_max=2)
    # Reserve a blank row, two rows for the nodes, another blank row, and the key help.
    left = rows - len(head) - 5
    lines = data.page["lines"]
    count = max(1, min(len(lines), max(GROUPS_SHOWN_MIN, left - min(EVENTS_SHOWN, len(data.events)))))
    first = min(max(0, cursor.line - count // 2), max(0, len(lines) - count))
    matrix = _matrix(data.page, range(first, min(first + count, len(lines))), cursor, columns)
    room = max(0, left - count)
    events = [_event(each) for each in data.events[len(data.events) - min(room, EVENTS_SHOWN, len(data.events)) :]]
    return _filled([*head, (), *matrix, (), *events], rows, KEYS, columns)


def plain(data: MonitorData) -> list[str]:
    """Return the whole overview as lines of text, for output that is not a terminal."""
    needed = _name_columns(data.page) + NODE_CELL_COLUMNS * len(data.page["nodes"])
    columns = max(80, needed)
    matrix = _matrix(data.page, range(len(data.page["lines"])), Cursor(line=-1), columns)
    rows = [*_head(data, 80, rows_max=1_000), (), *matrix, (), *map(_event, data.events[-EVENTS_SHOWN:])]
    return [_as_text(row) for row in rows]


def line(text: str, style: Style = Style.PLAIN) -> Row:
    """Return a row with a single cell."""
    return (Cell(column=0, text=shown(text), style=style),)


def shown(text: str) -> str:
    """Return the text on one line and without terminal control characters."""
    return sanitize(text.replace("\n", " ").replace("\t", " "), keep="")


def cut(text: str, columns: int) -> str:
    """Truncate a text to the width, with an ellipsis if anything was cut."""
    if width(text) <= columns:
        return text
    kept = ""
    for char in text:
        if width(kept + char) > columns - 1:
            break
        kept += char
    return f"{kept}…" if columns > 0 else ""


def wrapped(text: str, columns: int, rows_max: int) -> list[str]:
    """Wrap a text between words into at most ``rows_max`` rows. The last row is truncated."""
    rows: list[str] = []
    rest = shown(text).split()
    while rest and len(rows) < rows_max - 1:
        row = rest.pop(0)
        while rest and width(row) + 1 + width(rest[0]) <= columns:
            row += f" {rest.pop(0)}"
        rows.append(cut(row, columns))
    return [*rows, cut(" ".join(rest), columns)] if rest else rows


def _filled(found: Sequence[Row], rows: int, keys: str, columns: int) -> list[Row]:
    """Pad or cut to exactly ``rows`` rows, each no wider than the terminal."""
    kept = [*found[: max(0, rows - 1)], *([()] * (rows - 1 - len(found))), line(keys, Style.FAINT)]
    return [tuple(_within(row, columns)) for row in kept]


def _within(row: Row, columns: int) -> Iterator[Cell]:
    for cell in row:
        if cell.column < columns:
            yield Cell(column=cell.column, text=cut(cell.text, columns - cell.column), style=cell.style)


def _head(data: MonitorData, columns: int, *, rows_max: int) -> list[Row]:
    status, outlook = data.status, data.page["any_node_may_fail"]
    troubled = data.page.get("health") == "failed" or any(each["troubled"] for each in data.page["lines"])
    first = wrapped(f"{status['name']}: {data.page['sentence']}", columns, rows_max)
    safe = "yes" if outlook["safe"] else f"no, because: {' '.join(outlook['because'])}"
    second = wrapped(f"Tolerates one node failure: {safe}", columns, rows_max)
    problems = [row for each in data.page.get("problems", ())[:rows_max] for row in wrapped(each, columns, rows_max)]
    return [
        *(line(each, Style.BAD if troubled else Style.HEAD) for each in first),
        *(line(each, Style.BAD) for each in problems),
        *(line(each, Style.PLAIN if outlook["safe"] else Style.BAD) for each in second),
        *(line(each, style) for each, style in _source_lines(data, columns)),
    ]


def _source_lines(data: MonitorData, columns: int) -> Iterator[tuple[str, Style]]:
    """Yield lines that say which node reported the data, its age, and whether that node has quorum."""
    status = data.status
    age = "now" if data.age_s < FRESH_S else f"{format_age(round(1_000 * data.age_s))} ago"
    sure = status["holds_quorum"] and status["phase"] == "member"
    quorum = "with quorum" if status["holds_quorum"] else "WITHOUT QUORUM, so this may be stale"
    phase = "" if status["phase"] == "member" else f"; it {NodePhase(status['phase']).activity}"
    note = f"; {status['note']}" if status["note"] else ""
    text = f"Seen by {status['node']} {age}, {quorum}{phase}{note}"
    fresh = data.age_s < FRESH_S
    yield from ((each, Style.FAINT if sure and fresh else Style.BAD) for each in wrapped(text, columns, 2))
    if data.problem:
        yield from ((each, Style.BAD) for each in wrapped(data.problem, columns, 3))


def _name_columns(page: Mapping[str, Any]) -> int:
    widest = max((width(shown(each["group"])) for each in page["lines"]), default=0)
    return min(max(widest, len("Group")), NAME_COLUMNS_MAX) + 2


def _matrix(page: Mapping[str, Any], lines: Iterable[int], cursor: Cursor, columns: int) -> Iterator[Row]:
    left = _name_columns(page)
    fitting = max(1, (columns - left) // NODE_CELL_COLUMNS)
    first = min(cursor.node, max(0, len(page["nodes"]) - fitting))
    nodes = range(first, min(first + fitting, len(page["nodes"])))
    at = {node: left + NODE_CELL_COLUMNS * position for position, node in enumerate(nodes)}

    def name(node: int) -> str:
        more = (node == nodes[-1] and node + 1 < len(page["nodes"])) or (node == nodes[0] and node > 0)
        return cut(shown(page["nodes"][node]), NODE_CELL_COLUMNS - 3) + (" ~" if more else "")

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
        style = Style.SELECTED if number == cursor.line else Style.BAD if group["troubled"] else Style.PLAIN
        yield (
            Cell(column=0, text=cut(shown(group["group"]), left - 2), style=style),
            *(_node_cell(group["places"][node], at[node]) for node in nodes),
        )


def _node_cell(word: str, column: int) -> Cell:
    """Return the cell of a group on a node. On the owner, the state is in capitals."""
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

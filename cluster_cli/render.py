"""Screens: the classic tables with their exact widths, property listings, and JSON.

Tables of cluster.exe are parsed by scripts, column by column, so their form is fixed: a title line, a blank line, the
header, dashes, rows; a name that is longer than its column pushes the rest of the row right and is never cut. The
widths are those of captured sessions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from clussvc.model.text import acts, harmless, width


@dataclass(frozen=True, slots=True, kw_only=True)
class Screen:
    """What a command shows: the same as text for people and as data for programs."""

    text: str
    data: Any
    status: int = 0
    """The Win32 status that the command ends with."""


class Column(NamedTuple):
    """One column of a table."""

    header: str
    width: int
    right: bool = False


class Table(NamedTuple):
    """The columns of one kind of table."""

    columns: tuple[Column, ...] = ()

    def lines(self, rows: Iterable[Sequence[object]]) -> list[str]:
        """Header, dashes and rows, without blanks at the end of lines."""
        shown = [self._line([column.header for column in self.columns], header=True)]
        shown.append(" ".join("-" * column.width for column in self.columns))
        shown.extend(self._line([str(cell) for cell in row]) for row in rows)
        return shown

    def _line(self, cells: Sequence[str], *, header: bool = False) -> str:
        padded = [
            _filled(cell, column.width, right=column.right and not header)
            for cell, column in zip(cells, self.columns, strict=True)
        ]
        return " ".join(padded).rstrip()


def _filled(text: str, columns: int, *, right: bool = False) -> str:
    blanks = " " * (columns - width(text))
    return blanks + text if right else text + blanks


def _table(*columns: tuple[str, int]) -> Table:
    return Table(columns=tuple(Column(header=header, width=width) for header, width in columns))


NODES: Final = Table(
    columns=(
        Column(header="Node", width=14),
        Column(header="Node ID", width=7, right=True),
        Column(header="Status", width=21),
    )
)
GROUPS: Final = _table(("Group", 20), ("Node", 15), ("Status", 6))
RESOURCES: Final = _table(("Resource", 20), ("Group", 20), ("Node", 15), ("Status", 6))
CHECKPOINTS: Final = _table(("Path", 40), ("Saved On", 15), ("Bytes", 7))
FENCES: Final = _table(("Fence Device", 20), ("Node", 15), ("Agent", 20), ("Action", 8), ("Order", 6))
CERTIFICATES: Final = _table(("Name", 24), ("Key", 16), ("Role", 14), ("Status", 7))
SESSIONS: Final = _table(
    ("Session", 12), ("Name", 16), ("Role", 13), ("Node", 10), ("From", 15), ("By", 11), ("Since", 20)
)
RELEASES: Final = _table(("Node", 15), ("Runs", 15), ("Installed", 15))
TRIAL: Final = _table(("Step", 22), ("Took", 10), ("Result", 40))
RESOURCE_TYPES: Final = _table(("Resource Type", 20), ("Class", 10), ("Description", 40))
NETWORKS: Final = _table(("Network", 20), ("Status", 11))
INTERFACES: Final = _table(("Node", 14), ("Network", 20), ("Address", 15), ("Status", 11))

KIND_HEADERS: Final[Mapping[str, str]] = {
    "cluster": "Cluster",
    "node": "Node",
    "group": "Resource Group",
    "resource": "Resource",
    "fence": "Fence Device",
    "resourcetype": "Resource Type",
    "network": "Network",
    "netinterface": "Net Interface",
}
"""The header of the second column of property listings."""

KIND_WORDS: Final[Mapping[str, str]] = {
    "cluster": "cluster",
    "node": "node",
    "group": "resource group",
    "resource": "resource",
    "fence": "fence device",
    "resourcetype": "resource type",
    "network": "network",
    "netinterface": "network interface",
}
"""Kinds as sentences name them."""


def titled(title: str, lines: Iterable[str]) -> str:
    """A table under its title."""
    return "\n".join([title, "", *lines])


def property_lines(kind: str, lines: Iterable[Mapping[str, Any]], owner: str) -> list[str]:
    """A property listing: type letters, owner, name and value; lists of texts take one row each."""
    table = _table(("T", 2), (KIND_HEADERS[kind], 20), ("Name", 30), ("Value", 23))
    rows = []
    for line in lines:
        letters = f"{line['kind']}R" if line["read_only"] else line["kind"]
        first = (letters, line.get("object") or owner, line["name"])
        value = line["value"]
        for shown in value_texts(line["kind"], value):
            rows.append((*first, shown))
    return table.lines(rows)


def value_texts(kind: str, value: object) -> list[str]:
    """A property value as listings show it, one text for each row it takes."""
    if isinstance(value, list):
        return [_one_row(str(part)) for part in value] or [""]
    if kind == "D" and isinstance(value, int):
        return [f"{value} ({value:#x})"]
    return ["" if value is None else _one_row(str(value))]


def _one_row(text: str) -> str:
    """What would begin a row of its own is written as people type it."""
    return "".join(_ROW_ENDS.get(char, char) for char in text)


_ROW_ENDS: Final[Mapping[str, str]] = {"\n": "\\n", "\r": "\\r", "\t": "\\t", "\v": "\\v", "\f": "\\f"}


def owner_lines(header: str, names: Iterable[str]) -> list[str]:
    """A list of nodes under one header, as /listowners shows it."""
    return [header, "-" * len(header), *names]


def key_lines(pairs: Iterable[tuple[str, object]]) -> list[str]:
    """Pairs of words and values, the values in one column."""
    listed = [(key, str(value)) for key, value in pairs]
    columns = max((len(key) for key, _ in listed), default=0)
    return [f"{key:<{columns}}  {_one_row(value)}".rstrip() for key, value in listed]


def event_line(event: Mapping[str, Any]) -> str:
    """One event as one line: time (UTC), number, severity, sentence."""
    number = event["event_id"] or "-"
    message = printable(event["message"]).replace("\n", " ")
    return f"{utc(event['at_ms'])}  {number!s:>5}  {event['severity'][:4].upper():<4}  {message}"


def utc(at_ms: int) -> str:
    """A wall clock time in milliseconds as a date with milliseconds, UTC."""
    import time

    return f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(at_ms // 1000))}.{at_ms % 1000:03d}"


def as_json(data: object) -> str:
    """Data for programs."""
    import json

    text = json.dumps(data, ensure_ascii=False, indent=2)
    if text.isascii() and text.replace("\n", "").isprintable():
        return text
    # Programs read the same, and a terminal is not commanded by what somebody wrote into a description.
    return "".join(f"\\u{ord(char):04x}" if char != "\n" and acts(char) else char for char in text)


def printable(text: str) -> str:
    """Without control characters, which a resource's own words could carry to an administrator's terminal."""
    return harmless(text)


def failure(status: int, message: str) -> str:
    """The two lines with which cluster.exe reports a failure."""
    return f"System error {status} has occurred (0x{status:08x}).\n{message}"

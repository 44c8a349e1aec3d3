"""Output formatting: the cluster.exe tables with their exact widths, property listings, and JSON.

Scripts parse cluster.exe tables by column, so their format is fixed: a title, a blank line, the header, dashes, and the
rows. A name that is longer than its column is never cut; it pushes the rest of the row to the right. The widths come
from captured sessions.

The table format is the default output format.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from clussvc.model.user_input.text import is_control, width
from clussvc.plugin.commands.output.screen import one_row, printable, value_texts


class Column(NamedTuple):
    """One column of a table."""

    header: str
    width: int
    align_right: bool = False


class Table(NamedTuple):
    """The columns of one kind of table."""

    columns: tuple[Column, ...] = ()

    def lines(self, rows: Iterable[Sequence[object]]) -> list[str]:
        """Return the header, dashes and rows, without trailing spaces."""
        shown = [self._line([column.header for column in self.columns], header=True)]
        shown.append(" ".join("-" * column.width for column in self.columns))
        shown.extend(self._line([str(cell) for cell in row]) for row in rows)
        return shown

    def _line(self, cells: Sequence[str], *, header: bool = False) -> str:
        padded = [
            _padded(cell, column.width, align_right=column.align_right and not header)
            for cell, column in zip(cells, self.columns, strict=True)
        ]
        return " ".join(padded).rstrip()


def _padded(text: str, columns: int, *, align_right: bool = False) -> str:
    blanks = " " * (columns - width(text))
    return blanks + text if align_right else text + blanks


def _table(*columns: tuple[str, int]) -> Table:
    return Table(columns=tuple(Column(header=header, width=width) for header, width in columns))


CHECKPOINTS: Final = _table(("Path", 40), ("Saved On", 15), ("Bytes", 7))
CERTIFICATES: Final = _table(("Name", 24), ("Key", 16), ("Role", 14), ("Status", 7))
DATED_CERTIFICATES: Final = Table((*CERTIFICATES.columns, Column("Expires", 23)))
SESSIONS: Final = _table(
    ("Session", 12), ("Name", 16), ("Role", 13), ("Node", 10), ("From", 15), ("By", 11), ("Since", 20)
)
ATTRIBUTES: Final = _table(("Node", 15), ("Lifetime", 10), ("Name", 30), ("Value", 20))
STRESS: Final = _table(("Group", 20), ("Step", 30), ("Times", 5), ("Median", 9), ("Longest", 9))
HEALTH: Final = _table(("Group", 20), ("Node", 15), ("Desired", 7), ("Observed", 16), ("Health", 8))
RELEASES: Final = _table(("Node", 15), ("Runs", 15), ("Installed", 15))
ENDPOINTS: Final = _table(("Node", 15), ("URL", 40))
TOKENS: Final = _table(("Name", 20), ("Role", 13), ("Expires", 23), ("Created by", 16))
RESOURCE_TEST: Final = _table(("Step", 22), ("Took", 10), ("Result", 40))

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


def titled(title: str, lines: Iterable[str]) -> str:
    """Return a table under its title."""
    return "\n".join([title, "", *lines])


def property_lines(kind: str, lines: Iterable[Mapping[str, Any]], owner: str) -> list[str]:
    """Format a property listing: type letters, owner, name and value. Each item of a list takes one row."""
    table = _table(("T", 2), (KIND_HEADERS[kind], 20), ("Name", 30), ("Value", 23))
    rows = []
    for line in lines:
        letters = f"{line['kind']}R" if line["read_only"] else line["kind"]
        first = (letters, line.get("object") or owner, line["name"])
        value = line["value"]
        for shown in value_texts(line["kind"], value):
            rows.append((*first, shown))
    return table.lines(rows)


def key_lines(pairs: Iterable[tuple[str, object]]) -> list[str]:
    """Format labels and values, with the values aligned."""
    listed = [(key, str(value)) for key, value in pairs]
    columns = max((len(key) for key, _ in listed), default=0)
    return [f"{key:<{columns}}  {one_row(value)}".rstrip() for key, value in listed]


def event_line(event: Mapping[str, Any]) -> str:
    """Format an event as one line: time (UTC), number, severity and message."""
    number = event["event_id"] or "-"
    message = printable(event["message"]).replace("\n", " ")
    return f"{utc(event['at_ms'])}  {number!s:>5}  {event['severity'][:4].upper():<4}  {message}"


def csv_cell(text: str) -> str:
    """Escape a cell that a spreadsheet would take for a formula."""
    return f"'{text}" if text.lstrip()[:1] in ("=", "+", "@", "-") else text


def utc(at_ms: int) -> str:
    """Format a wall-clock time in milliseconds as a UTC date and time."""
    import time

    return f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(at_ms // 1000))}.{at_ms % 1000:03d}"


def as_json(data: object) -> str:
    """Format data as JSON."""
    import json

    text = json.dumps(data, ensure_ascii=False, indent=2)
    if text.isascii() and text.replace("\n", "").isprintable():
        return text
    # Escape control characters: programs still parse the same data, and a description cannot control the terminal.
    return "".join(f"\\u{ord(char):04x}" if char != "\n" and is_control(char) else char for char in text)


def failure(status: int, message: str) -> str:
    """Format a failure in the two lines that cluster.exe uses."""
    return "\n".join([f"System error {status} has occurred (0x{status:08x}).", *(labelled_lines(message) or [message])])


def labelled_lines(message: str) -> list[str]:
    """Return the lines of a message that reports the failure of a resource; none for any other."""
    if type(message) is str:
        return []
    from clussvc.model.facts.resources.reports import FailureReport

    report = FailureReport.within(message)
    return report.lines() if report is not None and str(report) == str(message) else []

"""Parsing of service log lines, and formatting of times for messages."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, Final

_FIELD: Final = re.compile(r'(\w+)=("(?:[^"\\]++|\\.)*+"|\S+)')
_VALUE_START: Final = re.compile(r'="?([\w.:/@+-]*)', re.ASCII)
"""The characters at the start of a field's value that are written in the same way with and without quotes."""
LAST_MS: Final = 253_402_300_799_000
"""The end of the year 9999."""


@dataclass(frozen=True, kw_only=True)
class LogLine:
    """A parsed line of the service log. ``at_ms`` is converted to the clock of the node that collected the logs."""

    at_ms: int
    node: str
    level: str
    event: str
    rest: str

    @cached_property
    def fields(self) -> Mapping[str, str]:
        """The fields of the line, except one that was truncated."""
        found = {}
        for name, value in _FIELD.findall(self.rest):
            try:
                found[name] = json.loads(value) if value.startswith('"') else value
            except ValueError:
                continue
        return found

    @property
    def is_caught_up(self) -> bool:
        """Whether this is an event that the node had missed. Its time is the event's, and not from the node's clock."""
        return _is_caught_up(self.rest)

    @property
    def message(self) -> str:
        """The human-readable text of the line, or else the name of its event as words."""
        fields, words = self.fields, re.sub(r"[._-]", " ", self.event).capitalize()
        return (fields.get("message") or fields.get("because") or words).rstrip(".")


class LineFilter:
    """Selects the lines that are about some objects: those with a field that equals one of their names or ids."""

    def __init__(self, keys: Iterable[str]) -> None:
        self._keys = frozenset(keys)
        self._starts = {_VALUE_START.findall(f"={json.dumps(key)}")[0] for key in self._keys}

    def may_match(self, text: str) -> bool:
        """Return False for most lines that do not match, much faster than ``matches``."""
        return not self._starts.isdisjoint(_VALUE_START.findall(text))

    def matches(self, text: str) -> bool:
        """Return whether the line is about one of the objects."""
        lines = parse_log_lines("", {"lines": [text], "ahead_ms": 0})
        return any(not self._keys.isdisjoint(line.fields.values()) for line in lines)


def parse_log_lines(node: str, answer: Mapping[str, Any]) -> Iterator[LogLine]:
    """Parse a node's reply to a query for its service log. Incomplete lines are skipped."""
    for text in answer.get("lines", ()):
        with contextlib.suppress(ValueError):
            stamp, level, event, rest = text.split(None, 3)
            at_ms = round(datetime.fromisoformat(stamp).timestamp() * 1000)
            if not _is_caught_up(rest):
                at_ms -= answer["ahead_ms"]
            yield LogLine(at_ms=at_ms, node=node, level=level, event=event, rest=rest)


def _is_caught_up(rest: str) -> bool:
    return rest.endswith("Z") and rest.rpartition(" ")[2].startswith("logged=")


def stamp(at_ms: int) -> str:
    """Format a time like the timestamp at the start of a log line."""
    return datetime.fromtimestamp(min(max(at_ms, 0), LAST_MS) / 1000, UTC).isoformat(timespec="milliseconds")[:23]


def format_time(at_ms: int) -> str:
    """Format a time for use in a sentence."""
    return f"{stamp(at_ms)[:19].replace('T', ' ')} UTC"


def format_duration(ms: int) -> str:
    """Format a duration for people, as in "2.5 min"."""
    # The function "duration" in the console's core/format.js gives the same text.
    for unit, size_ms in (("d", 86_400_000), ("h", 3_600_000), ("min", 60_000)):
        if ms >= 10 * size_ms:
            return f"{ms // size_ms} {unit}"
        if ms >= 2 * size_ms:
            return f"{10 * ms // size_ms / 10:g} {unit}"
    if 0 < ms < 100:
        return f"{ms} ms"
    return f"{(max(ms, 0) + 50) // 100 / 10:g} s"


def format_age(ms: int) -> str:
    """Format the time since something, in whole seconds. ``age`` in ``core/format.js`` gives the same text."""
    return format_duration(ms // 1_000 * 1_000)


def format_remaining(ms: int) -> str:
    """Format the time until something, rounded up to whole seconds."""
    return format_duration(-(-ms // 1_000) * 1_000)

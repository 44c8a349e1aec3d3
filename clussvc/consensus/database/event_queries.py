"""Queries of the event history.

They go directly to the driver and name their index, so that their cost depends on the result and not on the table.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, Final

from sqlalchemy import Connection

from clussvc.model.records import (
    NOBODY,
    Author,
    HistoryEntry,
    Mentioning,
    Record,
    Selection,
    ValueChange,
)
from clussvc.model.reports import Severity, severities_from
from clussvc.system import codec

HISTORY_LIMIT_MAX: Final = 1_000
"""The maximum number of events that one query of the event history returns."""
COLUMNS: Final = (
    "cursor, at_ms, name, message, kind, object, event_id, severity, node, because, who, place, why, changes, number"
)
_CURSOR_MAX: Final = 2**63 - 1
_PAIRS_MAX: Final = 20_000
"""Beyond this many combinations of an object and an event name, looking up each is slower than filtering."""
_SEVERITIES: Final = {severity.value: severity for severity in Severity}

Condition = tuple[str, Sequence[object]]


def read_events(connection: Connection, after: int, limit: int, only: Selection) -> list[HistoryEntry]:
    """Return the matching events after a cursor, oldest first."""
    limit = max(1, min(limit, HISTORY_LIMIT_MAX))
    conditions: list[Condition] = [("cursor > ?", [max(-1, min(after, _CURSOR_MAX))]), *_conditions(only)]
    where = " AND ".join(text for text, _ in conditions)
    values = (*(value for _, values in conditions for value in values), limit)
    order = "DESC" if only.newest else "ASC"
    source = f"{_indexed(only)} LEFT JOIN event_details USING (cursor) LEFT JOIN event_facts USING (cursor)"
    query = f"SELECT {COLUMNS}, facts FROM {source} WHERE {where} ORDER BY cursor {order} LIMIT ?"
    rows = connection.exec_driver_sql(query, values).all()
    return [*map(entry_of, reversed(rows) if only.newest else rows)]


def _indexed(only: Selection) -> str:
    if 0 < len(only.objects) * len(only.names) <= _PAIRS_MAX:
        return "events INDEXED BY events_by_object_name"
    if only.names:
        return "events INDEXED BY events_by_name"
    return "events INDEXED BY events_by_object" if only.objects else "events"


def one_of(column: str, values: Sequence[str]) -> Condition:
    """Return the condition that a column has one of these values."""
    return f"{column} IN ({', '.join('?' * len(values))})", values


def _conditions(only: Selection) -> Iterator[Condition]:
    """Yield the SQL conditions equivalent to :meth:`Selection.matches`."""
    if only.since_ms:
        yield "at_ms >= ?", [min(only.since_ms, _CURSOR_MAX)]
    if only.until_ms:
        yield "at_ms <= ?", [min(only.until_ms, _CURSOR_MAX)]
    if only.before:
        yield "cursor < ?", [min(only.before, _CURSOR_MAX)]
    if only.numbered:
        yield "number > 0", []
    if isinstance(only, Mentioning):
        # JSON escapes could hide a word. A rename changes Name or NodeName.
        yield "mentions(changes, ?)", ["|".join(map(re.escape, (*only.words, "\\", 'name",')))]
    if only.objects:
        yield one_of("object", only.objects[:29_000])
    if only.names:
        yield one_of("name", only.names[:1_000])
    if only.object:
        is_member, members = one_of("object", only.members[:2_000])
        yield f"(? IN (folded(object), folded(node)) OR {is_member})", [only.object.casefold(), *members]
    if only.level:
        yield one_of("severity", severities_from(only.level))
    if only.who:
        yield "folded(who) = ?", [only.who.casefold()]
    if only.kind:
        yield "? IN (kind, name)", [only.kind.casefold()]


def mentions(text: str | None, pattern: str) -> bool:
    """The SQL function that searches for a lower-case pattern."""
    return text is not None and _compiled(pattern).search(text.lower()) is not None


@lru_cache(maxsize=2)
def _compiled(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern)


def entry_of(row: Sequence[Any]) -> HistoryEntry:
    """Return the event for the cells of COLUMNS, followed by its facts."""
    cursor, at_ms, name, message, kind, subject, event_id, severity, node, because, *details, facts = row
    who, place, why, changes, number = details
    record = Record(
        name=name,
        message=message,
        kind=kind,
        object=subject,
        event_id=event_id,
        severity=_SEVERITIES[severity],
        node=node,
        because=because,
        author=Author(who=who, place=place, why=why) if who or place or why else NOBODY,
        changes=() if changes in (None, "[]") else codec.from_plain(tuple[ValueChange, ...], json.loads(changes)),
        number=number or 0,
    )
    record = codec.attach_facts(record, json.loads(facts or "{}"))
    return HistoryEntry(cursor=cursor, at_ms=at_ms, record=record)

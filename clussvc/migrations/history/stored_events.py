"""The tables that only the conversion uses: its own, and ``outage_events``, in which 0.5.0 kept older events."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from sqlalchemy import Connection

from clussvc.consensus.database import tables
from clussvc.consensus.database.bulk import inserting
from clussvc.consensus.database.event_queries import COLUMNS, entry_of, one_of
from clussvc.consensus.database.rows import facts_row
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.migrations.history.subjects import Subjects
from clussvc.migrations.sentences.translation import read_event
from clussvc.model.outages.table import READ_MAX
from clussvc.model.records import GAP, HistoryEntry, Record
from clussvc.system import codec

PAGE: Final = 500
_EVENTS: Final = "events LEFT JOIN event_details USING (cursor)"
_FILLED: Final = "history.filled"
"""``outage_events`` has another node's events for the gap at this cursor."""
_BOUNDARY: Final = "history.boundary"
"""The oldest event of ``events``. If that is gone, another release has deleted events without moving them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pending:
    """An earlier release has applied the entries after index ``after``, up to and including ``until``."""

    after: int
    until: int
    subjects: Subjects


def add_pending(connection: Connection, pending: Pending) -> None:
    """Note a conversion that remains to be done."""
    connection.exec_driver_sql("CREATE TABLE IF NOT EXISTS history_conversions (until INTEGER PRIMARY KEY, value)")
    values = pending.until, json.dumps(codec.to_plain(pending))
    connection.exec_driver_sql("INSERT OR REPLACE INTO history_conversions VALUES (?, ?)", values)


def first_pending(connection: Connection) -> Pending | None:
    """Return the oldest conversion that has not finished."""
    if not _exists(connection, "history_conversions"):
        return None
    value = connection.exec_driver_sql("SELECT value FROM history_conversions ORDER BY until LIMIT 1").scalar()
    return None if value is None else codec.from_plain(Pending, json.loads(value))


def remove_pending(connection: Connection, pending: Pending) -> None:
    """Note that a conversion has finished."""
    connection.exec_driver_sql("DELETE FROM history_conversions WHERE until = ?", (pending.until,))


def drop_tables(connection: Connection) -> None:
    """Delete what is not needed once no earlier release can run again."""
    for table in ("outage_events", "history_conversions"):
        connection.exec_driver_sql(f"DROP TABLE IF EXISTS {table}")


def _exists(connection: Connection, table: str) -> bool:
    return bool(connection.exec_driver_sql("SELECT count(*) FROM sqlite_master WHERE name = ?", (table,)).scalar())


def add_facts(connection: Connection, before: int) -> int:
    """Give facts to the newest page of the events before a cursor that lack them. Returns its first cursor, or 0."""
    lacking = "cursor < ? AND cursor NOT IN (SELECT cursor FROM event_facts)"
    query = f"SELECT {COLUMNS}, NULL FROM {_EVENTS} WHERE {lacking} ORDER BY cursor DESC LIMIT {PAGE}"
    entries = [*map(entry_of, connection.exec_driver_sql(query, (before,)))]
    rows = [facts_row(replace(entry, record=read_event(entry.record))) for entry in entries]
    inserting(tables.event_facts, known=True).run(connection, rows)
    return entries[-1].cursor if len(entries) == PAGE else 0


def read_history(store: SqliteConfigStore, names: Sequence[str], before: int) -> tuple[list[HistoryEntry], int]:
    """Return the events with these names before a cursor, in order, and the time at which they begin."""
    with store.reading() as connection:
        sources = [_EVENTS, "outage_events"] if _exists(connection, "outage_events") else [_EVENTS]
        oldest = [
            connection.exec_driver_sql(f"SELECT cursor, at_ms FROM {source} ORDER BY cursor LIMIT 2").all()
            for source in sources
        ]
    found = {}
    for source in sources:
        for entry in _newest(store, source, (*names, _FILLED, _BOUNDARY), before):
            found[entry.cursor, entry.record.name != GAP, entry.record.name, entry.record.object] = entry
    entries = [found[key] for key in sorted(found)]  # The states at a gap follow it.
    for boundary in [entry for entry in entries if entry.record.name == _BOUNDARY]:
        entries = _with_deletion(entries, boundary.cursor, *oldest[0][0])
    filled = {entry.cursor for entry in entries if entry.record.name == _FILLED}
    entries = [entry for entry in entries if entry.record.name in names]
    entries = [entry for entry in entries if entry.record.name != GAP or entry.cursor not in filled]
    if len(entries) >= READ_MAX:
        return entries[-READ_MAX:], entries[-READ_MAX].at_ms
    # After a snapshot, the first records have the time of its installation, and older events follow them.
    return entries, min((at_ms for rows in oldest for _, at_ms in rows), default=0)


def _newest(store: SqliteConfigStore, source: str, names: Sequence[str], before: int) -> Iterator[HistoryEntry]:
    """Read in pages, so that other readers need not wait."""
    is_named, values = one_of("+name", names)
    for _ in range(READ_MAX // PAGE):
        with store.reading() as connection:
            page = f"SELECT cursor FROM {source} WHERE cursor < ? ORDER BY cursor DESC LIMIT {PAGE}"
            first = connection.exec_driver_sql(f"SELECT min(cursor) FROM ({page})", (before,)).scalar()
            if first is None:
                return
            query = f"SELECT {COLUMNS}, NULL FROM {source} WHERE cursor >= ? AND cursor < ? AND {is_named}"
            rows = connection.exec_driver_sql(query, (first, before, *values)).all()
        yield from map(entry_of, rows)
        before = first


def _with_deletion(entries: list[HistoryEntry], boundary: int, oldest: int, oldest_ms: int) -> list[HistoryEntry]:
    if oldest <= boundary:
        return entries
    gap = HistoryEntry(
        cursor=oldest - 1, at_ms=oldest_ms, record=Record(name=GAP, message="", kind="cluster", object="")
    )
    before = [entry for entry in entries if entry.cursor < boundary]
    return [*before, gap, *(entry for entry in entries if entry.cursor >= oldest)]

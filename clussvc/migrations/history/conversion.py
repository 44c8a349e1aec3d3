"""Converts the events that an earlier release has stored: into rows of the outage table, and into facts.

The start of the service only records a gap in the outage table, and what the configuration was at its end. The gap is
then filled in the background, one transaction for each page, so the service may be killed at any step. An outage that
is open at the end of the gap is joined with the one that ``apply`` continues.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

import structlog
from sqlalchemy import Connection

from clussvc.admin.serving.admission import LARGE_WORK
from clussvc.consensus.database import outage_table
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.migrations.history import stored_events
from clussvc.migrations.history.stored_events import PAGE, Pending
from clussvc.migrations.history.subjects import subjects_of
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.outages.table import OutageTable, TableGap
from clussvc.model.records import RECORDS_PER_ENTRY_MAX

_END: Final = 2**63 - 1
_NOTHING: Final = -1
"""Stands for the recorded index in a database that has never had outages. Only the conversion's gap begins there."""

log = structlog.get_logger()


class HistoryConversion:
    """The conversion of one database."""

    def __init__(self, store: SqliteConfigStore, stored: tuple[int, Config] | None, now_ms: int) -> None:
        """Begin or resume, before anything is saved. ``stored`` is what the store has loaded. Raises ClusterError."""
        self._store = store
        self._steps: Iterator[None] | None = None
        if stored is None:
            return
        with store.writing() as connection:
            _begin(connection, *stored, now_ms)
            store.keeps_events = stored_events.first_pending(connection) is not None
            if not store.keeps_events and stored[1].level >= FACTS_LEVEL:
                stored_events.drop_tables(connection)

    def step(self) -> bool:
        """Convert one page, and return whether more remains. Raises ClusterError, after which it can be repeated."""
        if not self._store.keeps_events:
            return False
        steps, self._steps = self._steps or self._convert(), None
        LARGE_WORK.add(self)
        try:
            for _ in steps:
                self._steps = steps
                return True
        finally:
            if self._steps is None:
                LARGE_WORK.discard(self)
        self._store.keeps_events = False
        return False

    def _convert(self) -> Iterator[None]:
        while pending := self._pending():
            try:
                yield from self._fill(pending)
                yield from self._add_facts()
            except Exception as error:  # A history that cannot be converted must not stop the service.
                if isinstance(error, ClusterError) and error.code in ("database-unusable", "database-closed"):
                    raise
                log.warning("database.history-lost", because=f"The stored events cannot be converted: {error!r}")
            with self._store.writing() as connection:
                stored_events.remove_pending(connection, pending)

    def _pending(self) -> Pending | None:
        with self._store.reading() as connection:
            return stored_events.first_pending(connection)

    def _add_facts(self) -> Iterator[None]:
        before = _END
        while before:
            with self._store.writing() as connection:
                before = stored_events.add_facts(connection, before)
            yield

    def _fill(self, pending: Pending) -> Iterator[None]:
        from clussvc.migrations.history import rows  # Most starts have nothing to replay.

        with self._store.reading() as connection:
            gaps = [gap for gap in outage_table.read_gaps(connection) if not gap.subject]
        gap = next((gap for gap in gaps if gap.after == pending.after and gap.until <= pending.until), None)
        if gap is None:
            return
        before = (pending.until + 1) * RECORDS_PER_ENTRY_MAX
        entries, began_ms = stored_events.read_history(self._store, rows.EVENTS, before)
        table = rows.converted(pending.subjects, entries, began_ms)
        first = entries[0].cursor // RECORDS_PER_ENTRY_MAX if entries else 0
        if began_ms and not self._has_creation():
            earlier = TableGap(after=0, until=max(0, first - 1), since_ms=0, until_ms=began_ms)
            table = replace(table, gaps=(earlier, *table.gaps))
        for part in _pages(table, gap):
            self._store.fill_gap(gap, part)
            gap = part.gaps[-1] if part.gaps else gap
            yield

    def _has_creation(self) -> bool:
        return any(entry.record.name == "cluster.formed" for entry in self._store.history(after=0, limit=1))


def _begin(connection: Connection, index: int, config: Config, now_ms: int) -> None:
    """Record the gap for the entries that were applied without recording outages, if there are any."""
    recorded = connection.exec_driver_sql("SELECT log_index FROM outages_recorded").scalar()
    after = _NOTHING if recorded is None else recorded
    if after < index:
        outage_table.open_gap(connection, after, index, now_ms)
        stored_events.add_pending(connection, Pending(after=after, until=index, subjects=subjects_of(config)))
        with suppress(LookupError, ValueError, ClusterError):  # The later steps report a damaged event.
            stored_events.add_facts(connection, _END)
        connection.exec_driver_sql("INSERT OR REPLACE INTO outages_recorded VALUES (1, ?)", (index,))


def _pages(table: OutageTable, gap: TableGap) -> Iterator[OutageTable]:
    """Split what the gap lacks, newest first. Each page but the last has the rest of the gap."""
    rows = [row for row in table.rows if row.began_index <= gap.until]
    rows = [row for row in rows if row.index > gap.after or row.outage.ended_ms is None]
    while len(rows) > PAGE and rows[-PAGE].began_index > gap.after + 1:
        rest = replace(gap, until=rows[-PAGE].began_index - 1)
        start = bisect(rows, rest.until, key=lambda row: row.began_index)
        yield OutageTable(rows=tuple(rows[start:]), gaps=(rest,))
        del rows[start:]
    changes = tuple(change for change in table.changes if change.index > gap.after)
    gaps = (replace(own, after=max(own.after, gap.after)) for own in table.gaps if own.until > gap.after)
    yield OutageTable(rows=tuple(rows), changes=changes, gaps=tuple(gaps))

"""An in-memory ConfigStore for tests of other components. It passes the same contract tests as the real one."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from functools import cache

from sqlalchemy import create_engine
from sqlalchemy.pool import NullPool

from clussvc.consensus.database import outage_table, tables
from clussvc.model.config import Config
from clussvc.model.outages.table import EntryOutages, OutageQuery, OutageTable
from clussvc.model.records import EVERYTHING, HistoryEntry, Selection
from clussvc.state.apply.entry import Applied
from clussvc.state.updates import Proposal


class MemoryOutages:
    """The real outage table in a database in memory, which is created when it is first read."""

    def __init__(self) -> None:
        self.entries: list[EntryOutages] = []
        self._written = 0
        self._image = b""
        self._lock = threading.Lock()

    def add(self, index: int, proposal: Proposal, applied: Applied) -> None:
        """Add what a log entry has recorded."""
        if applied.outages or applied.service_changes:
            recorded = {"outages": applied.outages, "changes": applied.service_changes}
            self.entries.append(EntryOutages(index=index, at_ms=proposal.at_ms, author=proposal.author, **recorded))

    def read(self, query: OutageQuery = OutageQuery()) -> OutageTable:  # noqa: B008 -- it is immutable
        with self._lock, _ENGINE.connect() as connection:
            database = connection.connection.driver_connection
            database.deserialize(self._image or _empty_image())
            unwritten = self.entries[self._written :]
            outage_table.record(connection, unwritten)
            connection.commit()
            self._written += len(unwritten)
            self._image = database.serialize()
            return outage_table.read(connection, query)


_ENGINE = create_engine("sqlite://", poolclass=NullPool)


@cache
def _empty_image() -> bytes:
    with _ENGINE.connect() as connection:
        tables.metadata.create_all(connection)
        connection.commit()
        return connection.connection.driver_connection.serialize()


class MemoryConfigStore:
    """Keeps everything until the test ends."""

    def __init__(self) -> None:
        self._newest: tuple[int, Config] | None = None
        self._events: dict[int, HistoryEntry] = {}
        self._outages = MemoryOutages()
        self.outages = self._outages.read

    def load(self) -> tuple[int, Config] | None:
        return self._newest

    def save(self, index: int, config: Config, entries: Sequence[HistoryEntry], outages=None) -> None:
        if self._newest is not None and index < self._newest[0]:
            return
        self._newest = (index, config)
        self._outages.entries += outages or ()
        newest = self.last_cursor()
        self._events |= {each.cursor: each for each in entries if each.cursor > newest}

    def history(self, *, after: int, limit: int, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        listed = [self._events[cursor] for cursor in sorted(self._events) if cursor > after]
        found, limit = [each for each in listed if only.matches(each)], max(1, min(limit, 1_000))
        return found[-limit:] if only.newest else found[:limit]

    def last_cursor(self) -> int:
        return max(self._events, default=0)

    def close(self) -> None:
        """Do nothing, because no resource is held."""

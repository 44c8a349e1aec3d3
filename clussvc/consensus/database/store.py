"""The SQLite configuration database of one node.

The replicated log, not this database, is the source of truth. Commits are therefore not flushed to disk
(``synchronous=NORMAL`` in WAL mode). After a power loss the database is consistent but may lack its newest commits,
which are replayed from the log. A damaged file can simply be moved away. Only the opening of a witness is flushed: a
node that returns alone needs it to obtain quorum, and cannot replay the log before that.

Configurations are immutable, so ``save`` finds changes by comparing objects by identity first and by value second. It
visits every object and writes one row for each changed one. Every object has a digest, and a digest over all of them in
order is stored with the log index. ``load`` refuses data that does not match it, so a node never starts from a
configuration that the cluster did not have.

Each save is one transaction. Saving and reading events each have their own connection and lock. Any method may be
called from any thread, and readers never wait for a save.

History retention is by count: the newest EVENTS_MAX events are kept. Outages have bounds of their own
(:mod:`clussvc.consensus.database.outage_table`).
"""

from __future__ import annotations

import hashlib
import os
import sqlite3
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from sqlalchemy import (
    Connection,
    Engine,
    Table,
    bindparam,
    create_engine,
    delete,
    event,
    func,
    insert,
    select,
    update,
)
from sqlalchemy.dialects.sqlite import insert as insert_sqlite
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.pool import NullPool

from clussvc.consensus.database import outage_table, tables
from clussvc.consensus.database.bulk import inserting, updating
from clussvc.consensus.database.event_queries import mentions, read_events
from clussvc.consensus.database.outage_table import SUBJECT_ROWS_MAX
from clussvc.consensus.database.rows import (
    SECTIONS,
    Row,
    Section,
    cluster_row,
    detail_row,
    event_row,
    facts_row,
    later_cell,
    later_row,
    make_config,
    with_later,
)
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.texts import facts_of
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.outages.table import EntryOutages, OutageQuery, OutageTable, TableGap
from clussvc.model.records import EVERYTHING, HistoryEntry, Selection
from clussvc.model.voting.witness import Witness
from clussvc.state.format_versions import later_values
from clussvc.system import codec

EVENTS_MAX: Final = 100_000
"""The number of events kept. The oldest are deleted in steps of one hundredth of this number."""
BUSY_MS: Final = 5_000
"""How long to wait for another process that uses the file, such as a backup."""

_NO_OBJECTS: Final[Mapping[str, Any]] = {section.attribute: {} for section in SECTIONS}
_MAGIC: Final = b"SQLite format 3\x00"
_NO_SPACE = sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE, sqlite3.SQLITE_IOERR_WRITE
"""The errors of a write on a full disk; the last one stands for an exhausted quota. None comes from a sync."""
_DAMAGED: Final = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB})


@dataclass(slots=True)
class _SectionCache:
    """The stored state of one section, cached between saves so that only changes are written."""

    objects: Mapping[Any, Any] = field(default_factory=dict)
    positions: dict[Any, int] = field(default_factory=dict)
    digests: dict[Any, bytes] = field(default_factory=dict)


@dataclass(slots=True)
class _Changes:
    """The changes that a save makes to one section, and the cache to keep if it succeeds."""

    section: Section
    after: _SectionCache
    gone: list[Any]
    changed: list[Any]
    new: list[Any]
    moved: list[Any]
    """Unchanged objects whose position has changed."""
    relisted: list[Any]
    """Changed objects whose lists have changed."""
    later: list[Any]
    """New and changed objects whose later fields have changed."""
    before: Mapping[Any, Any] = field(default_factory=dict)
    """The objects as they are stored."""


class DatabaseFull(ClusterError):
    """A transaction that was rolled back for lack of space, and can be repeated for as long as that lasts."""


class SqliteConfigStore:
    """A ConfigStore in one SQLite file, which is created if it does not exist."""

    def __init__(self, path: Path, *, events_max: int = EVENTS_MAX, outages_max: int = SUBJECT_ROWS_MAX) -> None:
        """Open the file, and create the tables that it lacks.

        Raises ClusterError: ``database-damaged`` if the file is unreadable or not a clussvc database,
        ``database-too-new`` if a newer release wrote it, or ``database-unusable`` for a system error (permissions, a
        full disk, a directory in its place).
        """
        assert events_max >= 100, events_max
        self._path = path
        self._events_max = events_max
        self._outages_max = outages_max
        self._rows_until_trim = 0
        self.keeps_events = False
        """While this is set, no event is deleted. The conversion of an earlier release's history needs them."""
        self._write_lock = threading.Lock()
        self._read_lock = threading.Lock()
        self._cache: dict[str, _SectionCache] | None = None
        """None if the stored state is unknown. The next save then writes everything."""
        self._head: _Head | None = None
        self._flushed_witness: Witness | None = None
        self._engine = _engine(path)
        self._writer: Connection | None = None
        self._reader: Connection | None = None
        try:
            with self._translated_errors("opened"):
                if not _is_database_or_empty(path):
                    raise self._damaged("it is not a database")
                self._writer = self._engine.connect()
                self._prepare(self._writer)
                with self._writer.begin():
                    for table in tables.LATER_TABLES:
                        table.create(self._writer, checkfirst=True)
                    for table_index in tables.LATER_INDEXES:
                        table_index.create(self._writer, checkfirst=True)
                self._reader = self._engine.connect()
                self._index, self._last_cursor, self._event_count = self._read_marks(self._reader)
        except BaseException:
            self.close()
            raise

    # --- The ConfigStore interface ------------------------------------------------------------------------------------

    def load(self) -> tuple[int, Config] | None:
        """Return the stored log index and configuration, or None if the store is empty.

        Raises ClusterError(``database-damaged``) if the file fails SQLite's integrity check or does not match its
        digest.
        """
        with self._write_lock, self._translated_errors("read"):
            connection = self._open(self._writer)
            with connection.begin():
                found = connection.exec_driver_sql("PRAGMA quick_check(1)").scalar()
                if found != "ok":
                    raise self._damaged(str(found))
                mark = connection.execute(select(tables.applied)).mappings().one_or_none()
                if mark is None:
                    return None
                config, cached, row = self._read_config(connection)
                head = _head_of(config, row)
            if mark["digest"] != _digest(head, cached):
                raise self._damaged("the stored configuration does not match its digest")
            self._cache, self._head, self._index = cached, head, mark["log_index"]
            return self._index, config

    def save(
        self, index: int, config: Config, entries: Sequence[HistoryEntry], outages: Sequence[EntryOutages] | None = None
    ) -> None:
        """Store a configuration, and the events and outages up to its index, in one transaction.

        Older indexes are ignored. Without ``outages``, the next start of the service converts the events.
        Saving the same index again is harmless. Raises ClusterError(``database-unusable``, retryable) when nothing
        could be written, and ClusterError(``database-damaged``).
        """
        with self._write_lock, self._translated_errors("written", reading=False):
            connection = self._open(self._writer)
            if index < self._index:
                return
            if self._head is not None and self._head.sources.get("level", 0) != config.level:
                self._cache = None  # The objects that have not changed may have facts that the former level lacked.
            changes = [_compare(section, config, self._cache) for section in SECTIONS]
            cached = {each.section.table.name: each.after for each in changes}
            before = self._head if self._cache is not None else None
            head = _head_of(config, cluster_row(config), before)
            fresh = [entry for entry in entries if entry.cursor > self._last_cursor]
            self._cache = None  # The stored state is unknown if the transaction fails.
            opens_witness = config.witness_open and config.witness != self._flushed_witness
            with _flushing(connection) if opens_witness else nullcontext(), connection.begin():
                if before is None:
                    _clear(connection)
                for each in changes:
                    _write(connection, each)
                    if config.level >= FACTS_LEVEL:
                        _write_facts(connection, each)
                if before is None or head.row != before.row:
                    connection.execute(delete(tables.cluster))
                    connection.execute(insert(tables.cluster), head.row)
                if before is None or head.later != before.later:
                    _write_later(connection, tables.cluster.name, {"": head.later})
                    if config.level >= FACTS_LEVEL:
                        facts = facts_of(replace(config, **_NO_OBJECTS))
                        _write_later(connection, f"{tables.cluster.name}.facts", {"": facts})
                mark = {"id": 1, "log_index": index, "digest": _digest(head, cached)}
                connection.execute(_REPLACE_MARK, mark)
                dropped = 0
                if fresh:
                    inserting(tables.events, known=True).run(connection, [*map(event_row, fresh)])
                    inserting(tables.event_details, known=True).run(connection, [*filter(None, map(detail_row, fresh))])
                    inserting(tables.event_facts, known=True).run(connection, [*map(facts_row, fresh)])
                    dropped = self._drop_old_events(connection, len(fresh))
                if outages is not None:
                    self._record_outages(connection, config, [entry for entry in outages if entry.index > self._index])
                    connection.execute(_REPLACE_RECORDED, {"id": 1, "log_index": index})
            self._cache, self._head, self._index = cached, head, index
            self._flushed_witness = config.witness if opens_witness else self._flushed_witness
            self._event_count += len(fresh) - dropped
            self._last_cursor = max([self._last_cursor, *(entry.cursor for entry in fresh)])

    def history(self, *, after: int, limit: int, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        """Return up to ``limit`` events (clamped to 1..1000) with a cursor greater than ``after``, oldest first.

        Raises ClusterError(``database-damaged``, ``database-unusable``).
        """
        with self.reading() as connection:
            return read_events(connection, after, limit, only)

    def outages(self, query: OutageQuery) -> OutageTable:
        """Return a part of the outage table. Raises ClusterError as ``history`` does."""
        with self.reading() as connection:
            return outage_table.read(connection, query)

    def fill_gap(self, gap: TableGap, part: OutageTable) -> None:
        """Replace a gap in the outage table by another node's rows. Raises ClusterError as ``save`` does."""
        with self.writing() as connection:
            outage_table.fill_gap(connection, gap, part)
            self._rows_until_trim -= len(part.rows) + len(part.changes)

    @contextmanager
    def reading(self) -> Iterator[Connection]:
        """Return a transaction that only reads. Raises ClusterError as ``history`` does."""
        with self._read_lock, self._translated_errors("read"):
            connection = self._open(self._reader)
            with connection.begin():
                yield connection

    @contextmanager
    def writing(self) -> Iterator[Connection]:
        """Return a transaction between two saves. Raises ClusterError as ``save`` does."""
        with self._write_lock, self._translated_errors("written", reading=False):
            connection = self._open(self._writer)
            with connection.begin():
                yield connection

    def last_cursor(self) -> int:
        """Return the cursor of the newest event, or 0 if there is none."""
        return self._last_cursor

    def close(self) -> None:
        """Close the file after any call in progress. Calling it twice is harmless."""
        with self._write_lock, self._read_lock:
            for connection in (self._reader, self._writer):
                if connection is not None:
                    connection.close()
            self._reader = self._writer = None
            self._engine.dispose()

    # --- Opening ------------------------------------------------------------------------------------------------------

    def _prepare(self, connection: Connection) -> None:
        """Create the tables, or refuse a file that is not ours or has another schema."""
        revision = _revision(connection)
        if revision is None:
            if not _is_empty(connection):
                raise self._damaged("it is not a configuration database")
            _make_tables(connection)
        elif not _is_ours(connection):
            raise self._damaged("it belongs to another product")
        elif revision != tables.SCHEMA_REVISION:
            raise ClusterError(
                "database-too-new",
                f"the configuration database {self._path} was written by a newer release (schema revision {revision}; "
                f"this release supports {tables.SCHEMA_REVISION}): install that release again, or "
                f"{_REMEDY.format(path=self._path)}",
            )

    def _read_marks(self, connection: Connection) -> tuple[int, int, int]:
        """Return the log index, the newest cursor and the number of events."""
        with connection.begin():
            index = connection.execute(select(tables.applied.c.log_index)).scalar()
            newest = connection.execute(select(func.max(tables.events.c.cursor))).scalar()
            count = connection.execute(select(func.count()).select_from(tables.events)).scalar_one()
        return (-1 if index is None else index), newest or 0, count

    def _read_config(self, connection: Connection) -> tuple[Config, dict[str, _SectionCache], Row]:
        row = _plain(connection.execute(select(tables.cluster)).mappings().one())
        later: dict[str, dict[str, Row]] = {}
        for section_name, key, values in connection.execute(select(tables.later_fields)):
            later.setdefault(section_name, {})[key] = values
        cached = {section.table.name: _read(connection, section, later) for section in SECTIONS}
        config = make_config(row, {name: each.objects for name, each in cached.items()})
        of_cluster = later.get(tables.cluster.name, {}).get("", {})
        facts = later.get(f"{tables.cluster.name}.facts", {}).get("", {})
        return codec.attach_facts(with_later(config, of_cluster), facts), cached, row

    # --- Writing ------------------------------------------------------------------------------------------------------

    def _record_outages(self, connection: Connection, config: Config, entries: Sequence[EntryOutages]) -> None:
        """Add the outages, and delete the oldest in steps, so that most saves skip that."""
        outage_table.record(connection, entries)
        self._rows_until_trim -= sum(len(entry.outages) + len(entry.changes) for entry in entries)
        if self._rows_until_trim < 0:
            outage_table.trim(connection, config, self._outages_max)
            self._rows_until_trim = self._outages_max // 20

    def _drop_old_events(self, connection: Connection, added: int) -> int:
        """Delete the oldest events in steps, so that most saves skip this. Returns the number deleted."""
        if self._event_count + added <= self._events_max or self.keeps_events:
            return 0
        keep = self._events_max - self._events_max // 100
        cursors = select(tables.events.c.cursor).order_by(tables.events.c.cursor.desc())
        newest_dropped = connection.execute(cursors.offset(keep).limit(1)).scalar() or 0
        oldest_retained = select(func.min(tables.events.c.cursor)).scalar_subquery()
        dropped = connection.execute(delete(tables.events).where(tables.events.c.cursor <= newest_dropped)).rowcount
        connection.execute(delete(tables.event_details).where(tables.event_details.c.cursor < oldest_retained))
        connection.execute(delete(tables.event_facts).where(tables.event_facts.c.cursor < oldest_retained))
        return dropped

    # --- Errors -------------------------------------------------------------------------------------------------------

    def _open(self, connection: Connection | None) -> Connection:
        if connection is None:
            raise ClusterError("database-closed", f"the configuration database {self._path} is already closed")
        return connection

    def _damaged(self, reason: str) -> ClusterError:
        return ClusterError(
            "database-damaged",
            f"the configuration database {self._path} is damaged ({reason[:300]}): {_REMEDY.format(path=self._path)}",
        )

    @contextmanager
    def _translated_errors(self, what: str, *, reading: bool = True) -> Iterator[None]:
        """Convert library exceptions into ClusterErrors that name the file and the remedy."""
        try:
            yield
        except (SQLAlchemyError, sqlite3.Error) as error:
            origin = getattr(error, "orig", None) or error
            code = getattr(origin, "sqlite_errorcode", None)
            if code is None and not reading:
                raise  # A value that no table can store is our own bug, not damage to the file.
            # Missing tables and unexpected content also count as damage.
            if code is None or code & 0xFF in _DAMAGED or code == sqlite3.SQLITE_ERROR:
                raise self._damaged(str(origin)) from error
            unusable = self._unusable(what, str(origin), retryable=True)
            if code in _NO_SPACE:
                unusable = DatabaseFull(unusable.code, unusable.message, retryable=True)
            raise unusable from error
        except OSError as error:
            raise self._unusable(what, error.strerror or str(error)) from error
        except (ValueError, TypeError, AttributeError, LookupError, RecursionError) as error:
            if not reading:
                raise
            raise self._damaged(f"a row is invalid: {error}") from error

    def _unusable(self, what: str, reason: str, *, retryable: bool = False) -> ClusterError:
        return ClusterError(
            "database-unusable",
            f"the configuration database {self._path} cannot be {what}: {reason}; make sure that it is a file in a "
            "directory that the service may write to and that the disk is not full",
            retryable=retryable,
        )


_REMEDY: Final = (
    "stop the service, move {path} away (with {path}-wal and {path}-shm, if they exist) and start it again; the "
    "configuration is rebuilt from the replicated log"
)


# --- Connections ------------------------------------------------------------------------------------------------------


def _is_database_or_empty(path: Path) -> bool:
    """Create the file if needed and check its header, because SQLite would overwrite a very short file.

    The file is readable only by its owner. SQLite gives the -wal and -shm files the same permissions.
    """
    with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600), "rb") as file:
        return file.read(len(_MAGIC)) in (b"", _MAGIC)


def _engine(path: Path) -> Engine:
    # The path bypasses the URL so that every character in it is taken literally.
    def connect() -> sqlite3.Connection:
        # With isolation_level None we issue BEGIN ourselves, so that schema changes are transactional too.
        return sqlite3.connect(path, timeout=BUSY_MS / 1000, isolation_level=None, check_same_thread=False)

    engine = create_engine("sqlite://", creator=connect, poolclass=NullPool)
    event.listen(engine, "connect", _set_up)
    event.listen(engine, "begin", _begin)
    return engine


def _set_up(connection: Any, _record: object) -> None:
    for pragma in ("journal_mode = WAL", "synchronous = NORMAL", "foreign_keys = ON", "trusted_schema = OFF"):
        connection.execute(f"PRAGMA {pragma}").close()
    connection.create_function("mentions", 2, mentions, deterministic=True)
    connection.create_function("folded", 1, _folded, deterministic=True)


@contextmanager
def _flushing(connection: Connection) -> Iterator[None]:
    """Flush the commits made in this context to disk. SQLite accepts the setting only outside a transaction."""
    database = connection.connection.driver_connection
    assert database is not None
    database.execute("PRAGMA synchronous = FULL").close()
    try:
        yield
    finally:
        if not database.in_transaction:
            database.execute("PRAGMA synchronous = NORMAL").close()


def _folded(text: str | None) -> str | None:
    return None if text is None else text.casefold()


def _begin(connection: Connection) -> None:
    connection.exec_driver_sql("BEGIN")


def _make_tables(connection: Connection) -> None:
    """Create the schema. Every release reads its revision from the table ``alembic_version``."""
    with connection.begin():
        tables.metadata.create_all(connection)
        connection.exec_driver_sql("CREATE TABLE alembic_version (version_num VARCHAR(32) NOT NULL PRIMARY KEY)")
        connection.exec_driver_sql("INSERT INTO alembic_version VALUES (?)", (tables.SCHEMA_REVISION,))
        connection.exec_driver_sql(f"PRAGMA application_id = {tables.APPLICATION_ID}")


def _revision(connection: Connection) -> str | None:
    """Return the schema revision of the database, or None if it has none."""
    with connection.begin():
        marked = "SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = 'alembic_version'"
        if not connection.exec_driver_sql(marked).scalar():
            return None
        found = connection.exec_driver_sql("SELECT version_num FROM alembic_version").scalar()
    return None if found is None else str(found)


def _is_ours(connection: Connection) -> bool:
    with connection.begin():
        return connection.exec_driver_sql("PRAGMA application_id").scalar() == tables.APPLICATION_ID


def _is_empty(connection: Connection) -> bool:
    with connection.begin():
        return not connection.exec_driver_sql("SELECT count(*) FROM sqlite_master").scalar()


# --- Sections ---------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _Head:
    """The part of a configuration that is not in any section."""

    row: Row
    later: Row
    """The cluster's later fields."""
    sources: Mapping[str, Any]
    digest: bytes


def _head_of(config: Config, row: Row, before: _Head | None = None) -> _Head:
    """Build the head from the unchanged fields of ``before``: encoding all type declarations costs more than the rest
    of a save.
    """
    values = later_values(config)
    values.pop("checkpoints", None)
    sources, cells = (before.sources, before.later) if before is not None else ({}, {})
    kept = {name: cell for name, cell in cells.items() if name in values and values[name] is sources[name]}
    later = {name: kept[name] if name in kept else later_cell(value) for name, value in values.items()}
    if before is not None and before.row == row and len(kept) == len(cells) == len(later):
        return before
    return _Head(row, later, values, codec.digest_of(sorted({**row, **later}.items())))


def _digest(head: _Head, cached: Mapping[str, _SectionCache]) -> str:
    """Return the digest of the whole stored configuration, including its order."""
    whole = hashlib.sha256(head.digest)
    for name, each in cached.items():
        if not each.objects and name == tables.checkpoints.name:
            continue  # Stored digests leave out this section while it is empty.
        whole.update(f"{name} {len(each.objects)} ".encode())
        whole.update(b"".join(map(each.digests.__getitem__, each.objects)))
    return whole.hexdigest()


def _compare(section: Section, config: Config, all_cached: Mapping[str, _SectionCache] | None) -> _Changes:
    """Compare the stored state of a section with the new configuration."""
    cached = _SectionCache() if all_cached is None else all_cached[section.table.name]
    objects = getattr(config, section.attribute)
    if objects is cached.objects:
        return _Changes(section=section, after=cached, gone=[], changed=[], new=[], moved=[], relisted=[], later=[])
    gone = [key for key in cached.objects if key not in objects]
    changed: list[Any] = []
    new: list[Any] = []
    relisted: list[Any] = []
    later: list[Any] = []
    digests = dict(cached.digests)
    for key in gone:
        del digests[key]
    for key, value in objects.items():
        known = key in cached.digests
        if known and ((old := cached.objects[key]) is value or old == value):
            continue
        (changed if known else new).append(key)
        if known and section.lists and section.members(cached.objects[key]) != section.members(value):
            relisted.append(key)
        if section.has_later_fields and later_values(value) != (later_values(cached.objects[key]) if known else {}):
            later.append(key)
        digests[key] = codec.digest_of(key, value)
    positions, moved = _assign_positions(objects, cached.positions)
    after = _SectionCache(objects=objects, positions=positions, digests=digests)
    touched = {*changed, *new}
    return _Changes(
        section=section,
        after=after,
        gone=gone,
        changed=changed,
        new=new,
        moved=[key for key in moved if key not in touched],
        relisted=relisted,
        later=later,
        before=cached.objects,
    )


def _assign_positions(objects: Mapping[Any, Any], before: Mapping[Any, int]) -> tuple[dict[Any, int], list[Any]]:
    """Return ascending positions for the objects, and the existing objects whose position changes.

    Usually objects are only removed or appended, and all others keep their positions.
    """
    positions: dict[Any, int] = {}
    last, free = -1, max(before.values(), default=-1) + 1
    for key in objects:
        position = before.get(key)
        if position is None:
            position, free = free, free + 1
        if position <= last:
            positions = {each: number for number, each in enumerate(objects, start=free)}
            return positions, [each for each in objects if each in before]
        positions[key] = last = position
    return positions, []


def _write(connection: Connection, changes: _Changes) -> None:
    section, after = changes.section, changes.after
    if not (changes.gone or changes.moved or changes.changed or changes.new):
        return
    table, key = section.table, section.key
    where = table.c[key] == bindparam("wanted")
    if changes.gone:
        connection.execute(delete(table).where(where), [{"wanted": each} for each in changes.gone])
    if changes.moved:
        positions = [{"wanted": each, "position": after.positions[each]} for each in changes.moved]
        connection.execute(update(table).where(where), positions)
    if changes.changed:
        rows = [{"wanted": each, **_full_row(section, after, each)} for each in changes.changed]
        updating(table, key).run(connection, rows)
    inserting(table).run(connection, [{key: each, **_full_row(section, after, each)} for each in changes.new])
    if section.has_later_fields:
        found = {each: later_row(after.objects[each]) for each in changes.later}
        _write_later(connection, table.name, found, changes.gone)
    for each in section.lists:
        if changes.relisted:
            owner = each.table.c[each.owner] == bindparam("wanted")
            connection.execute(delete(each.table).where(owner), [{"wanted": key} for key in changes.relisted])
        members = [
            {each.owner: owner_key, "rank": rank, each.member: member}
            for owner_key in (*changes.relisted, *changes.new)
            for rank, member in enumerate(section.members(after.objects[owner_key])[each.table.name])
        ]
        inserting(each.table).run(connection, members)


def _write_facts(connection: Connection, changes: _Changes) -> None:
    """Replace the facts of the objects in which they have changed."""
    rows = {}
    for key in (*changes.changed, *changes.new):
        facts = facts_of(changes.after.objects[key])
        if facts != facts_of(changes.before.get(key)):
            rows[key] = facts
    gone = [key for key in changes.gone if facts_of(changes.before[key])]
    _write_later(connection, f"{changes.section.table.name}.facts", rows, gone)


def _plain(row: Mapping[Any, Any]) -> Row:
    """Convert a row to a dict with plain keys. SQLAlchemy's column names are a str subclass."""
    return {str(name): value for name, value in row.items()}


def _full_row(section: Section, after: _SectionCache, key: Any) -> Row:
    return {"position": after.positions[key], **section.row(after.objects[key])}


def _write_later(connection: Connection, section: str, found: Mapping[Any, Row], gone: Sequence[Any] = ()) -> None:
    """Replace the later fields of these objects. Most objects have none."""
    table = tables.later_fields
    where = (table.c.section == section) & (table.c.key == bindparam("wanted"))
    if stale := [{"wanted": str(key)} for key in (*found, *gone)]:
        connection.execute(delete(table).where(where), stale)
    if rows := [{"section": section, "key": str(key), "values": row} for key, row in found.items() if row]:
        connection.execute(insert(table), rows)


def _read(connection: Connection, section: Section, all_later: Mapping[str, Mapping[str, Row]]) -> _SectionCache:
    """Read one mapping of the configuration from its tables. ``all_later`` is the table ``later_fields``."""
    later = all_later.get(section.table.name, {})
    facts = all_later.get(f"{section.table.name}.facts", {})
    lists: dict[str, dict[Any, list[Any]]] = {}
    for each in section.lists:
        columns = each.table.c
        found = lists.setdefault(each.table.name, {})
        for owner, member in connection.execute(
            select(columns[each.owner], columns[each.member]).order_by(columns[each.owner], columns["rank"])
        ):
            found.setdefault(owner, []).append(member)
    objects: dict[Any, Any] = {}
    cached = _SectionCache(objects=objects)
    table: Table = section.table
    for mapping in connection.execute(select(table).order_by(table.c.position)).mappings():
        row = _plain(mapping)
        key = row[section.key]
        members = {name: tuple(found.get(key, ())) for name, found in lists.items()}
        value = with_later(section.from_row(key, row, members), later.get(str(key), {}))
        objects[key] = codec.attach_facts(value, facts.get(str(key), {}))
        cached.positions[key] = row["position"]
        cached.digests[key] = codec.digest_of(key, objects[key])
    return cached


def _clear(connection: Connection) -> None:
    """Delete the stored configuration but keep the events. Lists are deleted with their owners."""
    connection.execute(delete(tables.cluster))
    connection.execute(delete(tables.later_fields))
    for section in SECTIONS:
        connection.execute(delete(section.table))


_REPLACE_MARK: Final = insert_sqlite(tables.applied).prefix_with("OR REPLACE")
_REPLACE_RECORDED: Final = insert_sqlite(tables.outages_recorded).prefix_with("OR REPLACE")

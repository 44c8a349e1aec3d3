"""Writes, trims and reads the outage table (:mod:`clussvc.model.outages.table`), inside the store's transactions."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from sqlalchemy import Connection

from clussvc.consensus.database.event_queries import Condition, one_of
from clussvc.model.config import Config
from clussvc.model.facts.texts import facts_of
from clussvc.model.outages.ledger import RECENT_MAX
from clussvc.model.outages.outage import Outage, ServiceChange, joined
from clussvc.model.outages.table import EntryOutages, OutageQuery, OutageRow, OutageTable, ServiceRow, TableGap
from clussvc.model.records import NOBODY, RECORDS_PER_ENTRY_MAX, Author
from clussvc.system import codec

SUBJECT_ROWS_MAX: Final = 20_000
"""The outages kept for each group, each node and the cluster, and for all deleted ones together. That is five a day
for ten years. The same number of service changes is kept.
"""
GAPS_MAX: Final = 1_000
"""Beyond this many gaps, the oldest ones are merged."""

_NEVER: Final = 2**63 - 1
"""The stored end of an outage that lasts."""
_SUBJECTS_MAX: Final = 5_000
"""A filter with more subjects than this would exceed the limit of parameters, and is ignored."""
_SLACK_MS: Final = 2_000
"""How much two sources may differ about the start of an outage."""
_BATCH: Final = 1_000
"""How many rows are decoded at once. A longer call would hold the interpreter lock, and delay the core."""
_MARKS: Final = "began_index, ended_index, log_index, is_undated, is_cut, value"
_NEWEST_FIRST: Final = "began_index DESC, earliest_ms DESC, subject DESC"


# --- Recording --------------------------------------------------------------------------------------------------------


def record(connection: Connection, entries: Iterable[EntryOutages]) -> None:
    """Add what these log entries and snapshots have recorded."""
    for entry in entries:
        if entry.missed_after is not None:
            open_gap(connection, entry.missed_after, entry.index, entry.at_ms)
        for outage in entry.outages:
            _record_outage(connection, outage, entry)
        changes = (
            ServiceRow(change=change, index=entry.index, position=position, author=entry.author)
            for position, change in enumerate(entry.changes)
        )
        _write_changes(connection, changes)
        _end_forgotten(connection, entry)


def _record_outage(connection: Connection, outage: Outage, entry: EntryOutages) -> None:
    index = entry.index
    row = OutageRow(outage=outage, began_index=index, ended_index=0 if outage.ended_ms is None else index, index=index)
    stored = _first(connection, "id = ?", outage.id) or _twin(connection, outage, entry)
    if stored is not None and stored.index > index:
        return  # It was copied from a node that is ahead of this one.
    if stored is not None:
        _delete_row(connection, stored.outage.id)
    if not outage.withdrawn:
        _write_rows(connection, [_updated(stored, row) if stored else row])


def _twin(connection: Connection, outage: Outage, entry: EntryOutages) -> OutageRow | None:
    """Return the row that has an older outage under another id, because it was converted or recorded at level 4."""
    is_new = outage.noticed_ms in (None, entry.at_ms) and not outage.continued
    clause = f"subject = ? AND log_index < ? ORDER BY {_NEWEST_FIRST} LIMIT {RECENT_MAX}"
    recent = () if is_new else _select(connection, clause, outage.subject, entry.index)
    others = (row for row in recent if all(row.outage.id != changed.id for changed in entry.outages))
    return next((row for row in others if _is_same(row.outage, outage)), None)


def _updated(stored: OutageRow, later: OutageRow) -> OutageRow:
    """Return a later value of an outage, with what only the stored one knows."""
    had_ended = stored.ended_index and later.ended_index and not stored.is_cut
    ended_index = stored.ended_index if had_ended else later.ended_index
    row = replace(later, began_index=min(stored.began_index, later.began_index), ended_index=ended_index)
    if later.outage.continued:
        return replace(row, outage=joined(stored.outage, later.outage), is_undated=stored.is_undated)
    return row


def _end_forgotten(connection: Connection, entry: EntryOutages) -> None:
    """End the open rows that ``apply`` no longer knows, because the service has restarted at level 4.

    The first entry that concerns a group after that has a service change, and is the first that can end its outage.
    """
    ends_ms = {change.subject: entry.at_ms for change in entry.changes}
    begun = (outage for outage in entry.outages if outage.ended_ms is None and not outage.withdrawn)
    ends_ms |= {outage.subject: outage.began_ms for outage in begun}
    for subject, ended_ms in ends_ms.items():
        for row in _select(connection, "subject = ? AND ended_ms = ? AND log_index < ?", subject, _NEVER, entry.index):
            _write_rows(connection, [_ended(row, entry.index, ended_ms)])


def _ended(row: OutageRow, index: int, at_ms: int) -> OutageRow:
    outage = row.outage
    ended_ms = max(outage.latest_ms, at_ms)
    outage = replace(outage, earliest_end_ms=ended_ms, ended_ms=ended_ms)
    return replace(row, outage=outage, ended_index=index, index=index)


def _cut(row: OutageRow, at_ms: int) -> OutageRow:
    return replace(_ended(row, row.index, max(row.outage.noticed_ms or 0, at_ms)), is_cut=True)


# --- Gaps -------------------------------------------------------------------------------------------------------------


def open_gap(connection: Connection, after: int, until: int, until_ms: int) -> TableGap:
    """Record that the table lacks these entries. The outages in progress are cut, until their end is known."""
    last_event = "SELECT at_ms FROM events WHERE cursor < ? ORDER BY cursor DESC LIMIT 1"
    since_ms = connection.exec_driver_sql(last_event, ((after + 1) * RECORDS_PER_ENTRY_MAX,)).scalar() or 0
    gap = TableGap(after=after, until=until, since_ms=since_ms, until_ms=until_ms)
    _write_rows(connection, [_cut(row, since_ms) for row in _select(connection, "ended_ms = ?", _NEVER)])
    _write_gaps(connection, [gap])
    gaps = [known for known in read_gaps(connection) if not known.subject]
    if len(gaps) > GAPS_MAX:
        both = replace(gaps[1], after=gaps[0].after, since_ms=gaps[0].since_ms)
        fill_gap(connection, gaps[0], OutageTable(gaps=(both,)))
    return gap


def fill_gap(connection: Connection, gap: TableGap, part: OutageTable) -> None:
    """Replace a gap by a part of a table, whose own gaps are what remains of it."""
    connection.exec_driver_sql("DELETE FROM outage_gaps WHERE subject = '' AND until_index = ?", (gap.until,))
    by_subject: dict[str, list[OutageRow]] = {}
    for row in part.rows:
        by_subject.setdefault(row.outage.subject, []).append(row)
    for subject, rows in by_subject.items():
        _write_rows(connection, _fitted(connection, gap, subject, rows), replacing=False)
    _write_changes(connection, part.changes)
    _write_gaps(connection, part.gaps)


def _fitted(connection: Connection, gap: TableGap, subject: str, rows: Sequence[OutageRow]) -> list[OutageRow]:
    """Return the rows for a gap, joined with the stored rows on both sides that are the same outages.

    These can have other ids, if one of them was converted or recorded at level 4.
    """
    fitted = list(rows)
    before = _first(connection, f"subject = ? AND began_index <= ? ORDER BY {_NEWEST_FIRST}", subject, gap.after)
    for position, row in enumerate(fitted):
        spans_start = row.began_index <= gap.after
        if before is not None and (_is_same(before.outage, row.outage) or (before.is_cut and spans_start)):
            _delete_row(connection, before.outage.id)
            newer = before if before.index > row.index and not before.is_cut else row
            fitted[position] = replace(newer, began_index=min(before.began_index, row.began_index))
            break
    clause = f"subject = ? AND began_index > ? ORDER BY began_index LIMIT {RECENT_MAX}"
    following = _select(connection, clause, subject, gap.until)
    for position in range(len(fitted))[-RECENT_MAX:]:
        twin = next((row for row in following if _is_same(fitted[position].outage, row.outage)), None)
        if twin is not None:
            following.remove(twin)
            _delete_row(connection, twin.outage.id)
            fitted[position] = _updated(fitted[position], twin)
    last = fitted[-1]
    if last.outage.ended_ms is None:  # Entries after the gap may have shown that it is over.
        changes = "SELECT log_index, at_ms FROM service_changes WHERE subject = ? AND log_index > ? ORDER BY 1 LIMIT 1"
        ends = [*map(tuple, connection.exec_driver_sql(changes, (subject, max(gap.until, last.index))))]
        ends += [(row.began_index, row.outage.began_ms) for row in following if row.began_index > last.index]
        fitted[-1] = _ended(last, *min(ends)) if ends else last
    return fitted


def _is_same(known: Outage, other: Outage) -> bool:
    """Return whether two outages of one subject are the same. ``other`` is from a later source."""
    if known.id == other.id or known.began_ms == other.began_ms:
        return True
    if known.ended_ms is not None:
        return max(known.began_ms, other.began_ms) < min(known.ended_ms, other.ended_ms or _NEVER)
    lasted_until_ms = max(known.latest_ms, known.noticed_ms or 0, known.assigned_ms or 0) + _SLACK_MS
    return other.continued or (other.began_ms <= lasted_until_ms and (other.ended_ms or _NEVER) > known.began_ms)


# --- Retention --------------------------------------------------------------------------------------------------------


def trim(connection: Connection, config: Config, rows_max: int) -> None:
    """Delete the oldest rows of each subject that has too many. Dates play no part, so a wrong clock deletes none."""
    existing = {"", *config.groups, *map(str, config.nodes)}
    for table, order, date in (("outages", "began_index", "earliest_ms"), ("service_changes", "log_index", "at_ms")):
        counts = connection.exec_driver_sql(f"SELECT subject, count(*) FROM {table} GROUP BY subject").all()
        deleted = {subject: count for subject, count in counts if subject not in existing}
        for subject, count in counts:
            if count > rows_max and subject not in deleted:
                kept = f"SELECT {order}, {date} FROM {table} WHERE subject = ? ORDER BY {order} DESC LIMIT 1 OFFSET ?"
                index, at_ms = connection.exec_driver_sql(kept, (subject, rows_max - 1)).one()
                connection.exec_driver_sql(f"DELETE FROM {table} WHERE subject = ? AND {order} < ?", (subject, index))
                _note_trimmed(connection, TableGap(subject=subject, after=0, until=index, since_ms=0, until_ms=at_ms))
        if sum(deleted.values()) > rows_max:
            of_deleted = f"{table} WHERE subject IN (SELECT value FROM json_each(?))"
            oldest = f"SELECT rowid FROM {of_deleted} ORDER BY {order} DESC LIMIT -1 OFFSET ?"
            values = json.dumps([*deleted]), rows_max
            connection.exec_driver_sql(f"DELETE FROM {table} WHERE rowid IN ({oldest})", values)
    unneeded = ((gap.subject,) for gap in read_gaps(connection) if gap.subject not in existing)
    _run(connection, "DELETE FROM outage_gaps WHERE subject = ?", unneeded)


def _note_trimmed(connection: Connection, gap: TableGap) -> None:
    if gap.subject:  # No figure depends on the outages of the cluster.
        superseded = "DELETE FROM outage_gaps WHERE subject = ? AND until_index < ?"
        connection.exec_driver_sql(superseded, (gap.subject, gap.until))
        _write_gaps(connection, [gap])


# --- Reading ----------------------------------------------------------------------------------------------------------


def read(connection: Connection, query: OutageQuery) -> OutageTable:
    """Return the part of the table that matches."""
    subjects: list[Condition] = []
    if 0 < len(query.subjects) <= _SUBJECTS_MAX:
        is_subject, ids = one_of("subject", query.subjects)
        is_instance, parents = one_of("parent", query.parents)
        subjects.append((f"({is_subject} OR {is_instance})", [*ids, *parents]) if parents else (is_subject, ids))
    return OutageTable(
        rows=_read_rows(connection, query, subjects),
        changes=_read_changes(connection, query, subjects),
        gaps=read_gaps(connection),
    )


def _read_rows(connection: Connection, query: OutageQuery, subjects: Sequence[Condition]) -> tuple[OutageRow, ...]:
    conditions = list(subjects)
    if query.since_ms:
        conditions.append(("ended_ms >= ?", [min(query.since_ms, _NEVER)]))
    if query.until_ms:
        conditions.append(("earliest_ms <= ?", [min(query.until_ms, _NEVER)]))
    if query.until:
        conditions.append(("log_index > ? AND began_index <= ?", [query.after, query.until]))
    where, values = _where(conditions)
    clause = f"{where} ORDER BY {_NEWEST_FIRST} LIMIT ?"
    return tuple(reversed(_select(connection, clause, *values, query.limit, with_texts=query.with_texts)))


def _read_changes(connection: Connection, query: OutageQuery, subjects: Sequence[Condition]) -> tuple[ServiceRow, ...]:
    indexes = [("log_index > ? AND log_index <= ?", [query.after, query.until])] if query.until else []
    where, values = _where([*subjects, *indexes])
    columns = "log_index, position, subject, name, parent, at_ms, before, after, "
    columns += "who, why" if query.with_texts else "'', ''"
    source = f"{columns} FROM service_changes WHERE {where}"
    earlier = f"SELECT max(log_index + position / 1e6), {source} AND at_ms < ? GROUP BY subject"
    statement = f"{earlier} UNION ALL SELECT 0, {source} AND at_ms >= ? ORDER BY 2, 3"
    values = (*values, min(query.since_ms, _NEVER))
    return tuple(_change(cells[1:]) for cells in connection.exec_driver_sql(statement, 2 * values))


def read_gaps(connection: Connection) -> tuple[TableGap, ...]:
    """Return all gaps, oldest first."""
    statement = "SELECT subject, after_index, until_index, since_ms, until_ms FROM outage_gaps ORDER BY until_index"
    return tuple(
        TableGap(subject=subject, after=after, until=until, since_ms=since_ms, until_ms=until_ms)
        for subject, after, until, since_ms, until_ms in connection.exec_driver_sql(statement)
    )


def _where(conditions: Sequence[Condition]) -> tuple[str, tuple[object, ...]]:
    clause = " AND ".join(text for text, _ in conditions) or "1"
    return clause, tuple(value for _, values in conditions for value in values)


# --- Rows -------------------------------------------------------------------------------------------------------------


def _first(connection: Connection, clause: str, *values: object) -> OutageRow | None:
    return next(iter(_select(connection, f"{clause} LIMIT 1", *values)), None)


def _select(connection: Connection, clause: str, *values: object, with_texts: bool = True) -> list[OutageRow]:
    statement = f"SELECT {_MARKS}, {'texts' if with_texts else 'NULL'} FROM outages WHERE {clause}"
    batches = connection.exec_driver_sql(statement, values).partitions(_BATCH)
    return [row for batch in batches for row in _rows(batch)]


def _rows(batch: Sequence[Any]) -> Iterator[OutageRow]:
    outages = codec.from_plain(list[Outage], json.loads(f"[{','.join(cells[5] for cells in batch)}]"))
    for bare, (began_index, ended_index, index, is_undated, is_cut, _, texts) in zip(outages, batch, strict=True):
        outage = bare
        if texts is not None:
            cause, setback, facts = json.loads(texts)
            outage = codec.attach_facts(replace(bare, cause=cause, setback=setback), facts)
        yield OutageRow(
            outage=outage,
            began_index=began_index,
            ended_index=ended_index,
            index=index,
            is_undated=bool(is_undated),
            is_cut=bool(is_cut),
        )


def _write_rows(connection: Connection, rows: Iterable[OutageRow], *, replacing: bool = True) -> None:
    columns = f"id, subject, parent, earliest_ms, ended_ms, {_MARKS}, texts"
    statement = f"INSERT OR {'REPLACE' if replacing else 'IGNORE'} INTO outages ({columns}) VALUES ({'?, ' * 11}?)"
    _run(connection, statement, map(_cells, rows))


def _cells(row: OutageRow) -> tuple[Any, ...]:
    outage = row.outage
    value = codec.to_plain(replace(outage, cause="", setback=""))
    texts = str(outage.cause), str(outage.setback), facts_of(outage)
    return (
        *(outage.id, outage.subject, outage.parent),
        *(outage.earliest_ms, _NEVER if outage.ended_ms is None else outage.ended_ms),
        *(row.began_index, row.ended_index, row.index, row.is_undated, row.is_cut),
        *(json.dumps(value), json.dumps(texts)),
    )


def _delete_row(connection: Connection, key: str) -> None:
    connection.exec_driver_sql("DELETE FROM outages WHERE id = ?", (key,))


def _write_changes(connection: Connection, rows: Iterable[ServiceRow]) -> None:
    columns = "log_index, position, subject, name, parent, at_ms, before, after, who, why"
    statement = f"INSERT OR REPLACE INTO service_changes ({columns}) VALUES ({'?, ' * 9}?)"
    _run(connection, statement, map(_change_cells, rows))


def _change_cells(row: ServiceRow) -> tuple[Any, ...]:
    change = row.change
    return (
        *(row.index, row.position, change.subject, change.name, change.parent),
        *(change.at_ms, change.before, change.after, row.author.who, row.author.why),
    )


def _change(cells: Sequence[Any]) -> ServiceRow:
    index, position, subject, name, parent, at_ms, before, after, who, why = cells
    change = ServiceChange(subject=subject, name=name, parent=parent, at_ms=at_ms, before=before, after=after)
    return ServiceRow(change=change, index=index, position=position, author=Author(who=who, why=why) if who else NOBODY)


def _write_gaps(connection: Connection, gaps: Iterable[TableGap]) -> None:
    values = ((gap.subject, gap.until, gap.after, gap.since_ms, gap.until_ms) for gap in gaps)
    columns = "subject, until_index, after_index, since_ms, until_ms"
    _run(connection, f"INSERT OR REPLACE INTO outage_gaps ({columns}) VALUES (?, ?, ?, ?, ?)", values)


def _run(connection: Connection, statement: str, values: Iterable[tuple[Any, ...]]) -> None:
    rows = list(values)
    if rows:
        connection.exec_driver_sql(statement, rows)

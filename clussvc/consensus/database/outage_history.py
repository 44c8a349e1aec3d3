"""Writes and trims the outage history (:mod:`clussvc.model.outages.retention`).

An event moves here when it leaves the event history. The states of all groups are recorded once a month, or daily in
a busy cluster, and that of a busy group more often. Old events are deleted only up to such a state, so a replay always
has one to start from.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from sqlalchemy import Connection

from clussvc.consensus.database import tables
from clussvc.consensus.database.bulk import inserting
from clussvc.consensus.database.event_queries import COLUMNS, FILLED, one_of, read_events
from clussvc.consensus.database.rows import detail_row, event_row
from clussvc.diagnostics.history.availability import RENAMES
from clussvc.diagnostics.history.incidents import RETAINED_EVENTS
from clussvc.diagnostics.history.membership import KINDS, Key, Members, Membership
from clussvc.diagnostics.history.states import FIRST, JOINED, network_name, recorded_states
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.outages.retention import BASELINE, READ_MAX, STATE, TRIMMED, Retained
from clussvc.model.records import GAP, RECORDS_PER_ENTRY_MAX, HistoryEntry, Record
from clussvc.model.sentences.resource_events import DELETED, MOVED, group_joined, group_left

DAY_MS: Final = 86_400_000
RETENTION_MS: Final = 400 * DAY_MS
BASELINE_INTERVAL_MS: Final = 30 * DAY_MS
AGE_STEP_MS_MAX: Final = 35 * DAY_MS
"""The most by which the history ages from one baseline to the next. A year of it thus survives a jump of the date."""
OBJECT_EVENTS_MAX: Final = 20_000
"""The events kept for each group with its resources, for each other object, and for all deleted groups together."""
EVENTS_PER_STATE: Final = 200

_START: Final = "history.start"
"""Keeps the time of the oldest event after that has been deleted."""
_BOUNDARY: Final = "history.boundary"
"""The oldest event of the event history. If that is gone, an earlier release has deleted events without moving them."""
_NEAR: Final = 20 * RECORDS_PER_ENTRY_MAX
"""An event of a node this close to the move or the start of a group may be its cause."""
_NO_DETAILS: Final = {"who": "", "place": "", "why": "", "changes": (), "number": 0}
_RETAINED: Final = frozenset(RETAINED_EVENTS)


class _Position(NamedTuple):
    cursor: int
    at_ms: int
    name: str
    key: Key


class OutageHistory:
    """The writer of the table. Use it inside the store's transactions, and discard it if one fails."""

    def __init__(self, connection: Connection, object_events_max: int) -> None:
        """The event history must not be empty."""
        self._connection = connection
        self._object_events_max = object_events_max
        self._since_state: Counter[GroupId] = Counter()
        self._addresses: dict[str, tuple[GroupId, str]] = {}
        """The group and the network with which each address was last recorded."""
        self._since_trim = object_events_max
        self._lacks_states = self._take_over()
        self._since_baseline = 0
        self._read_baselines()

    def _read_baselines(self) -> None:
        """Sets, and not the last date, keep nodes whose dates differ from causing a baseline with each event."""
        baselines = self._read(BASELINE)
        self._months = {entry.at_ms // BASELINE_INTERVAL_MS for entry in baselines}
        self._days = {entry.at_ms // DAY_MS for entry in baselines}

    def _is_baseline_due(self, config: Config, at_ms: int) -> bool:
        if self._lacks_states or at_ms // BASELINE_INTERVAL_MS not in self._months:
            return True
        # Reading a baseline must cost much less than replaying the events that it saves.
        is_busy = self._since_baseline >= max(EVENTS_PER_STATE, 10 * (len(config.groups) + len(config.resources)))
        return is_busy and at_ms // DAY_MS not in self._days

    def _take_over(self) -> bool:
        """Mark where the history begins or resumes, and return whether no recorded state leads up to its events."""
        oldest = self._oldest_event()
        boundary = self._read(_BOUNDARY)
        if boundary and boundary[0].cursor == oldest.cursor:
            return False
        if boundary:
            self._delete("cursor >= ? AND cursor < ?", boundary[0].cursor, oldest.cursor)
        self.add([_marker(GAP if boundary else _START, oldest.cursor - 1, oldest.at_ms)])
        self.mark_boundary()
        return True

    def record_states(self, index: int, config: Config, events: Sequence[HistoryEntry]) -> None:
        """Record the states that are due after these new events, which have led to this configuration."""
        cursor = (index + 1) * RECORDS_PER_ENTRY_MAX - 1
        at_ms = events[-1].at_ms
        retained = [event.record for event in events if event.record.name in _RETAINED]
        self._since_baseline += len(retained)
        if not self._lacks_states:
            targets = (config.group_named(group_joined(record)) for record in retained if record.name == MOVED)
            self.add(recorded_states(config, filter(None, targets), cursor, at_ms, JOINED))
        if self._is_baseline_due(config, at_ms):
            self._addresses.clear()
            self.add([_marker(BASELINE, cursor, at_ms)])
            self.add(recorded_states(config, config.groups.values(), cursor, at_ms, FIRST * self._lacks_states))
            self._read_baselines()
            self._since_baseline = 0
            self._lacks_states = False
            self._since_state.clear()
            return
        groups = (_group_of(config, record) for record in retained)
        counts = Counter(filter(None, groups))
        self._since_state.update(counts)
        readdressed = self._track_addresses(config, retained)
        for group in counts:
            if group in readdressed or self._since_state[group] >= EVENTS_PER_STATE:
                self.add(recorded_states(config, [config.groups[group]], cursor, at_ms))
                del self._since_state[group]

    def _track_addresses(self, config: Config, records: Iterable[Record]) -> set[GroupId]:
        """Return the groups that have a new address. Only a state shows its network once it has been deleted."""
        groups = set()
        for name in {record.object for record in records if record.name in ("resource.online", "resource.renamed")}:
            resource = config.resource_named(name)
            network = network_name(config, resource) if resource else None
            if resource and network and self._addresses.get(name) != (resource.group, network):
                self._addresses[name] = resource.group, network
                groups.add(resource.group)
        return groups

    def add(self, entries: Iterable[HistoryEntry]) -> None:
        """Insert those of the entries that the table lacks."""
        _insert(self._connection, entries)

    def retain(self, last_cursor: int) -> None:
        """Copy the events about outages up to a cursor, before they are deleted from the event history."""
        is_retained, names = one_of("name", RETAINED_EVENTS)
        # The values of a created or deleted object may be large or secret, and no replay reads them.
        columns = COLUMNS.replace(
            "changes", f"CASE WHEN name LIKE '%.wanted_offline' OR name = '{MOVED}' THEN changes END"
        )
        source = f"events LEFT JOIN event_details USING (cursor) WHERE cursor <= ? AND {is_retained}"
        statement = f"INSERT OR IGNORE INTO outage_events ({COLUMNS}) SELECT {columns} FROM {source}"
        self._since_trim += self._connection.exec_driver_sql(statement, (last_cursor, *names)).rowcount

    def mark_boundary(self) -> None:
        """Record where the event history begins now."""
        oldest = self._oldest_event()
        self._delete("name = ?", _BOUNDARY)
        self.add([_marker(_BOUNDARY, oldest.cursor, oldest.at_ms)])

    def trim(self, config: Config) -> None:
        """Delete what is too old, and the oldest events of each object that has too many."""
        boundary = self._oldest_event().cursor
        # One node with a wrong clock must not make everything look old.
        recent = "SELECT min(at_ms) FROM (SELECT at_ms FROM events ORDER BY cursor DESC LIMIT 1000)"
        now_ms = self._connection.exec_driver_sql(recent).scalar_one()
        expired = _newest_expired(self._read(BASELINE), boundary, now_ms)
        if expired is not None:
            self._delete("cursor < ?", expired.cursor)
        if self._since_trim >= self._object_events_max // 10:
            self._since_trim = 0
            self._trim_objects(config, boundary)

    def _trim_objects(self, config: Config, boundary: int) -> None:
        query = "SELECT kind, object, count(*) FROM outage_events WHERE cursor < ? AND object != '' GROUP BY 1, 2"
        counts = {(kind, name): count for kind, name, count in self._connection.exec_driver_sql(query, (boundary,))}
        of_groups = Counter({key: count for key, count in counts.items() if key[0] in KINDS})
        if of_groups.total() > self._object_events_max:
            self._trim_groups(config, of_groups, boundary)
        for key in counts.keys() - of_groups.keys():
            if counts[key] > self._object_events_max:
                self._trim_other(key, boundary)

    def _trim_groups(self, config: Config, counts: Counter[Key], boundary: int) -> None:
        """Trim each group, and the deleted ones together. The count of a name may include events of several groups."""
        changes = self._read(*RENAMES, MOVED)
        changes += read_events(self._connection, -1, READ_MAX, Retained(names=(DELETED,), needs_changes=False))
        membership = Membership(sorted(changes, key=lambda entry: entry.cursor))
        holders: defaultdict[Key, list[Members]] = defaultdict(list)
        for group in config.groups.values():
            members = membership.of(config, group)
            keys = [(kind, name) for kind in KINDS for name in members.names(kind) if (kind, name) in counts]
            for key in keys:
                holders[key].append(members)
            if sum(counts[key] for key in keys) > self._object_events_max:
                own = [event for event in self._positions(keys, boundary) if members.has(event.key, event.cursor)]
                self._trim_group(group.name, own)
        shared = [key for key in counts if not any(members.always_had(key) for members in holders[key])]
        if sum(counts[key] for key in shared) > self._object_events_max:
            orphans = [
                event
                for event in self._positions(shared, boundary)
                if not any(members.has(event.key, event.cursor) for members in holders[event.key])
            ]
            self._delete_events(orphans[: -self._object_events_max])

    def _trim_group(self, group: str, events: Sequence[_Position]) -> None:
        start = next((event for event in events[-self._object_events_max :] if event.name == STATE), None)
        if start is not None and len(events) > self._object_events_max:
            self._delete_events(event for event in events if event.cursor < start.cursor)
            self.add([_marker(TRIMMED, start.cursor, start.at_ms, ("group", group))])

    def _trim_other(self, key: tuple[str, str], boundary: int) -> None:
        """Trim the events of a node, a network or the cluster. Losses of nodes that affected a group stay."""
        cursor, at_ms, _, _ = self._positions([key], boundary)[-self._object_events_max]
        effects = (
            "SELECT 1 FROM outage_events AS effect WHERE effect.name IN ('group.moved', 'resource.online') "
            f"AND effect.cursor BETWEEN outage_events.cursor - {_NEAR} AND outage_events.cursor + {_NEAR}"
        )
        old = "kind = ? AND object = ? AND cursor < ? AND name != ?"
        is_unneeded = f"kind = 'network' OR name = ? OR NOT EXISTS ({effects})"
        self._delete(f"{old} AND ({is_unneeded})", *key, cursor, GAP, TRIMMED)
        self.add([_marker(TRIMMED, cursor, at_ms, key)])

    def _positions(self, keys: Iterable[tuple[str, str]], boundary: int) -> list[_Position]:
        query = "SELECT cursor, at_ms, name FROM outage_events WHERE kind = ? AND object = ? AND cursor < ?"
        return sorted(
            _Position(cursor, at_ms, name, key)
            for key in keys
            for cursor, at_ms, name in self._connection.exec_driver_sql(query, (*key, boundary))
        )

    def _delete_events(self, events: Iterable[_Position]) -> None:
        rows = [(event.cursor, event.name, event.key[1]) for event in events]
        if rows:
            self._connection.exec_driver_sql(
                "DELETE FROM outage_events WHERE cursor = ? AND name = ? AND object = ?", rows
            )

    def _delete(self, condition: str, *values: object) -> None:
        self._connection.exec_driver_sql(f"DELETE FROM outage_events WHERE {condition}", values)

    def _read(self, *names: str) -> list[HistoryEntry]:
        return read_events(self._connection, -1, READ_MAX, Retained(names=names))

    def _oldest_event(self) -> HistoryEntry:
        # Only the position is read: a damaged event must not keep the configuration from being saved.
        row = self._connection.exec_driver_sql("SELECT cursor, at_ms FROM events ORDER BY cursor LIMIT 1").one()
        return _marker(_BOUNDARY, row.cursor, row.at_ms)


def _newest_expired(baselines: Sequence[HistoryEntry], boundary: int, now_ms: int) -> HistoryEntry | None:
    """Return the last baseline before a cursor that is too old, both by its date and by the baselines after it."""
    age_ms = 0
    later_ms = now_ms
    for baseline in reversed(baselines):
        age_ms += min(max(0, later_ms - baseline.at_ms), AGE_STEP_MS_MAX)
        later_ms = baseline.at_ms
        if baseline.cursor < boundary and min(age_ms, now_ms - baseline.at_ms) > RETENTION_MS:
            return baseline
    return None


def fill_gap(connection: Connection, gap: HistoryEntry, entries: Sequence[HistoryEntry]) -> None:
    """Replace a gap by the entries that another node has for it."""
    _insert(connection, [*entries, _marker(FILLED, gap.cursor, gap.at_ms)])


def _insert(connection: Connection, entries: Iterable[HistoryEntry]) -> None:
    rows = [{**event_row(entry), **(detail_row(entry) or _NO_DETAILS)} for entry in entries]
    inserting(tables.outage_events, known=True).run(connection, rows)


def _marker(name: str, cursor: int, at_ms: int, key: tuple[str, str] = ("cluster", "")) -> HistoryEntry:
    return HistoryEntry(cursor=cursor, at_ms=at_ms, record=Record(name=name, message="", kind=key[0], object=key[1]))


def _group_of(config: Config, record: Record) -> GroupId | None:
    if record.name == DELETED:
        group = config.group_named(group_left(record))
        return group.id if group else None
    if record.kind == "resource":
        resource = config.resource_named(record.object)
        return resource.group if resource else None
    group = config.group_named(record.object) if record.kind == "group" else None
    return group.id if group else None

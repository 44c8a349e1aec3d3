"""Replication slots that follow the primary.

PostgreSQL 17 synchronizes logical failover slots by itself. The worker configures that, removes what would stop it, and
warns of slots that a promotion would lose. Permanent physical slots are created on every node, and advanced on the
standbys to the position that they have on the primary.
"""

from __future__ import annotations

import json
import re
import signal
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.data.durability import NodeOptions
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.base import update_warning
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.replication.standby_cluster import is_standby_cluster
from clussvc.resources.types.postgresql.replication.switches import Switch
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, name_in
from clussvc.resources.types.postgresql.server.connection import SqlSession, literal
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX, ReplicaLayout
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.timelines import segment_suffix
from clussvc.resources.types.postgresql.server.user_access import signal_process
from clussvc.resources.types.postgresql.server.worker import Worker

FAILOVER_SLOTS_VERSION: Final = 17
STANDBY_SLOTS: Final = "synchronized_standby_slots"
MANAGED: Final = "physical-slots"
"""The file that lists the permanent slots of this node, so that no other slot is ever dropped with them."""
QUERY_TIMEOUT_MS: Final = 5_000
SLOTS: Final = """
select coalesce(jsonb_agg(jsonb_build_object(
  'name', slot_name, 'logical', slot_type = 'logical', 'active', active, 'temporary', temporary,
  'offset', coalesce(restart_lsn - '0/0'::pg_lsn, 0),
  'failover', coalesce(more -> 'failover', 'false'), 'synced', coalesce(more -> 'synced', 'false'),
  'lost', wal_status is not distinct from 'lost' or more ->> 'invalidation_reason' is not null)), '[]')
from pg_replication_slots as slot, to_jsonb(slot) as more
"""
LOG_SNAPSHOT: Final = """
select pg_log_standby_snapshot() where exists (
  select from pg_replication_slots, pg_control_checkpoint()
  where failover and active and (age(catalog_xmin) > 0 or restart_lsn < redo_lsn))
"""
"""A standby can keep a slot only once that has advanced past the standby's oldest data, and a slot advances only at
these records. An idle primary writes none by itself.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Slot:
    """A row of pg_replication_slots."""

    name: str
    logical: bool
    active: bool
    temporary: bool
    offset: int
    failover: bool
    synced: bool
    lost: bool

    def can_replace(self, original: Slot, layout: ReplicaLayout, segment_bytes: int) -> bool:
        """Return whether the consumer of the primary's slot could continue here after a promotion."""
        if self.lost or self.temporary or self.logical != original.logical:
            return False
        if self.logical:
            return self.synced
        segments = (layout.data / "pg_wal").glob("?" * 8 + segment_suffix(original.offset, segment_bytes))
        return not 0 < original.offset < self.offset or any(segments)


def parse_slots(text: str) -> dict[str, Slot]:
    """Parse the result of SLOTS."""
    with parsing("psql", text):
        return {each["name"]: Slot(**each) for each in json.loads(text)}


def segment_size(session: SqlSession) -> int:
    """Return the size of a WAL segment in bytes."""
    return int(session.query("select pg_size_bytes(current_setting('wal_segment_size'))")[0][0])


def supports_failover_slots(layout: ReplicaLayout) -> bool:
    """Return whether the data belong to a version that can synchronize logical slots."""
    return int(version_of(layout.data).partition(".")[0] or 0) >= FAILOVER_SLOTS_VERSION


def uses_failover_slots(layout: ReplicaLayout) -> bool:
    """Return whether logical slots are to follow the primary, and can."""
    return Switch.LOGICAL_SLOTS.is_on(layout) and supports_failover_slots(layout)


class SlotWorker(Worker):
    """Keeps the slots of one node."""

    properties = (
        PropertyInfo(
            name="LogicalSlots",
            kind="D",
            maximum=1,
            doc="1: logical slots with the option failover follow the primary. It needs PostgreSQL 17 and "
            "wal_level=logical.",
        ),
        PropertyInfo(
            name="PhysicalSlots",
            kind="M",
            doc="Names of physical replication slots that exist on all nodes. Removing a name drops the slot.",
        ),
    )
    interval_s = 2.0
    _decodes = False
    """Whether the server runs with wal_level=logical. It must not be told to synchronize slots otherwise."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterator[str]:
        """Check the slot names."""
        for name in listed(values, "PhysicalSlots"):
            if not re.fullmatch("[a-z0-9_]{1,63}", name):
                yield f"PhysicalSlots has {name!r}; use at most 63 lower-case letters, digits and underscores"
            elif name.startswith(SLOT_PREFIX):
                yield f"PhysicalSlots has {name!r}, but the prefix {SLOT_PREFIX} is reserved; choose another name"

    def prepare(self) -> None:
        """Publish the property to the primary resource."""
        Switch.LOGICAL_SLOTS.turn(self.server.layout, on=bool(self.server.values.get("LogicalSlots")))

    def settings(self) -> dict[str, str]:
        """Return the settings with which a standby synchronizes logical slots."""
        if not self._synchronizes:
            return {}
        return {"hot_standby_feedback": "on", "sync_replication_slots": "on" if self._decodes else "off"}

    def before_start(self) -> None:
        """Remove the list of standby slots that a primary has left, because those slots do not exist here."""
        self._decodes, path = False, self.server.layout.data / AUTO_CONF
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        kept = [line for line in lines if not (name_in(line) == STANDBY_SLOTS and SLOT_PREFIX in line)]
        if kept != lines:
            self.server.layout.write(f"data/{AUTO_CONF}", "".join(kept), durable=True)

    def poll(self) -> None:
        """Bring the slots of this node up to date. This costs no query while no slot is configured."""
        server, layout = self.server, self.server.layout
        wanted, logical = set(listed(server.values, "PhysicalSlots")), bool(server.values.get("LogicalSlots"))
        leftovers = server.is_streaming and any((layout.data / "pg_replslot").glob(f"{SLOT_PREFIX}*"))
        if is_standby_cluster(server.values) or not (wanted or logical or leftovers or self._managed()):
            server.resource.clear_warning("slots")
        elif server.is_primary or server.is_streaming:
            with layout.connect() as session:
                problems = [*self._check_logical(session)] if logical else []
                problems += self._keep_physical(session, wanted)
                if session.query("select pg_is_in_recovery()") == [("t",)]:
                    problems += self._follow(session, wanted)
                elif uses_failover_slots(layout):
                    session.query(LOG_SNAPSHOT)
            update_warning(server.resource, "slots", "; ".join(problems))

    @property
    def _is_candidate(self) -> bool:
        return not NodeOptions.of(self.server.values, self.server.resource.node_name).promotion_ban

    @property
    def _synchronizes(self) -> bool:
        server = self.server
        return uses_failover_slots(server.layout) and self._is_candidate and not is_standby_cluster(server.values)

    def _managed(self) -> set[str]:
        path = self.server.layout.directory / MANAGED
        return set(path.read_text().split()) if path.exists() else set()

    def _check_logical(self, session: SqlSession) -> Iterator[str]:
        self._decodes = session.query("show wal_level") == [("logical",)]
        if not supports_failover_slots(self.server.layout):
            yield (
                f"logical slots cannot follow the primary before PostgreSQL {FAILOVER_SLOTS_VERSION}, so a failover"
                " loses them. Upgrade the database, or set LogicalSlots=0"
            )
        elif not self._decodes:
            yield "LogicalSlots needs wal_level=logical. Add it to Settings, and switch over to restart the primary"

    def _keep_physical(self, session: SqlSession, wanted: set[str]) -> Iterator[str]:
        """Create the permanent slots, drop those that were removed from the property, and yield the problems."""
        slots, before = _slots(session), self._managed()
        managed = set(wanted)
        for name in sorted((before - wanted) & {each.name for each in slots.values() if not each.logical}):
            if slots[name].active:
                managed.add(name)
                yield f"the slot {name} cannot be dropped while it is in use. Stop its consumer"
            else:
                _drop(session, slots.pop(name).name)
        if managed != before:
            self.server.layout.write(MANAGED, "\n".join(sorted(managed)), durable=True)
        # The replicas' own slots come first: without them a primary has no synchronous standby.
        used = sum(not name.startswith(SLOT_PREFIX) for name in slots) + self.server.resource.instances
        free = int(session.query("show max_replication_slots")[0][0]) - used
        for name in sorted(wanted):
            if name in slots:
                if slots[name].logical:
                    yield f"PhysicalSlots has {name}, which is a logical slot. Choose another name"
            elif free > 0:
                session.query(f"select pg_create_physical_replication_slot({literal(name)}, true)")
                free -= 1
            else:
                yield f"there is no room for the slot {name}. Raise max_replication_slots in Settings"

    def _follow(self, session: SqlSession, wanted: set[str]) -> Iterator[str]:
        """Compare the slots of a standby with the primary's, and yield the problems."""
        server, synchronizes = self.server, self._synchronizes and self._decodes
        # The first column fails on a standby, which can have the primary's address before its promotion.
        answer = server.upstream.query(f"select pg_current_wal_lsn(), ({SLOTS})", limit_ms=QUERY_TIMEOUT_MS)
        theirs, ours = parse_slots(answer.partition("|")[2]), _slots(session)
        for slot in (each for each in ours.values() if not each.active):
            permanent, original = slot.name in wanted and not slot.logical, theirs.get(slot.name)
            if slot.name.startswith(SLOT_PREFIX) or (permanent and (slot.lost or not slot.offset)):
                _drop(session, slot.name, only_on_standby=True)
            elif permanent and original is not None and original.offset > slot.offset:
                target = f"'0/0'::pg_lsn + {original.offset}"
                session.query(
                    f"select pg_replication_slot_advance({literal(slot.name)}, {target}) where pg_is_in_recovery()"
                )
            elif synchronizes and slot.failover and not slot.synced:
                # It is left from this node's time as the primary, and would stop the synchronization of all slots.
                dropped = _drop(session, slot.name, only_on_standby=True)
                if dropped and original is None:
                    server.resource.report_event(facts.SlotDropped(slot=slot.name))
        expected = [each for each in theirs.values() if each.name in wanted or (synchronizes and each.failover)]
        if any(each.logical for each in expected):
            _wake_slot_sync(session, self.server.layout.user)
        size = segment_size(session)
        unready = [
            each.name
            for each in expected
            if not each.lost and not (each.name in ours and ours[each.name].can_replace(each, server.layout, size))
        ]
        if unready and self._is_candidate:
            yield (
                f"these slots are not ready here, and a promotion of this node would lose them: {', '.join(unready)}."
                " Keep their consumers running until they are"
            )


def _slots(session: SqlSession) -> dict[str, Slot]:
    return parse_slots(session.query(SLOTS)[0][0])


def _drop(session: SqlSession, name: str, *, only_on_standby: bool = False) -> bool:
    condition = " where pg_is_in_recovery()" if only_on_standby else ""
    return bool(session.query(f"select pg_drop_replication_slot({literal(name)}){condition}"))


def _wake_slot_sync(session: SqlSession, user: str) -> None:
    """Make the server synchronize now. After a quiet period it would sleep for up to 30 s."""
    for (pid,) in session.query("select pid from pg_stat_activity where backend_type = 'slotsync worker'"):
        signal_process(int(pid), user, signal.SIGHUP)

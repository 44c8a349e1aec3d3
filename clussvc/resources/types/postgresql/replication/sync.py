"""Synchronous replication on a PostgreSQL primary: manages ``synchronous_standby_names``.

This is the server's part of :mod:`clussvc.plugin.replication.keeper`, which chooses the steps.

**Which replicas count.** A server trusts the WAL positions that a replica reports. A replica that was ahead of this
primary at its promotion, however, reports positions on another timeline. A replica's application_name therefore
consists of its node and its timeline, and it takes that name only once it streams that timeline (:mod:`..replica`).
Each promotion has its own timeline.

**When a setting is effective.** Each WAL sender uses its own copy of the settings, and one that has not reloaded them
can still acknowledge a commit. Every change therefore moves each name to another position in the list, and the manager
waits until all senders show the new priorities. The checkpointer maintains the flag for whether commits wait at all,
and reloads the settings before each checkpoint. If no standby was required before, the manager therefore also runs
checkpoints. With ``ANY``, all priorities are 1, so such a value is preceded by a ``FIRST`` value without that priority.

**Logical failover slots.** ``synchronized_standby_slots`` lists the required replicas and changes with them. No
subscriber therefore gets a change that the next primary could lack.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from collections.abc import Callable, Collection, Iterable
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.plugin.replication.keeper import (
    FAST_POLL_INTERVAL_S,
    FAST_POLL_PERIOD_S,
    RECORD_EVERY_S,
    SyncSetKeeper,
)
from clussvc.plugin.types.base import Copies, Resource
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.config.roles import REWIND_FUNCTIONS
from clussvc.resources.types.postgresql.replication.blockers import END_EXCESS_COMMITS, END_SLOT_SYNC
from clussvc.resources.types.postgresql.replication.branches import store_branch
from clussvc.resources.types.postgresql.replication.promotion import SkippedTimelines
from clussvc.resources.types.postgresql.replication.slots import STANDBY_SLOTS, uses_failover_slots
from clussvc.resources.types.postgresql.replication.status import remarks
from clussvc.resources.types.postgresql.replication.switches import Switch
from clussvc.resources.types.postgresql.replication.wal_floor import WalFloor
from clussvc.resources.types.postgresql.server.client_gate import gate_of
from clussvc.resources.types.postgresql.server.connection import KeptSession, Row, SqlSession, literal
from clussvc.resources.types.postgresql.server.layout import ROLE, ReplicaLayout, slot_of
from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.replica_lag import Observation, ReplicaConnection
from clussvc.state.replication.sync_set import Names
from clussvc.system import cancellation

APPLY_TIMEOUT_S: Final = 5.0
RETURN_TIMEOUT_S: Final = 15.0
RECONNECT_TIMEOUT_S: Final = 2.0
CHECKPOINT_TIMEOUT_S: Final = 600.0
PADDING_PREFIX: Final = "-"
"""Prefix of the dummy names that only shift positions in the list. No node name begins with it."""

REPLICATION_STATE: Final = f"""
select current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn() - '0/0'::pg_lsn,
       application_name, flush_lsn - '0/0'::pg_lsn, sync_priority, state,
       pg_current_wal_insert_lsn() - '0/0'::pg_lsn, replay_lsn - '0/0'::pg_lsn
from (values (1)) as one left join pg_stat_replication
  on usename = '{ROLE}' and state <> 'backup'
"""  # noqa: S608
ROLE_STATE: Final = f"select rolpassword, rolcanlogin, rolreplication from pg_authid where rolname = '{ROLE}'"  # noqa: S608
FORCED_START: Final = f"select coalesce(shobj_description(to_regrole('{ROLE}'), 'pg_authid'), '')"
IDENTITY: Final = "select pg_walfile_name(pg_current_wal_insert_lsn()), system_identifier from pg_control_system()"
QUIET: Final = "set log_statement = none; set log_min_duration_statement = -1; set log_min_error_statement = panic"
"""Keeps the verifier of the password out of the server log."""
PRIORITIES: Final = """
select application_name, sync_priority from pg_stat_replication where state <> 'startup' or sync_priority > 0
"""
"""A sender that has not begun to stream has no priority yet, and reloads the settings before it begins. Behind a broken
link it can stay in that state, so it is not waited for.
"""
TEST_WRITE: Final = "select txid_current()"
"""Writes a commit record, so that a replica on probation has something to acknowledge in an idle database."""
SENDERS: Final = f"select pid, application_name from pg_stat_replication where usename = '{ROLE}'"  # noqa: S608
STREAMING: Final = "select application_name from pg_stat_replication where state = 'streaming' and flush_lsn >= "
BEGIN_SEGMENT: Final = """
select pg_switch_wal() from pg_walfile_name_offset(pg_current_wal_insert_lsn())
where file_offset > 1 << 20 and current_setting('archive_mode') = 'off'
"""
"""Precedes a switchover, in which each replica fetches the last WAL segment again with every connection. A server that
archives begins a segment at its shutdown anyway.
"""


def standby_names(copies: Collection[str], before: str, count: int | None = None, *, shift: int = 0) -> str:
    """Return a value of synchronous_standby_names that requires the first ``count`` of these names, by default all.

    Each name gets a different position than it has in the previous value, ``before``, and one above ``shift``.
    """
    count = len(copies) if count is None else count
    if not count:
        return ""
    old = priorities_in(before)
    names = sorted(copies)
    shift = max(shift, count - len(names))
    while any(old.get(name) == at + shift for at, name in enumerate(names, 1)):
        shift += 1
    listed = [*(f"{PADDING_PREFIX}{number}" for number in range(shift)), *names]
    return f"FIRST {count} ({', '.join(_quoted(name) for name in listed)})"


def standby_settings(names: Collection[str], count: int, before: str) -> list[str]:
    """Return the values of synchronous_standby_names that lead to a wait for any ``count`` of these names."""
    if not 0 < count < len(names):
        return [standby_names(names, before, count)]
    quorum = f"ANY {count} ({', '.join(map(_quoted, sorted(names)))})"
    return [standby_names(names, before, count, shift=1), quorum] if 1 in priorities_in(before).values() else [quorum]


def priorities_in(setting: str) -> dict[str, int]:
    """Return the names in a value from ``standby_settings``, each with its priority."""
    found = re.findall(r'"((?:[^"]|"")+)"', setting)
    names, equal = [name.replace('""', '"') for name in found], setting.startswith("ANY")
    return {name: 1 if equal else at for at, name in enumerate(names, 1) if not name.startswith(PADDING_PREFIX)}


def application_name(node: str, timeline: int) -> str:
    """Return the application_name of a node's replica that streams this timeline."""
    return f"{node}@{timeline}"


def node_of(name: str) -> str:
    """Return the node in a replica's application_name."""
    return name.rpartition("@")[0]


def _quoted(name: str) -> str:
    escaped = name.replace('"', '""')
    return f'"{escaped}"'


class SyncStandbyManager(SyncSetKeeper):
    """Manages ``synchronous_standby_names`` for one term. Commits block on a dummy standby until ``begin``."""

    compares_replicas: ClassVar[bool] = True
    writes_markers: ClassVar[bool] = True
    replay_advice = "Check pg_is_wal_replay_paused() and the long queries there"

    def __init__(
        self,
        resource: Resource,
        layout: ReplicaLayout,
        session: KeptSession,
        copies: Copies,
        on_deposed: Callable[[str], None],
    ) -> None:
        super().__init__(resource, copies, on_deposed)
        self._layout = layout
        self._forced_start = copies.history.forced_start
        self._session = session
        self._prepared_in: SqlSession | None = None
        self._standby_slots: str | None = ""
        self._new_slots: Names = frozenset()
        """The replicas whose slots the promotion has just created, so that the first rule need not check them."""
        self._password: tuple[str, list[Row]] = ("", [])
        """The password that was set last, and the role's state in the database afterwards."""
        self._effective: str | None = None
        """The value of synchronous_standby_names that is known to be effective."""
        self._waits = True
        """Whether the checkpointer knows that commits must wait. It does in a server that started as a standby."""
        self._floor = WalFloor()
        self._archive_at_s = 0.0

    def start_promotion(self) -> None:
        """Start the promotion, and do what ``begin`` would otherwise do while clients wait.

        Replicas and subscribers already connect during a promotion. Subscribers must be held back before it.
        """
        if uses_failover_slots(self._layout):
            self._prepare_slots(self._counted)
            self.query(f"select pg_reload_conf(); {END_SLOT_SYNC}")
        self.query("select pg_promote(false)")
        self._prepare_slots(self._counted)
        self._new_slots = self._counted
        self.query(f"{FORCED_START}; {PRIORITIES}")  # This loads the catalogs into the session.

    def begin(self, skipped: Collection[int] = ()) -> None:
        """Make commits wait for the synchronous set, and start the manager's thread.

        ``skipped`` are the timelines whose placeholder history files must be archived.
        """
        ((timeline, self._system),) = self.query(IDENTITY)
        self._timeline = int(timeline[:8], 16)
        self._skipped = SkippedTimelines(self._layout, skipped)
        self._mark_forced_start()
        store_branch(self._layout, self.query)
        gate = gate_of(self._layout.directory)
        gate.is_promoted = True
        self.apply_recorded_rule()
        self._layout.write_access(is_primary=True)
        self.query("select pg_reload_conf()")
        gate.end()
        self.start()
        threading.Thread(target=self._checkpoint, name="checkpoint", daemon=True).start()

    def _mark_forced_start(self) -> None:
        """Store the forced start in the database, where replicas compare it with their own before a rewind."""
        mark = f"forced start {self._forced_start}" if self._forced_start else ""
        if self.query(FORCED_START) != [(mark,)]:
            self._keep_password()  # It creates the role.
            self.query(f"comment on role {ROLE} is {literal(mark)}")

    def await_standbys(self, session: SqlSession) -> None:
        """Wait until each in-sync replica has caught up under its final name or has left the set, before a shutdown.

        A replica that has just started reconnects once to take that name. During a shutdown it would be refused and
        miss the last checkpoint. If it were then promoted, all other nodes would need a rewind.
        """
        deadline_s = time.monotonic() + RECONNECT_TIMEOUT_S
        caught_up = STREAMING + literal(session.query("select pg_current_wal_flush_lsn()")[0][0])
        while time.monotonic() < deadline_s:
            wanted = {application_name(node, self._timeline) for node in self._agreed.nodes - {self._me}}
            if wanted <= {name for (name,) in session.query(caught_up)} or self._stopping.wait(FAST_POLL_INTERVAL_S):
                return

    def await_return(self, session: SqlSession, before: frozenset[str]) -> None:
        """Wait for connected replicas that have left the set since ``before``, as a slow disk does at a checkpoint.

        Clients are still served. Without the wait, the primary would stop for a move that is then cancelled.
        """
        deadline_s = time.monotonic() + min(RETURN_TIMEOUT_S, self._resource.pending_timeout_ms / 4_000)
        while time.monotonic() < deadline_s and not self._stopping.is_set():
            away = before - self.in_sync
            if not away or away.isdisjoint(node_of(name) for _, name in session.query(SENDERS)):
                return
            self._stopping.wait(0.1)

    def out_of_sync_senders(self, session: SqlSession) -> list[int]:
        """Return the WAL senders for which a shutdown need not wait, because their replicas cannot be promoted."""
        if not self.has_sync_standby:
            return []
        awaited = {*self._counted, *self._alerts.excluded}  # An excluded replica may be promoted by force.
        return [int(pid) for pid, name in session.query(SENDERS) if node_of(name) and node_of(name) not in awaited]

    @property
    def timeline(self) -> int:
        """The timeline of this primary, once it has started."""
        return self._timeline

    def query(self, query: str, *, limit_s: float | None = None) -> list[Row]:
        """Run a query in the manager's own session."""
        return self._session.open().query(query, limit_s=limit_s)

    def _checkpoint(self) -> None:
        """Run a checkpoint, which writes the new timeline to the control file. No replica can be rewound
        before that.
        """
        if self._stopping.wait(FAST_POLL_PERIOD_S):  # Leave the disk to the work that clients are waiting for.
            return
        with contextlib.suppress(ClusterError), self._layout.connect(CHECKPOINT_TIMEOUT_S) as session:
            session.query("checkpoint")

    # --- the keeper's calls ----------------------------------------------------------------------------------------

    def observe_replicas(self) -> Observation:
        """Report the replicas on this timeline, and advance the WAL floor."""
        session = self._session.open()
        if session is not self._prepared_in:
            session.query(f"prepare look as {REPLICATION_STATE}")  # Planning costs several times as much as running it.
            self._prepared_in = session
        rows = session.query("execute look")
        setting, written = rows[0][0], int(rows[0][1])
        required = priorities_in(setting)
        if any(name in required and priority == "0" for _, _, name, _, priority, *_ in rows):
            self.query("select pg_reload_conf()")  # A sender has priority 0 if it started before the promotion.
        if self._slots_for(self._rule.replicas) != self._standby_slots:
            self._has_set_rule = False
        applies = not self._mode.asynchronous and Switch.REMOTE_APPLY.is_on(self._layout)
        connected = [
            ReplicaConnection(
                name=node_of(name),
                confirmed=int(at or 0),
                replayed=int(done) if at and done else None,
                applied=int(done or 0) if applies else None,
            )
            for _, _, name, at, _, state, _, done in rows
            if state == "streaming" and name == application_name(node_of(name), self._timeline)
        ]
        confirmed = {replica.name: replica.confirmed for replica in connected}
        self._floor.update(
            inserted=int(rows[0][6]),
            flushed=written,
            confirmed=confirmed,
            replicas=self._rule.replicas | self._counted,
            spare=self._rule.spare,
        )
        connecting = {node_of(row[2]) for row in rows if row[2]} - confirmed.keys()
        return Observation(
            written=written, replicas=connected, connecting=connecting, has_rule=setting == self._effective
        )

    def primary_remarks(self) -> Iterable[str]:
        """Report pending restarts, and slots that retain much WAL."""
        return remarks(self.query)

    def write_marker(self) -> None:
        """Write a commit record."""
        self.query(TEST_WRITE)

    def floor(self) -> WalPosition | None:
        """Return the WAL floor."""
        offset = self._floor.offset
        return WalPosition(system=self._system, timeline=self._timeline, offset=offset) if offset else None

    def maintain(self, *, is_status_due: bool) -> None:
        """Keep a connection free while commits block, restore the password, and archive skipped timelines."""
        if self._rule.count > len(self._rule.replicas):
            self.query(END_EXCESS_COMMITS)
        if is_status_due:
            self._keep_password()
        if time.monotonic() >= self._archive_at_s:
            self._archive_at_s = time.monotonic() + RECORD_EVERY_S
            self._skipped.archive(self.query, self._timeline)

    def _keep_password(self) -> None:
        """Keep the replication role's password equal to the property, even if the role was changed manually."""
        password, found = self._layout.password, self.query(ROLE_STATE)
        if (password, found) != self._password:
            if password == self._password[0]:
                self._resource.report_event(facts.PasswordReset(role=ROLE))
            self.query(QUIET)
            try:
                self.query(replication_role_sql(self._session.open().scram_verifier(ROLE, password)))
            finally:
                self.query("reset log_statement; reset log_min_duration_statement; reset log_min_error_statement")
            self._password = password, self.query(ROLE_STATE)

    def _slots_for(self, replicas: Names) -> str:
        return ",".join(sorted(map(slot_of, replicas))) if uses_failover_slots(self._layout) else ""

    def _prepare_slots(self, replicas: Names) -> None:
        """Create the replicas' slots. From the next reload on, subscribers get only what these replicas have."""
        missing, self._new_slots = replicas - self._new_slots, frozenset()
        for name in missing:
            create_slot(self.query, name)
        slots = self._slots_for(replicas)
        if slots != self._standby_slots:
            self._standby_slots = None
            value = ", ".join(map(literal, slots.split(","))) if slots else "default"
            self.query(f"alter system set {STANDBY_SLOTS} = {value}")
            self._standby_slots = slots

    def set_commit_rule(self, rule: CommitRule) -> None:
        """Make every commit follow this rule, and return when that is effective."""
        self._effective = None
        self._prepare_slots(rule.replicas)
        before = self.query("show synchronous_standby_names")[0][0]
        self._waits = self._waits and bool(before) and bool(rule.count)
        names = [application_name(node, self._timeline) for node in rule.replicas]
        settings = standby_settings(names, rule.count, before)
        for setting in settings:
            self.query(f"alter system set synchronous_standby_names = {literal(setting)}")
            self.query("select pg_reload_conf()")
            deadline_s = time.monotonic() + APPLY_TIMEOUT_S
            while not self._is_effective(setting):
                if time.monotonic() > deadline_s:
                    raise ClusterError("not-in-time", "the server did not apply the new synchronous_standby_names")
                cancellation.sleep(0.005)
        if rule.count and not self._waits:
            for _ in range(2):  # The first checkpoint may have begun before the change.
                self.query("checkpoint", limit_s=CHECKPOINT_TIMEOUT_S)
            self._waits = True
        self._effective = settings[-1]

    def _is_effective(self, setting: str) -> bool:
        """Return whether the server has loaded the setting. The postmaster does so before it signals the sessions."""
        if self.query("show synchronous_standby_names")[0][0] != setting:
            return False
        wanted = priorities_in(setting)
        return all(wanted.get(name, 0) == int(priority or 0) for name, priority in self.query(PRIORITIES))


def create_slot(query: Callable[[str], object], node: str) -> None:
    """Create a node's replication slot in the local server, unless it exists."""
    try:
        query(create_slot_sql(node))
    except ClusterError as error:
        if error.code != "query-failed":
            raise
        # The replica also creates its slot, and may have done so between the statement's check and its creation.
        query(create_slot_sql(node))


def create_slot_sql(node: str) -> str:
    """Return the SQL that creates a node's replication slot, unless it exists."""
    slot = literal(slot_of(node))
    there = f"select from pg_replication_slots where slot_name = {slot}"
    return f"select pg_create_physical_replication_slot({slot}) where not exists ({there})"


def replication_role_sql(verifier: str) -> str:
    """Return the SQL that creates or resets the replication role, with the privileges that pg_rewind needs."""
    grants = "".join(f" grant execute on function pg_catalog.{each} to {ROLE};" for each in REWIND_FUNCTIONS)
    return (
        f"do $$ begin if not exists (select from pg_roles where rolname = '{ROLE}') then"
        f" create role {ROLE};{grants} end if; end $$;"
        f" grant connect on database postgres to {ROLE};"
        f" alter role {ROLE} login replication password {literal(verifier)}"
    )

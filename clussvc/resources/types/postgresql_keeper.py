"""The keeper of a PostgreSQL leader: it has the database wait for the copies, and the log know who may lead.

It looks at the database, asks :func:`clussvc.resources.copies.next_step`, does that one thing, and looks again.

**Who counts.** A server takes a copy's word for what it has, though a copy that was ahead of this leader when it began
speaks of another history. So a copy is known by its node and the timeline it follows, and names itself so only when it
does (:mod:`clussvc.resources.types.postgresql_copy`); each leadership has a timeline of its own.

**When a requirement is in force.** Each sender of the server judges by its own reading of the settings, and a commit
may still be acknowledged by one that has not read the new ones. So the place of each name in the list changes with
every change, and the keeper waits until all senders show the new places. Whether commits wait at all is kept by the
checkpointer, which reads the settings before each checkpoint; that matters when nobody was required before.

**Asynchronous** is all the same, but that the server is told to wait for nobody: then in step is who follows closely.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from collections.abc import Callable, Collection
from typing import Final

from clussvc.model.copies import Position, Standing
from clussvc.model.errors import ClusterError
from clussvc.resources.copies import Agree, Names, Require, next_step
from clussvc.resources.followers import Connection, Followers, Progress
from clussvc.resources.types.base import Copies, Resource
from clussvc.resources.types.postgresql_floor import Floor
from clussvc.resources.types.postgresql_home import ROLE, Home, slot_of
from clussvc.resources.types.postgresql_origin import unlogged_tables
from clussvc.resources.types.postgresql_password import scram_verifier
from clussvc.resources.types.postgresql_promotion import SkippedTimelines
from clussvc.resources.types.postgresql_status import remarks, standings
from clussvc.resources.types.postgresql_talk import SERVER_FULL, Row, Talk, literal

LOOK_EVERY_S: Final = 0.2
LOOK_AGAIN_S: Final = 0.03
BEGINNING_S: Final = 1.0
"""So long it looks more often, since clients wait for what it finds."""
TELL_EVERY_S: Final = 5.0
RECORD_EVERY_S: Final = 1.0
"""How often a new WAL position is written to the Raft log."""
LAST_RECORD_LIMIT_S: Final = 0.3
UNLOGGED_EVERY_S: Final = 30.0
FORCE_LIMIT_S: Final = 5.0
CHECKPOINT_LIMIT_S: Final = 600.0
NOBODY_PREFIX: Final = "-"
"""No node is named so; such names only take places in the list."""

FOR_REWINDING: Final = (
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
)

LOOK: Final = f"""
select current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn() - '0/0'::pg_lsn,
       application_name, flush_lsn - '0/0'::pg_lsn, sync_priority, state,
       pg_current_wal_insert_lsn() - '0/0'::pg_lsn
from (values (1)) as one left join pg_stat_replication
  on usename = '{ROLE}' and state <> 'backup'
"""  # noqa: S608
ROLE_NOW: Final = f"select rolpassword, rolcanlogin, rolreplication from pg_authid where rolname = '{ROLE}'"  # noqa: S608
FORCED_START: Final = f"select coalesce(shobj_description(to_regrole('{ROLE}'), 'pg_authid'), '')"
IDENTITY: Final = "select pg_walfile_name(pg_current_wal_insert_lsn()), system_identifier from pg_control_system()"
QUIET: Final = "set log_statement = none; set log_min_duration_statement = -1; set log_min_error_statement = panic"
"""Keeps the verifier of the password out of the server log."""
PLACES: Final = "select application_name, sync_priority from pg_stat_replication"


def standby_names(copies: Collection[str], before: str) -> str:
    """The setting that requires all of these, each at another place than ``before``."""
    if not copies:
        return ""
    old = places_in(before)
    names = sorted(copies)
    shift = 0
    while any(old.get(name) == at + shift for at, name in enumerate(names, 1)):
        shift += 1
    listed = [*(f"{NOBODY_PREFIX}{number}" for number in range(shift)), *names]
    return f"FIRST {len(names)} ({', '.join(_quoted(name) for name in listed)})"


def places_in(setting: str) -> dict[str, int]:
    """The names in a setting that ``standby_names`` has made, with their places."""
    found = re.findall(r'"((?:[^"]|"")+)"', setting)
    names = [name.replace('""', '"') for name in found]
    return {name: at for at, name in enumerate(names, 1) if not name.startswith(NOBODY_PREFIX)}


def known_as(node: str, timeline: int) -> str:
    """The name of a node's copy that follows this timeline."""
    return f"{node}@{timeline}"


def node_of(name: str) -> str:
    """The node of a copy."""
    return name.rpartition("@")[0]


def _quoted(name: str) -> str:
    escaped = name.replace('"', '""')
    return f'"{escaped}"'


class Keeper:
    """Of one leadership. The server was promoted and requires what nobody gives; ``start`` lets it acknowledge."""

    def __init__(self, resource: Resource, home: Home, copies: Copies, refused: Callable[[str], None]) -> None:
        """``refused`` is told why the log does not take this leader's word any more."""
        self._resource = resource
        self._home = home
        self._me = resource.node_name
        self._term = copies.term
        self._agreed: Names = copies.nodes
        self._forced_start = copies.history.forced_start if copies.history else 0
        self._asked: Names | None = None
        self._followers = Followers(now_ms=_now_ms(), down=copies.down)
        self._refused = refused
        self._talk: Talk | None = None
        self._mark = 0
        self._synchronous = not resource.properties.get("Asynchronous")
        self._required: Names = frozenset()
        self._progress = Progress()
        self._tell_at_s = 0.0
        self._password: tuple[str, list[Row]] = ("", [])
        """As it was set last, and what the database made of it."""
        self._forced: str | None = None
        """The setting that is known to be in force."""
        self._waits = True
        """Whether the checkpointer knows that commits wait at all, as it does of a server that starts as a copy."""
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, name="keeper of copies", daemon=True)
        self._complaint = ""
        self._floor = Floor()
        self._standings: list[Standing] = []
        self._recorded = 0
        self._record_at_s = 0.0
        self._finishing = self._unlogged = False
        self._unlogged_at_s = 0.0

    def start(self, skipped: Collection[int] = ()) -> None:
        """Have commits wait for all that may lead, and look after the copies from now on.

        ``skipped`` are the timelines whose placeholder history files must be archived.
        """
        ((timeline, self._system),) = self.ask(IDENTITY)
        self._timeline = int(timeline[:8], 16)
        self._skipped = SkippedTimelines(self._home, skipped)
        self._mark_forced_start()
        self._require(self._agreed - {self._me})
        self._home.write_access(leads=True)
        self.ask("select pg_reload_conf()")
        self._thread.start()
        threading.Thread(target=self._checkpoint, name="checkpoint", daemon=True).start()

    def _mark_forced_start(self) -> None:
        """Store the forced start in the database, where replicas compare it with their own before a rewind."""
        mark = f"forced start {self._forced_start}" if self._forced_start else ""
        if self.ask(FORCED_START) != [(mark,)]:
            self._keep_password()  # It creates the role.
            self.ask(f"comment on role {ROLE} is {literal(mark)}")

    @property
    def has_heirs(self) -> bool:
        """Whether another copy is in step."""
        return len(self._agreed) > 1

    def stop(self) -> None:
        """Do nothing more; what is under way may still end."""
        self._over.set()

    def finish(self) -> None:
        """Record the last position before an orderly stop, and do nothing more."""
        self._finishing = True
        self.stop()
        if self._thread.is_alive():
            self._thread.join(LAST_RECORD_LIMIT_S)

    @property
    def timeline(self) -> int:
        """The timeline of this primary, once it has started."""
        return self._timeline

    def ask(self, query: str, *, limit_s: float | None = None) -> list[Row]:
        """In the keeper's own session."""
        if self._talk is None:
            talk = self._home.talk()
            talk.ask(f"prepare look as {LOOK}")  # Planning it would cost several times what running it does.
            self._talk = talk
        try:
            return self._talk.ask(query, limit_s=limit_s)
        except ClusterError as error:
            if error.code == "no-answer":
                self._talk = None
            raise

    def _checkpoint(self) -> None:
        """Only then the files say which timeline this is, without which no copy can be rewound."""
        if self._over.wait(BEGINNING_S):  # The disk is needed for what clients wait for.
            return
        with contextlib.suppress(ClusterError), self._home.talk(CHECKPOINT_LIMIT_S) as talk:
            talk.ask("checkpoint")

    # --- the loop -------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        pause_s, calm_s = 0.0, time.monotonic() + BEGINNING_S
        while not self._over.wait(pause_s):
            try:
                pause_s = 0.0 if self._turn() else LOOK_EVERY_S if time.monotonic() > calm_s else LOOK_AGAIN_S
                if pause_s and time.monotonic() >= self._tell_at_s:
                    self._tell_at_s = time.monotonic() + TELL_EVERY_S
                    self._keep_password()
                    self._tell()
                if time.monotonic() >= self._record_at_s:
                    self._record_at_s = time.monotonic() + RECORD_EVERY_S
                    if self._floor.offset != self._recorded:
                        self._report()
                    self._skipped.archive(self.ask, self._timeline)
                self._complaint = ""
            except OSError as error:
                pause_s = LOOK_EVERY_S
                self._complain(str(error))
            except ClusterError as error:
                pause_s = LOOK_EVERY_S
                if error.code == "copies-refused":
                    if not self._over.is_set():
                        self._refused(error.message)
                    return
                self._complain(error.message)
        if self._finishing:
            with contextlib.suppress(ClusterError):
                self._observe(self.ask("execute look"))
                self._report()

    def _complain(self, message: str) -> None:
        if message != self._complaint and not self._over.is_set():
            self._resource.log_warning(f"looking after the copies: {message}")
        self._complaint = message

    def _keep_password(self) -> None:
        """Copies get in by the property, whatever anybody has made of their role."""
        password, found = self._home.password, self.ask(ROLE_NOW)
        if (password, found) != self._password:
            if password == self._password[0]:
                self._resource.log_warning(f"the role {ROLE} was changed; it has the Password of the copies again")
            self.ask(QUIET)
            try:
                self.ask(role_of_copies(password))
            finally:
                self.ask("reset log_statement; reset log_min_duration_statement; reset log_min_error_statement")
            self._password = password, self.ask(ROLE_NOW)

    def _tell(self) -> None:
        whole = self._agreed if self._synchronous else frozenset()
        remarked = list(remarks(self.ask, waits=self._synchronous, unlogged=self._has_unlogged_tables()))
        self._standings = list(standings(self._me, self._timeline, self._progress, whole=whole, remarked=remarked))
        self._report()

    def _has_unlogged_tables(self) -> bool:
        if time.monotonic() >= self._unlogged_at_s:
            self._unlogged_at_s = time.monotonic() + UNLOGGED_EVERY_S
            threading.Thread(target=self._find_unlogged_tables, name="unlogged tables", daemon=True).start()
        return self._unlogged

    def _find_unlogged_tables(self) -> None:
        """List the files of all databases, which takes too long for the keeper's own thread."""
        with contextlib.suppress(OSError):
            self._unlogged = bool(unlogged_tables(self._home.data))

    def _report(self) -> None:
        self._recorded = offset = self._floor.offset
        position = Position(system=self._system, timeline=self._timeline, offset=offset) if offset else None
        self._resource.tell_standings(self._standings, position=position, term=self._term)

    def _observe(self, rows: list[Row]) -> dict[str, int]:
        """Advance the floor, and return what each replica on this timeline has flushed."""
        confirmed = {
            node_of(name): int(at or 0)
            for _, _, name, at, _, state, _ in rows
            if state == "streaming" and name == known_as(node_of(name), self._timeline)
        }
        replicas = (self._required | self._agreed | (self._asked or frozenset())) - {self._me}
        self._floor.see(inserted=int(rows[0][6]), flushed=int(rows[0][1]), confirmed=confirmed, replicas=replicas)
        return confirmed

    def _turn(self) -> bool:
        """Look, and do one thing; whether there was something to do."""
        rows = self.ask("execute look")
        setting, written = rows[0][0], int(rows[0][1])
        if setting != self._forced:  # By somebody else, or by us without an end.
            self._require((self._agreed | (self._asked or frozenset())) - {self._me})
            return True
        required = places_in(setting)
        if any(name in required and place == "0" for _, _, name, _, place, _, _ in rows):
            self.ask("select pg_reload_conf()")  # Its sender began when this server was a copy itself.
        counts = self._observe(rows)
        connected = [Connection(name=name, confirmed=at) for name, at in counts.items()]
        self._progress.see(written, connected, time.time_ns() // 1_000_000)
        seen = self._followers.judge(
            now_ms=_now_ms(),
            required=self._required,
            agreed=self._agreed,
            connected=connected,
            coming={node_of(row[2]) for row in rows} - counts.keys(),
            written=written,
            mark=self._mark,
        )
        match next_step(self._me, self._agreed, self._asked, seen):
            case Require(copies=copies):
                self._require(copies)
            case Agree(nodes=nodes):
                self._asked = nodes
                self._agreed = self._resource.tell_copies(nodes, term=self._term).nodes
                self._asked, self._tell_at_s = None, 0.0
            case None:
                return False
        return True

    def _require(self, copies: Names) -> None:
        """Have every commit wait for these, and return when each does."""
        for name in copies:
            self.ask(make_slot(name))
        before = self.ask("show synchronous_standby_names")[0][0]
        setting = standby_names([known_as(node, self._timeline) for node in copies if self._synchronous], before)
        self._forced = None
        self._waits = self._waits and bool(before) and bool(setting)
        self.ask(f"alter system set synchronous_standby_names = {literal(setting)}")
        self.ask("select pg_reload_conf()")
        deadline_s = time.monotonic() + FORCE_LIMIT_S
        while not self._in_force(setting):
            if time.monotonic() > deadline_s:
                raise ClusterError("not-in-time", "the server does not take over which copies it is to wait for")
            time.sleep(0.005)
        if setting and not self._waits:
            for _ in range(2):  # The first one may have begun before.
                self.ask("checkpoint", limit_s=CHECKPOINT_LIMIT_S)
            self._waits = True
        self._mark = int(self.ask("select pg_current_wal_flush_lsn() - '0/0'::pg_lsn")[0][0])
        self._forced, self._required = setting, copies

    def _in_force(self, setting: str) -> bool:
        """Whether a new session and every sender know the setting."""
        try:
            with self._home.talk() as new:
                return _knows(new.ask, setting)
        except ClusterError as error:
            if error.code != SERVER_FULL:
                raise
        # The postmaster reads the files before it signals the sessions, so an old session proves the same.
        return _knows(self.ask, setting)


def _knows(ask: Callable[[str], list[Row]], setting: str) -> bool:
    if ask("show synchronous_standby_names")[0][0] != setting:
        return False
    wanted = places_in(setting)
    return all(wanted.get(name, 0) == int(place or 0) for name, place in ask(PLACES))


def make_slot(node: str) -> str:
    """The query that makes a place for the node's copy, where there is none."""
    slot = literal(slot_of(node))
    there = f"select from pg_replication_slots where slot_name = {slot}"
    return f"select pg_create_physical_replication_slot({slot}) where not exists ({there})"


def role_of_copies(password: str) -> str:
    """The query that lets copies in, and lets them rewind themselves."""
    grants = "".join(f" grant execute on function pg_catalog.{each} to {ROLE};" for each in FOR_REWINDING)
    return (
        f"do $$ begin if not exists (select from pg_roles where rolname = '{ROLE}') then"
        f" create role {ROLE};{grants} end if; end $$;"
        f" alter role {ROLE} login replication password {literal(scram_verifier(password))}"
    )


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000

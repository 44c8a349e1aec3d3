"""PostgreSQL Copy: a database server that follows the leader of its group, on a disk of its own node.

It belongs into a parallel group, one instance a node, and always starts as a copy; a PostgreSQL Leader makes one of
them the leader. A node without data waits until there is a leader to copy from, or until it is the first to lead.

A server that the leader's resource has ended comes back as a copy at once; any other end is a failure. A copy that
cannot follow, since it has what the leader never had, is rewound, or made anew if the cluster had made it. That happens
only when no commit waits for it: then the log does not let it lead (see :mod:`clussvc.resources.copies`), and nothing
depends on its data. Data of any other :mod:`origin <clussvc.resources.types.postgresql_origin>` are compared with the
leader before they are connected to it, and are kept if they have anything that it lacks.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.linux.neighbours import Neighbour
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import postgresql_data as data
from clussvc.resources.types.base import STILL_RUNNING, Process, Resource, ResourceType, text_property
from clussvc.resources.types.needs import missing
from clussvc.resources.types.postgresql_checker import check_properties
from clussvc.resources.types.postgresql_conf import listed
from clussvc.resources.types.postgresql_configuration import LEADS, Configuration
from clussvc.resources.types.postgresql_home import NOBODY, Home
from clussvc.resources.types.postgresql_keeper import node_of, places_in
from clussvc.resources.types.postgresql_origin import (
    Origin,
    discard_code,
    settle_origin,
    unlogged_tables,
)
from clussvc.resources.types.postgresql_probe import find_server
from clussvc.resources.types.postgresql_replay import Replay
from clussvc.resources.types.postgresql_settings import PENDING, wrong_settings
from clussvc.resources.types.postgresql_source import Headway, Source
from clussvc.resources.types.postgresql_talk import NO_LIMIT_MS, SERVER_FULL, Talk, literal
from clussvc.resources.types.postgresql_timelines import newest_timeline
from clussvc.resources.types.postgresql_waiting import wait_for
from clussvc.resources.types.trial import Trial
from clussvc.resources.value_rules import check_absolute

SETTINGS_EVERY_S: Final = 2.0
RESTARTS_APART_S: Final = 2 * SETTINGS_EVERY_S
"""Copies that need a restart take turns, by the numbers of their instances."""
AT_ONCE: Final = frozenset({"password", "settings", "access", "readable", "discard"})
LOOK_EVERY_S: Final = 0.05
LOOK_AGAIN_S: Final = 0.02
CALM_S: Final = 0.5
"""A server that follows, or leads, is not asked again for so long, unless the leader's address moves."""
CHANGE_S: Final = 3.0
"""So long it looks more often after a start, and after the leader's address has moved."""
TRY_S: Final = 0.3
"""How long a connection may take meanwhile."""
NAME_AFTER_S: Final = 0.3
PATIENCE_S: Final = 2.0
"""How long a copy may be without a leader that answers before something is done about it."""
STEADY: Final = 5
"""Looks in a row at which a copy is sent its timeline; then it follows."""
FOLLOWS: Final = f"""
select {LEADS},
       (select received_tli from pg_stat_wal_receiver where status = 'streaming'),
       (select pid from pg_stat_activity where backend_type = 'walreceiver'),
       pg_last_wal_replay_lsn()
"""  # noqa: S608


class PostgreSQLCopy(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Copy",
        description="A PostgreSQL server that follows a leader, with its data on the node; for parallel groups.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                required=True,
                doc="A folder on every node, for this database alone; the data are in its folder data.",
            ),
            PropertyInfo(
                name="LeaderAddress", kind="S", required=True, doc="The virtual address at which the leader is found."
            ),
            PropertyInfo(
                name="Password", kind="S", required=True, secret=True, doc="By which copies reach the leader."
            ),
            PropertyInfo(name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="Where it listens."),
            PropertyInfo(name="User", kind="S", default="postgres", doc="Who runs it and owns the folder."),
            PropertyInfo(
                name="Settings",
                kind="M",
                default=(),
                doc="NAME=VALUE each, for all copies, over their postgresql.conf. Copies restart where that is needed.",
            ),
            PropertyInfo(
                name="Access", kind="M", default=(), doc="Lines as in pg_hba.conf, for all copies, before their own."
            ),
            PropertyInfo(
                name="Readable", kind="D", default=0, maximum=1, doc="1: clients may read at copies that do not lead."
            ),
            PropertyInfo(
                name="KeepMB",
                kind="D",
                default=1024,
                minimum=64,
                maximum=10_000_000,
                doc="How much of its log each server keeps for copies that were away; beyond it they are copied anew.",
            ),
            PropertyInfo(
                name="ProgramFolder",
                kind="S",
                default="",
                doc=f"Where postgres and its tools are; empty: in {data.HOME}, by the version of the data.",
            ),
            PropertyInfo(
                name="Discard",
                kind="S",
                doc="The code from the message of a failed copy. It gives up exactly the data that the message names.",
            ),
        ),
        claims=(Claim(kind="port", properties=("Port",), everywhere=True),),
        version=3,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: Process | None = None
        self._watched = -1
        self._over = threading.Event()
        self._mended = 0
        self._complaint = ""

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Have the server's programs check Settings and Access."""
        return check_properties(values, trial)

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Rules that need no look at the node."""
        folder = str(values.get("Folder") or "")
        problems = [*check_absolute(values, "ProgramFolder", "Folder"), *wrong_settings(values)]
        return problems + data.wrong_values({**values, "DataFolder": folder, "StopMode": "fast"})

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The programs are installed, the user exists, and the port is free."""
        home = Home.of(values)
        programs = data.find_programs(str(values["ProgramFolder"]), data.version_of(home.data))
        runs = home.data.exists() and data.processes_in(home.data)  # Another instance of the same group.
        needed = ("postgres", "psql", "pg_basebackup", "pg_rewind")
        return missing(
            programs=[str(programs / name) for name in needed],
            users=[str(values["User"])],
            ports=[] if runs else [home.port],
        )

    def find_running(self) -> str | Activity:
        """Whether a server runs on the data directory of this node."""
        return find_server(Home.of({name: self.resource.properties[name] for name in self.resource.properties}).data)

    def online(self) -> None:
        """Get data if there are none, start the server as a copy, and wait until it answers."""
        self._home = home = Home.of({name: self.resource.properties[name] for name in self.resource.properties})
        self._source = Source(self.resource, home, self._programs)
        self._prepare()
        self._get_data()
        data.check(home.data, home.user)
        data.refuse_second_server(home.data)
        self._source.refuse_restore()
        self._configuration = Configuration(self.resource, home, self._programs())
        self._settings = self._configuration.settings
        self._over = threading.Event()
        self._start()
        self._await_server()
        if not self._settings.origin.is_own and self._source.answers():
            try:
                self._adopt()
            except ClusterError as error:
                if error.code == "data-unusable":
                    raise
        leader = Neighbour(text_property(self.resource, "LeaderAddress"))
        threading.Thread(target=self._attend, args=(self._over, leader), name="follower", daemon=True).start()

    def offline(self) -> None:
        """Stop in order."""
        self._over.set()
        server = self._server
        if server is not None and server.ended is None:
            os.kill(server.pid, signal.SIGINT)
            limit_ms = self.resource.pending_timeout_ms * 9 // 10
            if server.wait(limit_ms) is None:
                raise ClusterError(STILL_RUNNING, f"the server did not stop within {limit_ms / 1000:g} s")
        self.close()

    def terminate(self) -> None:
        """What is left is killed."""
        self._over.set()
        self.close()

    def close(self) -> None:
        """Watch the server no more."""
        watched, self._watched = self._watched, -1
        if watched >= 0:
            self.resource.unwatch_fd(watched)
            os.close(watched)

    def reload(self, changed: Sequence[str]) -> bool:
        """Take over a password, rules and settings. Raises ClusterError(``bad-property``) for invalid ones."""
        names = {name.casefold() for name in changed}
        self._prepare()
        if names & {"settings", "access"} and not self._mended and (rejected := self._configure(names)):
            raise ClusterError("bad-property", "; ".join(rejected))
        return names <= AT_ONCE

    def looks_alive(self) -> bool:
        """Whether the server runs, or is being started again."""
        server = self._server
        return server is not None and (server.ended is None or self._home.was_stopped(server.pid))

    def is_alive(self) -> bool:
        """Whether it answers; not while it is rewound or copied anew, which takes its time."""
        if self._mended or not self.looks_alive():
            return bool(self._mended)
        return bool(wait_for(self.resource, self._home.answers, "the server did not answer", limit_ms=20_000))

    # --- starting -------------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        values = self.resource.properties
        self._home.prepare(
            str(values["Password"]).strip(), listed(values.get("Access")), readable=bool(values.get("Readable"))
        )

    def _get_data(self) -> None:
        """Copy from the leader if there are no data, or if an administrator has discarded them."""
        home = self._home

        def usable() -> bool:
            return home.has_data and not self._is_discarded("data")

        if data.version_of(home.data):
            settle_origin(home)
        if not usable():
            self.resource.log_information(f"{home.data} has no usable data: it is filled as soon as there is a leader")
        while not usable():
            self.resource.wait_until(
                lambda: usable() or (self._source.may_copy and self._source.answers()), limit_ms=NO_LIMIT_MS
            )
            if not usable():
                self._source.copy(discard=self._is_discarded("data"))

    def _is_discarded(self, what: str) -> bool:
        code = discard_code(self._home, what)
        return bool(code) and code == str(self.resource.properties.latest("Discard") or "").strip()

    def _protect_unlogged_tables(self) -> None:
        """Refuse the first start of a database whose unlogged tables have survived so far."""
        home = self._home
        if self._is_discarded("unlogged") or self._settings.control()["Database cluster state"] != "shut down":
            return
        if unlogged_tables(home.data):
            raise ClusterError(
                "data-unusable",
                f"{home.data} has unlogged tables, which a start would empty. Start it by hand and run ALTER TABLE"
                f' ... SET LOGGED, or accept the loss: cluster res "{self.resource.base_name}"'
                f" /priv Discard={discard_code(home, 'unlogged')}",
            )

    def _stop(self) -> None:
        """In order, to be started again."""
        server = self._server
        assert server is not None
        self._home.say_stopped(server.pid)
        os.kill(server.pid, signal.SIGINT)
        if server.wait(self.resource.pending_timeout_ms) is None:
            raise ClusterError(STILL_RUNNING, "the server does not stop")

    def _start(self) -> None:
        home = self._home
        if self._server is not None:
            wait_for(
                self.resource, lambda: not data.processes_in(home.data), "the previous server did not exit", every_ms=10
            )
        origin = settle_origin(home)
        home.refuse_if_written()
        if origin is Origin.FOREIGN:
            self._protect_unlogged_tables()
        self._configuration.prepare_start(origin, is_restart=self._server is not None)
        self._restart_s: float | None = None
        home.make_copy(self._source.place() if origin.is_own else "", restoring=origin is Origin.RESTORE)
        self._timeline = self._sent = self._receiver = ""
        self._replay = Replay(home)
        self._known = newest_timeline(home.data)
        self._steady, self._tried_s, self._headway = 0, time.monotonic(), Headway()
        self._changing_until_s = self._tried_s + CHANGE_S
        self.close()
        self._server = self.resource.start_process(self._settings.words(), user=home.user, essential=False)
        self._watched = os.pidfd_open(self._server.pid)
        self.resource.watch_fd(self._watched, self._ended)

    def _ended(self) -> None:
        self.resource.unwatch_fd(self._watched)
        server = self._server
        if server is not None and not self._home.was_stopped(server.pid):
            said = data.last_words(self.resource.last_output()) if (server.ended or 0) > 0 else ""
            if said:
                with contextlib.suppress(OSError):
                    self._settings.start_failed(said)
            self.resource.failed(said or server.describe_end())

    def _await_server(self) -> None:
        """Wait until the server answers, and give it its rules for clients."""
        wait_for(self.resource, self._home.answers, "the server did not accept connections", every_ms=10)
        self._settings.started()
        self._configure()

    def _configure(self, changed: Collection[str] = ()) -> list[str]:
        """Apply settings and rules now, and return the problems with the ``changed`` properties."""
        try:
            with self._home.talk() as talk:
                return self._configuration.update(talk, changed)
        except ClusterError:
            return []  # The follower applies them when the server answers again.

    # --- following ------------------------------------------------------------------------------------------------

    def _attend(self, over: threading.Event, leader: Neighbour) -> None:
        with contextlib.closing(leader):
            self._look_after(over, leader)

    def _pause(self, over: threading.Event, leader: Neighbour, *, in_session: bool) -> bool:
        """Wait for the next look; False: there is none. In calm times the kernel says when one is needed early."""
        now_s, watched = time.monotonic(), self._watched
        if (
            in_session
            and leader.is_followed
            and watched >= 0
            and self._changing_until_s < now_s < self._followed_s + CALM_S
        ):
            leader.wait(self._followed_s + CALM_S - now_s, or_readable=watched)
            return not over.is_set()
        return not over.wait(LOOK_AGAIN_S if now_s < self._changing_until_s else LOOK_EVERY_S)

    def _look_after(self, over: threading.Event, leader: Neighbour) -> None:
        """Start it again when it was stopped to lead no more; find the leader when it has moved; be able to follow."""
        card, talk = leader.card(), None
        self._followed_s = settings_s = time.monotonic()
        while self._pause(over, leader, in_session=talk is not None):
            try:
                server = self._server
                if server is not None and server.ended is not None:
                    if not self._home.was_stopped(server.pid):
                        return
                    self._start()
                    self._await_server()
                    talk = None
                before, card = card, leader.card()
                if card != before:
                    self._changing_until_s = time.monotonic() + CHANGE_S
                talk = talk or self._session()
                self._follow(talk, moved=card != before)
                if time.monotonic() - settings_s > SETTINGS_EVERY_S:
                    settings_s = time.monotonic()
                    self._mind_settings(talk)
                    self._report_position(talk)
                if time.monotonic() - self._followed_s > PATIENCE_S and self._source.answers():
                    self._followed_s = time.monotonic()  # Who is refused does not ask again at once.
                    self._mend()
                    self._followed_s = time.monotonic()
            except (ClusterError, OSError) as error:
                code = error.code if isinstance(error, ClusterError) else ""
                if over.is_set() or code == "not-permitted":
                    return
                if code == "data-unusable":
                    self.resource.failed(str(error))
                    return
                talk = None
                if code not in ("no-answer", "query-failed", SERVER_FULL) and str(error) != self._complaint:
                    self._complaint = str(error)
                    self.resource.log_warning(f"following the leader: {error}")
                elif code == "leader-refuses":  # A new primary refuses for a moment; this is the second time.
                    self.resource.raise_warning("replication", str(error))

    def _mind_settings(self, talk: Talk) -> None:
        """Have the server read what has changed. A copy restarts where that is not enough; the leader never does."""
        pending = ""
        if self._configuration.update_settings(talk):
            pending = self._settings.outdated or (talk.ask(PENDING)[0][0] if self._steady > STEADY else "")
        if not pending:
            self._restart_s = None
        elif self._restart_s is None:
            self._restart_s = time.monotonic() + RESTARTS_APART_S * (self.resource.instance - 1)
        elif time.monotonic() >= self._restart_s:
            self.resource.log_information(f"the copy restarts to take {pending}")
            self._stop()

    def _report_position(self, talk: Talk) -> None:
        """Report where the WAL of an idle standby ends. The cluster records it only after a forced start."""
        if talk.ask("select pg_is_in_recovery()") == [("t",)]:
            self._replay.poll(talk)
            if self._replay.ended:
                self.resource.tell_standings((), position=self._replay.lineage.end)

    def _session(self) -> Talk:
        talk = self._home.talk()
        talk.ask(f"prepare follows as {FOLLOWS}")  # Planning it would cost several times what running it does.
        return talk

    def _follow(self, talk: Talk, *, moved: bool) -> None:
        """Tell the leader by the copy's name which timeline it follows, when it does; only then its word counts."""
        ((leads, timeline, pid, replayed),) = talk.ask("execute follows")
        self._configuration.update_access(talk, leads=leads == "t")
        now_s = time.monotonic()
        if timeline != self._sent:
            # One that it knew at its start may be that of a leader to be, who is about to begin its own.
            self._name_after_s = now_s + (0 if self._sent or int(timeline or 0) > self._known else NAME_AFTER_S)
            self._sent = timeline or self._sent
        # One that cannot follow is sent what it has already, again and again.
        self._steady = self._steady + 1 if timeline and timeline == self._timeline else 0
        self._headway.see(replayed, sent=bool(timeline))
        if leads == "t" or (self._steady > STEADY and not self._headway.in_vain(timeline, self._source.timeline)):
            self._followed_s, self._mended, self._complaint = now_s, 0, ""
            self.resource.clear_warning("replication")
            self.resource.clear_warning("base-backup")
        elif timeline and not self._steady and now_s >= self._name_after_s:
            self._timeline = timeline
            talk.ask(f"alter system set primary_conninfo = {literal(self._source.place(int(timeline)))}")
            talk.ask("select pg_reload_conf()")
        new, self._receiver = pid != self._receiver, pid
        if moved or timeline or new:
            self._tried_s = now_s
        if pid and (moved or (now_s - self._tried_s > TRY_S and now_s < self._changing_until_s)):
            # It waits for the address at its old place, or for a packet that nobody took, and would do so for long.
            self._tried_s = now_s
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGTERM)

    def _mend(self) -> None:
        """The leader answers, and does not send: have a place there first, then rewind, then copy."""
        home = self._home
        if not self._settings.origin.is_own:
            self._adopt()
            return
        home.refuse_if_written()
        self._source.refuse_other_database(self._settings.control()["Database system identifier"])
        setting = self._source.take_place()
        self._mended += 1
        waited_for = setting == NOBODY or self.resource.node_name in map(node_of, places_in(setting))
        if self._mended == 1 or waited_for:
            self._mended = 1
            return
        if not self._source.may_copy:
            return
        self._source.protect_later_commits()
        self._stop()
        if self._mended > 2 or not self._source.rewind():
            self._source.copy()
        if home.has_data:
            self._start()
        else:
            self.resource.failed(f"{home.data} could neither be rewound nor copied anew")

    def _adopt(self) -> None:
        """Restart data of another origin as a replica if they can be one. Otherwise stop the server and raise."""
        self._home.refuse_if_written()
        try:
            if self._source.adopt(self._settings.control()["Database system identifier"]):
                self._stop()
        except ClusterError as error:
            if error.code == "data-unusable":
                self._stop()
            raise

    def _programs(self) -> Path:
        return data.find_programs(text_property(self.resource, "ProgramFolder"), data.version_of(self._home.data))

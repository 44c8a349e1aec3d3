"""PostgreSQL Replica resource type: a standby server with streaming replication and data on a local disk.

The stored name of the type is ``PostgreSQL Copy``. The resource belongs in a parallel group, with one instance on each
node. Its server always starts as a standby, and a PostgreSQL Primary resource promotes one of them. A node without data
waits until there is a primary to take a base backup from, or until it becomes the first primary.

A server that the PostgreSQL Primary resource has stopped is restarted as a standby at once. Any other exit is a
failure. A *follower thread* does that restart, and keeps the standby connected to the current primary.

A replica that has diverged from the primary is rewound (pg_rewind), or replaced by a base backup if the cluster created
it. That happens only while no commit waits for it. It is then outside the synchronous set and cannot be promoted (see
:mod:`clussvc.resources.replicas.sync_set`), so nothing depends on its data. A data directory of any other origin (see
:mod:`.server.origin`) is compared with the primary before it is connected, and is kept if it contains anything that the
primary lacks.

A replica is suspended by freezing its server. The follower thread rests meanwhile. If that thread is restarting or
repairing the server, the replica is terminated instead.
"""

from __future__ import annotations

import contextlib
import os
import signal
import textwrap
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.linux.net.neighbours import Neighbour
from clussvc.linux.syscalls import pidfd_open
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.probes import Activity
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.resources.reloading import needing_restart
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import STILL_RUNNING, Process, Resource, ResourceType, text_property
from clussvc.resources.types.config_check import Trial
from clussvc.resources.types.needs import missing
from clussvc.resources.types.postgresql.config.checks import check_properties
from clussvc.resources.types.postgresql.config.effects import remark_on_replica
from clussvc.resources.types.postgresql.config.manager import IS_PRIMARY, ConfigManager
from clussvc.resources.types.postgresql.config.settings import PENDING, settings_problems
from clussvc.resources.types.postgresql.replication.sync import node_of, priorities_in
from clussvc.resources.types.postgresql.replication.upstream import ReplayProgress, Upstream
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server.conf_files import listed
from clussvc.resources.types.postgresql.server.connection import (
    NO_LIMIT_MS,
    SERVER_FULL,
    SqlSession,
    driver_problems,
    literal,
)
from clussvc.resources.types.postgresql.server.layout import DUMMY_STANDBY, ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin, discard_code, settle_origin, unlogged_tables
from clussvc.resources.types.postgresql.server.probe import find_server
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.timelines import newest_timeline, remove_diverged_histories
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.resources.value_rules import check_absolute

SETTINGS_EVERY_S: Final = 2.0
RESTARTS_APART_S: Final = 2 * SETTINGS_EVERY_S
"""Replicas that need a restart are staggered by their instance numbers."""
POLL_INTERVAL_S: Final = 0.05
FAST_POLL_INTERVAL_S: Final = 0.02
IDLE_POLL_INTERVAL_S: Final = 0.5
"""Poll interval for a primary or a healthy standby. A move of the primary's address triggers a poll earlier."""
FAST_POLL_PERIOD_S: Final = 3.0
"""Poll faster for this long after a start, and after the primary's address has moved."""
RECONNECT_AFTER_S: Final = 0.3
"""During fast polling, a WAL receiver that has not connected within this time is restarted."""
NAME_AFTER_S: Final = 0.3
REPAIR_AFTER_S: Final = 2.0
"""Time without replication from a reachable primary after which a repair begins."""
NO_DATA_WARNING_S: Final = 10.0
"""How long a replica without data waits for a primary before it names its empty directory in a warning."""
REASON_LENGTH_MAX: Final = 100
"""The text of a failure is truncated, so its reason must leave room for a command that follows."""
STEADY_POLLS: Final = 5
"""Number of consecutive polls with streaming on one timeline after which a replica counts as replicating."""
REPLICATION_STATE: Final = f"""
select {IS_PRIMARY},
       (select received_tli from pg_stat_wal_receiver where status = 'streaming'),
       (select pid from pg_stat_activity where backend_type = 'walreceiver'),
       pg_last_wal_replay_lsn()
"""  # noqa: S608


class PostgreSQLReplica(ResourceType):
    """One replica of a PostgreSQL database."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Copy",
        description="A PostgreSQL replica with streaming replication and data on the node's own disk; for parallel "
        "groups.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                required=True,
                doc="A directory on every node, for this database alone. The data are in its subdirectory data.",
            ),
            PropertyInfo(name="LeaderAddress", kind="S", required=True, doc="The virtual address of the primary."),
            PropertyInfo(
                name="Password",
                kind="S",
                required=True,
                secret=True,
                doc="The password with which replicas connect to the primary.",
            ),
            PropertyInfo(name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="The TCP port."),
            PropertyInfo(
                name="User", kind="S", default="postgres", doc="The user that runs the server and owns the directory."
            ),
            PropertyInfo(
                name="Settings",
                kind="M",
                default=(),
                doc="Each NAME=VALUE, for all replicas; overrides their postgresql.conf. Standbys restart if "
                "necessary.",
            ),
            PropertyInfo(
                name="Access",
                kind="M",
                default=(),
                doc="Lines as in pg_hba.conf, for all replicas; they precede each replica's own.",
            ),
            PropertyInfo(name="Readable", kind="D", default=0, maximum=1, doc="1: standbys accept read-only clients."),
            PropertyInfo(
                name="KeepMB",
                kind="D",
                default=1024,
                minimum=64,
                maximum=10_000_000,
                doc="MB of WAL that each server retains for absent replicas. A replica that needs more takes a "
                "new base backup.",
            ),
            PropertyInfo(
                name="ProgramFolder",
                kind="S",
                default="",
                doc=f"The directory of postgres and its tools. If empty, it is found in {data.INSTALL_ROOT} by "
                "the version of the data.",
            ),
            PropertyInfo(
                name="Discard",
                kind="S",
                doc="The code from the error message of a failed replica. It discards exactly the data that the "
                "message names.",
            ),
        ),
        claims=(ExclusiveClaim(kind="port", properties=("Port",), everywhere=True),),
        version=3,
    )
    processes_only: ClassVar[bool] = True
    suspension_limits: ClassVar[str] = "Not while it is being restarted, rewound or replaced by a base backup."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: Process | None = None
        self._pidfd = -1
        self._stopping = threading.Event()
        self._spawning = threading.Lock()
        """Held while a server is started, so that ``offline`` either prevents the start or stops that server."""
        self._repair_attempts = 0
        self._last_warning = ""
        self._disrupting = False
        """Whether the follower thread is in a step that must not be suspended, or has ended in one."""

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check Settings and Access with the server's own programs."""
        problems = check_properties(values, trial)
        if not problems:
            remark_on_replica(values, trial)
        return problems

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the rules that do not depend on the node."""
        directory = str(values.get("Folder") or "")
        problems = [*check_absolute(values, "ProgramFolder", "Folder"), *settings_problems(values)]
        return problems + data.property_problems({**values, "DataFolder": directory, "StopMode": "fast"})

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the programs and libpq are installed, the user exists, and the port is free."""
        layout = ReplicaLayout.of(values)
        programs = data.find_programs(str(values["ProgramFolder"]), data.version_of(layout.data))
        runs = layout.data.exists() and data.processes_in(layout.data)  # Another instance of the same group.
        needed = ("postgres", "psql", "pg_basebackup", "pg_rewind")
        problems = missing(
            programs=[str(programs / name) for name in needed],
            users=[str(values["User"])],
            ports=[] if runs else [layout.port],
        )
        return (*problems, *driver_problems())

    def find_running(self) -> str | Activity:
        """Report a server that runs on this node's data directory."""
        return find_server(
            ReplicaLayout.of({name: self.resource.properties[name] for name in self.resource.properties}).data
        )

    def online(self) -> None:
        """Get data if there are none, start the server as a standby, and wait until it answers."""
        if problems := driver_problems():
            raise ClusterError("not-ready", problems[0])
        self._layout = layout = ReplicaLayout.of(
            {name: self.resource.properties[name] for name in self.resource.properties}
        )
        self._upstream = Upstream(self.resource, layout, self._programs)
        self._prepare()
        self._get_data()
        data.check(layout.data, layout.user)
        data.refuse_second_server(layout.data)
        self._upstream.refuse_restore()
        self._configuration = ConfigManager(self.resource, layout, self._programs())
        self._settings = self._configuration.settings
        self._stopping = threading.Event()
        self._start(self._stopping)
        self._await_server()
        if not self._settings.origin.is_own and self._upstream.is_listening():
            try:
                self._adopt()
            except ClusterError as error:
                if error.code == "data-unusable":
                    raise
        primary = Neighbour(text_property(self.resource, "LeaderAddress"))
        threading.Thread(
            target=self._run_follower, args=(self._stopping, primary), name="follower", daemon=True
        ).start()

    def offline(self) -> None:
        """Stop the server cleanly (fast shutdown)."""
        self._stopping.set()
        with self._spawning:
            server = self._server
        if server is not None and server.ended is None:
            os.kill(server.pid, signal.SIGINT)
            limit_ms = self.resource.pending_timeout_ms * 9 // 10
            if server.wait(limit_ms) is None:
                raise ClusterError(STILL_RUNNING, f"the server did not stop within {limit_ms / 1000:g} s")
        self.close()

    def terminate(self) -> None:
        """Stop the follower thread. The monitor kills the remaining processes."""
        self._stopping.set()
        self.close()

    def close(self) -> None:
        """Stop watching the server process."""
        pidfd, self._pidfd = self._pidfd, -1
        if pidfd >= 0:
            self.resource.unwatch_fd(pidfd)
            os.close(pidfd)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply a changed password, rules and settings. Raises ClusterError(``bad-property``) for invalid ones.

        The follower thread applies a changed LeaderAddress.
        """
        names = {name.casefold() for name in changed}
        self._prepare()
        if names & {"settings", "access"} and not self._repair_attempts and (rejected := self._configure(names)):
            raise ClusterError("bad-property", "; ".join(rejected))
        return not needing_restart(PostgreSQLReplica.info.name, changed)

    def suspend(self) -> None:
        """Refuse a suspension in the middle of a restart or repair."""
        if self._disrupting:
            raise ClusterError("not-suspended", "the replica is being restarted or repaired")

    def resume(self) -> None:
        """Do not count the suspension as time without replication, and reconnect quickly if the connection timed
        out.
        """
        self._followed_s = self._tried_s = time.monotonic()
        self._fast_until_s = self._tried_s + FAST_POLL_PERIOD_S

    def looks_alive(self) -> bool:
        """Check that the server runs or is being restarted."""
        server = self._server
        return server is not None and (server.ended is None or self._layout.was_stopped(server.pid))

    def is_alive(self) -> bool:
        """Check that the server answers. Skipped during a rewind or base backup, which can take long."""
        if self._repair_attempts or not self.looks_alive():
            return bool(self._repair_attempts)
        return bool(wait_for(self.resource, self._layout.responds, "the server did not answer", limit_ms=20_000))

    # --- starting -------------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        values = self.resource.properties
        self._layout.prepare(
            str(values["Password"]).strip(), listed(values.get("Access")), readable=bool(values.get("Readable"))
        )

    def _get_data(self) -> None:
        """Take a base backup of the primary if there are no data, or if an administrator has discarded them."""
        layout = self._layout

        def usable() -> bool:
            return layout.has_data and not self._is_discarded("data")

        if data.version_of(layout.data):
            settle_origin(layout)
        if not usable():
            self.resource.log_information(
                f"{layout.data} has no usable data: it will be filled as soon as there is a primary"
            )
        warn_s = time.monotonic() + NO_DATA_WARNING_S

        def can_proceed() -> bool:
            if usable() or (self._upstream.may_base_backup and self._upstream.is_listening()):
                return True
            if time.monotonic() >= warn_s and self._upstream.may_base_backup:
                self.resource.raise_warning(
                    "data",
                    f"{layout.data} has no usable database, and there is no primary to copy one from. Bring the"
                    " primary online on a node that has the data, or put the data there",
                )
            return False

        while not usable():
            self.resource.wait_until(can_proceed, limit_ms=NO_LIMIT_MS)
            self.resource.clear_warning("data")
            if not usable():
                self._upstream.base_backup(discard=self._is_discarded("data"))

    def _is_discarded(self, what: str) -> bool:
        code = discard_code(self._layout, what)
        return bool(code) and code == str(self.resource.properties.latest("Discard") or "").strip()

    def _protect_unlogged_tables(self) -> None:
        """Refuse the first start of a foreign database that has data in unlogged tables, which a standby
        would empty.
        """
        layout = self._layout
        if self._is_discarded("unlogged") or self._settings.control()["Database cluster state"] != "shut down":
            return
        if unlogged_tables(layout.data):
            raise ClusterError(
                "data-unusable",
                f"{layout.data} has unlogged tables, which a start would empty. Start it by hand and run ALTER TABLE"
                f' ... SET LOGGED, or accept the loss: cluster res "{self.resource.base_name}"'
                f" /priv Discard={discard_code(layout, 'unlogged')}",
            )

    def _stop(self) -> None:
        """Stop the server cleanly, marked for a restart."""
        server = self._server
        assert server is not None
        self._layout.mark_stopped(server.pid)
        os.kill(server.pid, signal.SIGINT)
        if server.wait(self.resource.pending_timeout_ms) is None:
            raise ClusterError(STILL_RUNNING, "the server did not stop")

    def _start(self, stopping: threading.Event) -> None:
        layout = self._layout
        if self._server is not None:
            wait_for(
                self.resource,
                lambda: not data.processes_in(layout.data),
                "the previous server did not exit",
                every_ms=10,
            )
        data.await_shared_memory_release(layout.data)
        origin = settle_origin(layout)
        layout.refuse_if_promoted()
        if origin is Origin.FOREIGN:
            self._protect_unlogged_tables()
        self._settings.diverged = origin.is_own and self._forget_diverged_timelines()
        self._configuration.prepare_start(origin, is_restart=self._server is not None)
        self._restart_s: float | None = None
        layout.configure_standby(self._upstream.conninfo() if origin.is_own else "", restoring=origin is Origin.RESTORE)
        self._timeline = self._sent = self._receiver = ""
        self._replay = Replay(layout)
        self._known = newest_timeline(layout.data)
        self._steady, self._tried_s, self._progress = 0, time.monotonic(), ReplayProgress()
        self._fast_until_s = self._tried_s + FAST_POLL_PERIOD_S
        with self._spawning:
            if stopping.is_set():
                raise ClusterError("not-permitted", "the resource is being stopped")
            self.close()
            self._server = self.resource.start_process(self._settings.argv(), user=layout.user, essential=False)
            self._pidfd = pidfd_open(self._server.pid)
            self.resource.watch_fd(self._pidfd, self._on_exit)

    def _forget_diverged_timelines(self) -> bool:
        """Let diverged data start on their own timeline, and return whether they have diverged.

        Only a running server can be compared with the primary, so ``_repair`` decides later whether to rewind them.
        """
        removed = remove_diverged_histories(self._layout.data, self._settings.control())
        if removed:
            self.resource.log_information(
                f"the data in {self._layout.data} have diverged from timeline {removed[0]}, and start on their own"
                " timeline to be compared with the primary"
            )
        return bool(removed)

    def _on_exit(self) -> None:
        self.resource.unwatch_fd(self._pidfd)
        server = self._server
        if server is not None and not self._layout.was_stopped(server.pid):
            output = data.failure_reason(self.resource.last_output()) if (server.ended or 0) > 0 else ""
            if output:
                with contextlib.suppress(OSError):
                    self._settings.start_failed(output)
                output = self._with_reinit_advice(output)
            self.resource.failed(output or server.describe_end())

    def _with_reinit_advice(self, reason: str) -> str:
        """Add the command that replaces the data to the reason for a failed recovery, which a retry rarely fixes."""
        command = self._upstream.discard_command() if self._settings.origin.is_own else ""
        if not command or not data.may_be_damaged(self.resource.last_output()):
            return reason
        advice = f"If the data are damaged, replace them from the primary: {command}"
        self.resource.log_error(f"the recovery of {self._layout.data} failed: {reason}. {advice}")
        return f"{textwrap.shorten(reason, REASON_LENGTH_MAX, placeholder='...')}. {advice}"

    def _await_server(self) -> None:
        """Wait until the server answers, and apply its client access rules."""
        wait_for(self.resource, self._layout.responds, "the server did not accept connections", every_ms=10)
        self._settings.started()
        self._configure()

    def _configure(self, changed: Collection[str] = ()) -> list[str]:
        """Apply settings and rules now, and return the problems with the ``changed`` properties."""
        try:
            with self._layout.connect() as session:
                return self._configuration.update(session, changed)
        except ClusterError:
            return []  # The follower thread applies them when the server answers again.

    # --- follower thread ----------------------------------------------------------------------------------------------

    def _run_follower(self, stopping: threading.Event, primary: Neighbour) -> None:
        while True:
            with contextlib.closing(primary):
                address = self._follow_loop(stopping, primary)
            if not address:
                return
            primary = Neighbour(address)

    def _pause(self, stopping: threading.Event, primary: Neighbour, *, in_session: bool) -> bool:
        """Wait for the next poll, and return False if the thread must stop. When idle, a kernel event ends the wait
        early.
        """
        now_s, pidfd = time.monotonic(), self._pidfd
        if (
            in_session
            and primary.is_tracked
            and pidfd >= 0
            and self._fast_until_s < now_s < self._followed_s + IDLE_POLL_INTERVAL_S
        ):
            primary.wait(self._followed_s + IDLE_POLL_INTERVAL_S - now_s, or_readable=pidfd)
            return not stopping.is_set()
        return not stopping.wait(FAST_POLL_INTERVAL_S if now_s < self._fast_until_s else POLL_INTERVAL_S)

    def _follow_loop(self, stopping: threading.Event, primary: Neighbour) -> str:
        """Restart the server after a demotion, reconnect it when the primary moves, and repair broken replication.

        Returns the new LeaderAddress when that has changed, or "" when the thread must end.
        """
        mac, session = primary.mac_address(), None
        self._followed_s = settings_s = time.monotonic()
        while self._pause(stopping, primary, in_session=session is not None):
            self._disrupting = False
            if not self._may_act():
                continue
            try:
                server = self._server
                if server is not None and server.ended is not None:
                    if not self._layout.was_stopped(server.pid):
                        return ""
                    self._begin_disruption()
                    self._start(stopping)
                    self._await_server()
                    session = None
                before, mac = mac, primary.mac_address()
                if mac != before:
                    self._fast_until_s = time.monotonic() + FAST_POLL_PERIOD_S
                session = session or self._session()
                if (address := text_property(self.resource, "LeaderAddress")) != primary.address:
                    self._redirect(session)
                    return address
                self._follow(session, moved=mac != before)
                if time.monotonic() - settings_s > SETTINGS_EVERY_S:
                    settings_s = time.monotonic()
                    self._apply_settings(session)
                    self._report_position(session)
                if time.monotonic() - self._followed_s > REPAIR_AFTER_S and self._upstream.is_listening():
                    self._followed_s = time.monotonic()  # If the repair is refused, do not retry at once.
                    self._begin_disruption()
                    self._repair(stopping)
                    self._followed_s = time.monotonic()
            except (ClusterError, OSError) as error:
                if stopping.is_set() or not self._survives(error):
                    return ""
                session = None
        return ""

    def _redirect(self, session: SqlSession) -> None:
        """Connect the server to a changed LeaderAddress. It keeps its application_name, as when the address moves."""
        if self._settings.origin.is_own:  # Other data are connected only after a comparison with the primary.
            conninfo = self._upstream.conninfo(int(self._timeline or 0))
            session.query(f"alter system set primary_conninfo = {literal(conninfo)}")
            session.query("select pg_reload_conf()")
        self._repair_attempts = 0
        self._fast_until_s = time.monotonic() + FAST_POLL_PERIOD_S

    def _survives(self, error: ClusterError | OSError) -> bool:
        """Report an error of the follower thread, and return whether the thread continues."""
        code = error.code if isinstance(error, ClusterError) else ""
        if code == "not-permitted":
            return not self._disrupting  # The lease was lost. The replica may yet be suspended and resumed.
        if code == "data-unusable":
            self.resource.failed(str(error))
            return False
        if code not in ("no-answer", "query-failed", SERVER_FULL) and str(error) != self._last_warning:
            self._last_warning = str(error)
            self.resource.log_warning(f"replicating from the primary: {error}")
        elif code == "leader-refuses":  # A new primary refuses briefly, so warn only the second time.
            self.resource.raise_warning("replication", str(error))
        return True

    def _may_act(self) -> bool:
        return self.resource.may_serve and not self.resource.suspended

    def _begin_disruption(self) -> None:
        """Rule out a suspension until the next poll. Raises ClusterError(``not-permitted``) if one has begun."""
        self._disrupting = True
        if not self._may_act():
            self._disrupting = False
            raise ClusterError("not-permitted", "the node has lost its lease")

    def _apply_settings(self, session: SqlSession) -> None:
        """Reload changed settings. A standby restarts if a reload is not enough; the primary never does."""
        pending = ""
        if self._configuration.update_settings(session):
            pending = self._settings.outdated or (session.query(PENDING)[0][0] if self._steady > STEADY_POLLS else "")
        if not pending:
            self._restart_s = None
        elif self._restart_s is None:
            self._restart_s = time.monotonic() + RESTARTS_APART_S * (self.resource.instance - 1)
        elif time.monotonic() >= self._restart_s:
            self.resource.log_information(f"the replica restarts to apply {pending}")
            self._begin_disruption()
            self._stop()

    def _report_position(self, session: SqlSession) -> None:
        """Report where the WAL of an idle standby ends. The cluster records it only after a forced start."""
        if session.query("select pg_is_in_recovery()") == [("t",)]:
            self._replay.poll(session)
            if self._replay.ended:
                self.resource.tell_standings((), position=self._replay.lineage.end)

    def _session(self) -> SqlSession:
        session = self._layout.connect()
        session.query(
            f"prepare follows as {REPLICATION_STATE}"
        )  # Prepared, because planning costs several times as much as running it.
        return session

    def _follow(self, session: SqlSession, *, moved: bool) -> None:
        """Poll the replication state, restart a stuck WAL receiver, and put the streamed timeline into
        application_name.

        The primary counts the replica's acknowledgements only once the name holds the primary's timeline.
        """
        ((is_primary, timeline, pid, replayed),) = session.query("execute follows")
        self._configuration.update_access(session, is_primary=is_primary == "t")
        now_s = time.monotonic()
        if timeline != self._sent:
            # Wait before using a timeline that was known at the start: it may come from a server that is about to be
            # promoted to a new one.
            self._name_after_s = now_s + (0 if self._sent or int(timeline or 0) > self._known else NAME_AFTER_S)
            self._sent = timeline or self._sent
        # A diverged replica is repeatedly sent WAL that it already has.
        self._steady = self._steady + 1 if timeline and timeline == self._timeline else 0
        self._progress.update(replayed, sent=bool(timeline))
        if is_primary == "t" or (
            self._steady > STEADY_POLLS and not self._progress.is_diverged(timeline, self._upstream.timeline)
        ):
            self._followed_s, self._repair_attempts, self._last_warning = now_s, 0, ""
            self.resource.clear_warning("replication")
            self.resource.clear_warning("base-backup")
        elif timeline and not self._steady and now_s >= self._name_after_s:
            self._timeline = timeline
            session.query(f"alter system set primary_conninfo = {literal(self._upstream.conninfo(int(timeline)))}")
            session.query("select pg_reload_conf()")
        new, self._receiver = pid != self._receiver, pid
        if moved or timeline or new:
            self._tried_s = now_s
        if pid and (moved or (now_s - self._tried_s > RECONNECT_AFTER_S and now_s < self._fast_until_s)):
            # Restart the WAL receiver. It would wait a long time for the primary's old node, or for a lost packet.
            self._tried_s = now_s
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGTERM)

    def _repair(self, stopping: threading.Event) -> None:
        """Repair replication from a primary that is up but sends no WAL: create a slot, then rewind, then take a base
        backup.
        """
        layout = self._layout
        if not self._settings.origin.is_own:
            self._adopt()
            return
        layout.refuse_if_promoted()
        self._upstream.refuse_other_database(self._settings.control()["Database system identifier"])
        setting = self._upstream.ensure_slot()
        self._repair_attempts += 1
        waited_for = setting == DUMMY_STANDBY or self.resource.node_name in map(node_of, priorities_in(setting))
        if self._repair_attempts == 1 or waited_for:
            self._repair_attempts = 1
            # After an outage the WAL receiver may only be waiting for TCP to repeat its connection request.
            self._fast_until_s = time.monotonic() + FAST_POLL_PERIOD_S
            return
        if not self._upstream.may_base_backup:
            return
        self._upstream.protect_later_commits()
        self._stop()
        if self._repair_attempts > 2 or not self._upstream.rewind():
            self._upstream.base_backup()
        if layout.has_data:
            self._start(stopping)
        else:
            self.resource.failed(f"{layout.data} could not be rewound or replaced by a base backup")

    def _adopt(self) -> None:
        """Stop the server for a restart as a replica, if its data directory of another origin can be adopted.

        If it is unusable, stop the server and raise ClusterError(``data-unusable``).
        """
        self._layout.refuse_if_promoted()
        try:
            if self._upstream.adopt(self._settings.control()["Database system identifier"]):
                self._stop()
        except ClusterError as error:
            if error.code == "data-unusable":
                self._stop()
            raise

    def _programs(self) -> Path:
        return data.find_programs(text_property(self.resource, "ProgramFolder"), data.version_of(self._layout.data))

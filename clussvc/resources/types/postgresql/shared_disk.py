"""PostgreSQL resource type: a single server whose data directory is on a shared disk of the group.

Only the owner of the group may run the server, so a ``postmaster.pid`` left by a crash is stale and is removed. A
server that the distribution started on this machine at boot could still be running; it is detected and reported.

The server listens at the addresses of its group. For the cluster's health checks it also has a socket in its data
directory, which only its user can reach. A clean stop begins with a checkpoint, so that little is left to write while
clients wait. If the node must stop it at once, it is killed like any process. The next start replays the WAL, and no
committed transaction is lost.

A server that is up but refuses the connection of the health check still serves its clients. That causes a warning, not
a failure.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ServerExited
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.probes import Activity
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.service_log.resource_logs import ExternalLog
from clussvc.model.states import StateChangeReason
from clussvc.plugin.sdk.paths import addresses, on_disk
from clussvc.plugin.sdk.server import WILDCARD_TEST_ADDRESS
from clussvc.plugin.sdk.sockets.listening import require_free, require_listening
from clussvc.plugin.types.base import (
    STILL_RUNNING,
    Finished,
    Process,
    Resource,
    ResourceType,
    text_property,
    update_warning,
)
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.postgresql.config.changes import HOST_SERVER
from clussvc.resources.types.postgresql.config.checks import check_running_server
from clussvc.resources.types.postgresql.config.sessions import as_options, no_timeouts
from clussvc.resources.types.postgresql.config.unsafe import EFFECTIVE, DurabilityWarnings
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server import shared_files
from clussvc.resources.types.postgresql.server.connection import LOCKED_OUT, SERVER_FULL, SqlSession
from clussvc.resources.types.postgresql.server.health import report_refusal
from clussvc.resources.types.postgresql.server.logs.server_log import LOG_FILE, ServerLog, log_file_of
from clussvc.resources.types.postgresql.server.probe import find_server
from clussvc.resources.types.postgresql.server.programs import SHARED_DISK, readiness_problems
from clussvc.resources.types.postgresql.server.recovery import describe_recovery, recovery_state, wait_while_recovering
from clussvc.resources.types.postgresql.server.shutdown import only_archiver_remains
from clussvc.resources.types.postgresql.server.user_access import signal_process
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.state.hooks.results import HostNeeds, OpenPort
from clussvc.state.hooks.views import NodeView, ResourceView
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.guarded import GuardedPath
from clussvc.system.syscalls import pidfd_open

QUERY_TIMEOUT_MS: Final = 10_000
"""Timeout for the health query."""
SETTINGS_EVERY_S: Final = 9.0
SETTINGS_TIMEOUT_MS: Final = 3_000
QUERY_CONDITIONS: Final = {"42501": Condition.LOCKED_OUT, "55P03": Condition.BUSY, "57014": Condition.BUSY}
"""The SQLSTATEs of a health query that lacks a privilege, has waited for a lock, or was cancelled."""
CONNECT_TIMEOUT_S: Final = 3.0
QUIT_TIMEOUT_MS: Final = 1_000
STOP_POLL_INTERVAL_MS: Final = 50
ARCHIVE_BACKLOG_TIMEOUT_MS: Final = 500
"""How long a stop waits for the archiver to work off its backlog. The next start archives the rest."""
ARCHIVE_FILE_TIMEOUT_MS: Final = 10_000
"""How long it then waits for the file in progress, because many archive commands cannot overwrite a partial one."""


class PostgreSQL(ResourceType):
    """A PostgreSQL server on a shared disk."""

    claimed: ClassVar = {"DataFolder": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL",
        description="A PostgreSQL server with its data on a disk of the group; it listens at the group's addresses.",
        private=(
            PropertyInfo(
                name="DataFolder",
                kind="S",
                syntax="path",
                required=True,
                doc="The data directory. A relative path is on the Physical Disk on which the resource depends.",
                locates_data=True,
            ),
            PropertyInfo(name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="The TCP port."),
            PropertyInfo(
                name="User",
                kind="S",
                default="postgres",
                doc="The user that runs the server and owns the data directory.",
            ),
            PropertyInfo(
                name="StopMode",
                kind="S",
                default="fast",
                doc="fast: clients are disconnected. smart: first they may finish. immediate: the next start recovers.",
                reloadable=True,
            ),
            PropertyInfo(
                name="HealthQuery",
                kind="S",
                default="select 1",
                doc="The health check query, run as User.",
                reloadable=True,
            ),
            PropertyInfo(
                name="HealthDatabase",
                kind="S",
                default="postgres",
                doc="The database for the health check.",
                reloadable=True,
            ),
            PropertyInfo(
                name="ProgramFolder",
                kind="S",
                default="",
                doc=f"The directory of postgres and psql. If empty, it is found in {data.INSTALL_ROOT} by the "
                "version of the data.",
            ),
            PropertyInfo(
                name="Version",
                kind="S",
                default="",
                doc="The major version of the data, for checks on other nodes. Set at each online.",
                reloadable=True,
                state="runtime",
            ),
            PropertyInfo(
                name="Initialize",
                kind="D",
                default=0,
                maximum=1,
                doc="1: create a database at the next online if the data directory is missing or empty; it then "
                "becomes 0.",
                reloadable=True,
                state="one-shot",
            ),
            LOG_FILE,
        ),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        version=5,
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: Process | None = None
        self._pidfd = -1
        self._durability = DurabilityWarnings(resource, is_replicated=False)
        self._settings_due_s = 0.0
        self._log = ServerLog(resource)

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the rules that do not depend on the node."""
        return [*data.property_problems(values), *check_absolute(values, "LogFile")]

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Have the running server check HealthQuery and, for ``validate``, the files that its next start will read."""
        problems, directory = check_running_server(values, trial), trial.path_on_disk(str(values["DataFolder"]))
        if directory is not None and not trial.changed:
            points = (each.properties.get("MountPoint") for each in trial.providers("Physical Disk"))
            problems += shared_files.stray_links(directory, [GuardedPath(str(each)) for each in points if each])
        return problems

    @classmethod
    def external_log(cls, values: Mapping[str, PropertyValue]) -> ExternalLog | None:
        """Return LogFile."""
        return log_file_of(values)

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port, and the machine's own server."""
        return HostNeeds(server=HOST_SERVER, ports=(OpenPort(resource.number("Port")),))

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the server is installed, its user exists, and nothing listens on its port at the
        wildcard address.
        """
        programs = data.find_programs(str(values["ProgramFolder"]), str(values["Version"]))
        others = missing(users=[str(values["User"])], ports=[int(str(values["Port"]))], address=WILDCARD_TEST_ADDRESS)
        return (*readiness_problems(programs, SHARED_DISK), *others)

    def find_running(self) -> str | Activity:
        """Report a server that runs on the data directory."""
        return find_server(self._data_directory())

    def online(self) -> None:
        """Check the data directory, start the server, and wait until it answers a query."""
        self.stop_during_start = "offline"
        directory, user = self._data_directory(), self._text("User")
        if self.resource.properties["Initialize"]:
            if data.is_empty(directory):
                data.initdb(self.resource, directory, data.find_programs(self._text("ProgramFolder")), user)
                self.resource.log_information(f"a new database was created in {directory}")
            # Initialize only once. If the disk is ever not mounted, the empty directory must not get a new database.
            self.resource.properties["Initialize"] = 0
        data.check(directory, user)
        data.refuse_second_server(directory)
        rules = shared_files.use_copied_rule_files(
            directory, self._disks(), user, is_first_start=not self._text("Version")
        )
        for name, path in rules.items():
            self.resource.report_event(f"{name} named a file outside the group's disks; {path} is used instead")
        self.resource.properties["Version"] = data.version_of(directory)
        if (wal := directory / "pg_wal").is_symlink() and not wal.exists():
            problem = f"the WAL directory {wal.readlink()} does not exist. Move it to a disk of the group"
            raise ClusterError("data-unusable", problem)
        data.await_shared_memory_release(directory)
        data.remove_stale_locks(directory)
        where = addresses(self.resource)
        require_free(self._port(), where, data.PORT_REMEDY)
        settings = data.settings_for(directory, where, self._port()) | rules
        argv = [str(self._programs(directory) / "postgres"), "-D", str(directory)]
        argv += [arg for name, value in settings.items() for arg in ("-c", f"{name}={value}")]
        self._server = self._log.start(argv, user)
        self._pidfd = pidfd_open(self._server.pid)
        self.resource.watch_fd(self._pidfd, self._on_exit)
        wait_while_recovering(self.resource, directory, self._is_ready, "the server did not start", every_ms=10)
        require_listening(self._server.pid, self._port(), where, data.PORT_REMEDY)
        self._warn_of_local_files()
        if fault := self._check_health():
            raise ClusterError("query-failed", fault)

    def prepare_offline(self) -> None:
        """Run a checkpoint while clients are still served."""
        if self._text("StopMode") == "immediate":
            return
        done = self._psql("checkpoint", self.resource.pending_timeout_ms // 2)
        if done.status:
            self.resource.log_warning(f"no checkpoint before the stop: {done.output}")

    def offline(self) -> None:
        """Stop the server in its StopMode. A smart stop becomes a fast one after half of the timeout."""
        server = self._server
        if server is not None and server.ended is None:
            mode = self._text("StopMode")
            os.kill(server.pid, data.STOP_SIGNALS[mode])
            limit_ms = self.resource.stop_left_ms()
            if mode == "smart" and not self._await_stop(server, limit_ms // 2):
                self.resource.log_warning("clients are still connected and are disconnected now")
                os.kill(server.pid, signal.SIGINT)
                limit_ms //= 2
            if not self._await_stop(server, limit_ms):
                raise ClusterError(STILL_RUNNING, f"the server did not stop within {limit_ms / 1000:g} s")
        self.close()

    def _await_stop(self, server: Process, limit_ms: int) -> bool:
        """Wait for a stopping server, but not for its archive. Return whether it has exited."""
        deadline_s, directory = time.monotonic() + limit_ms / 1000, self._data_directory()
        while server.wait(STOP_POLL_INTERVAL_MS) is None and (left_s := deadline_s - time.monotonic()) > 0:
            if only_archiver_remains(directory) and server.wait(ARCHIVE_BACKLOG_TIMEOUT_MS) is None:
                self._stop_archiver(server, min(ARCHIVE_FILE_TIMEOUT_MS, int(left_s * 500)))
        return server.ended is not None

    def _stop_archiver(self, server: Process, limit_ms: int) -> None:
        """Let the archiver finish its current file. SIGTERM keeps it from starting another."""
        self.resource.log_information("the stop does not wait for the WAL archive; the next start archives the rest")
        for pid in data.processes_in(self._data_directory()):
            with contextlib.suppress(OSError):
                if pid != server.pid and b" archiver" in Path(f"/proc/{pid}/cmdline").read_bytes():
                    signal_process(pid, self._text("User"), signal.SIGTERM)
        if server.wait(limit_ms) is None:
            self.resource.log_warning(
                f"archive_command did not finish within {limit_ms / 1000:g} s and is interrupted. If it leaves a"
                " partial file in the archive, remove that file"
            )
            os.kill(server.pid, signal.SIGQUIT)
            server.wait(limit_ms)

    def terminate(self) -> None:
        """Request an immediate shutdown, since a killed server leaves shared memory behind. Skipped after a
        lost lease.
        """
        server = self._server
        has_lost_lease = self.resource.suspended or self.resource.reason is StateChangeReason.RUNDOWN
        if server is not None and server.ended is None and not has_lost_lease:
            os.kill(server.pid, signal.SIGQUIT)
            server.wait(QUIT_TIMEOUT_MS)
        self.close()

    def close(self) -> None:
        """Stop watching the server process."""
        pidfd, self._pidfd = self._pidfd, -1
        if pidfd >= 0:
            self.resource.unwatch_fd(pidfd)
            os.close(pidfd)

    def reload(self, changed: Sequence[str]) -> bool:
        """Return whether the changes apply without a restart.

        Raises ClusterError(``bad-property``) if a changed health query fails.
        """
        if {"healthquery", "healthdatabase"} & {name.casefold() for name in changed}:
            done = self._psql(self._text("HealthQuery"), QUERY_TIMEOUT_MS)
            if done.status == 1:
                raise ClusterError(
                    "bad-property", f"HealthQuery fails: {done.output.partition('LOCATION:')[0].strip()}"
                )
        return not PostgreSQL.info.needing_restart(changed)

    def looks_alive(self) -> bool:
        """Check that the server runs and its postmaster.pid shows it as ready."""
        is_ready = self._is_ready()
        if is_ready and time.monotonic() >= self._settings_due_s:
            self._warn_of_settings()
        return is_ready

    def _is_ready(self) -> bool:
        if self._server is None or self._server.ended is not None:
            return False
        with contextlib.suppress(FileNotFoundError):
            lines = (self._data_directory() / "postmaster.pid").read_text().split("\n")
            return len(lines) > 7 and lines[7].strip() in ("ready", "standby")
        return False

    def is_alive(self) -> bool:
        """Check that the server answers the health query and listens at every address."""
        fault = self._check_health()
        self._warn_of_local_files()
        for address in addresses(self.resource) if not fault else ():
            try:
                socket.create_connection((address, self._port()), timeout=CONNECT_TIMEOUT_S).close()
            except OSError as error:
                fault = f"the server does not answer at {address}, port {self._port()}: {error.strerror or error}"
        if fault:
            self.resource.log_error(fault)
        return not fault

    # --- health query -------------------------------------------------------------------------------------------------

    def _check_health(self) -> str:
        """Return the fault, or "". Waits for a server that is in crash recovery after one of its processes died."""
        output = wait_for(
            self.resource, self._run_health_query, "the server did not answer", limit_ms=2 * QUERY_TIMEOUT_MS
        )
        return output[0] if output else ""

    def _run_health_query(self) -> tuple[str] | None:
        """Run the health query once. Return a tuple with the fault or "", or None if the server is not ready."""
        done = self._psql(self._text("HealthQuery"), QUERY_TIMEOUT_MS, lock_timeout=str(QUERY_TIMEOUT_MS // 2))
        if not done.status:
            return ("",)
        if done.status == 2:  # The connection failed, and the reason may be in any language.
            argv = [str(self._programs(self._data_directory()) / "pg_isready"), "-h", str(self._data_directory())]
            state = self.resource.run([*argv, "-p", str(self._port())], user=self._text("User")).status
            if state == 0:
                self._report_refusal(done.output)
                return ("",)
            if state == 1:
                recovery = recovery_state(self._data_directory())
                is_alive = recovery and self.resource.report_health(Condition.LOADING, describe_recovery(recovery))
                return ("",) if is_alive else None
        error = re.search(r":  ([0-9A-Z]{5}): (.*)", done.output)
        if error and error[1] in QUERY_CONDITIONS:
            self.resource.report_health(QUERY_CONDITIONS[error[1]], f"HealthQuery fails: {error[2]}")
            return ("",)
        return (f"HealthQuery fails: {error[2]}" if error else f"HealthQuery fails: {done.output}",)

    def _report_refusal(self, output: str) -> None:
        user, refusal = self._text("User"), ClusterError(LOCKED_OUT, output.rpartition(" failed: ")[2])
        try:  # psql does not show the SQLSTATE of a refused connection.
            SqlSession(self._data_directory(), self._port(), user, owner=user).close()
        except ClusterError as error:
            if error.code == SERVER_FULL:
                refusal = error
        remedy = (
            f"Put the line 'local all {user} peer' first in its pg_hba.conf, and check that this role may log in and"
            " that HealthDatabase exists"
        )
        report_refusal(self.resource, refusal, remedy)

    def _psql(self, query: str, limit_ms: int, **settings: str) -> Finished:
        directory, user = self._data_directory(), self._text("User")
        argv = [str(self._programs(directory) / "psql"), "-vVERBOSITY=verbose", "-h", str(directory)]
        argv += ["-p", str(self._port()), "-d", self._text("HealthDatabase"), "-XwAtc", query]
        options = as_options(no_timeouts(data.version_of(directory)) | settings)
        return self.resource.run(argv, user=user, limit_ms=limit_ms, environment={"PGOPTIONS": options})

    def _warn_of_settings(self) -> None:
        self._settings_due_s = time.monotonic() + SETTINGS_EVERY_S
        with contextlib.suppress(ClusterError):  # The health query decides whether the server works.
            done = self._psql(EFFECTIVE, SETTINGS_TIMEOUT_MS, search_path="pg_catalog,pg_temp", role="none")
            if not done.status:
                self._durability.update(re.findall(r"^(\w+)\|(\w+)\|(.*)", done.output, re.MULTILINE))

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _warn_of_local_files(self) -> None:
        directory, disks = self._data_directory(), self._disks()
        with contextlib.suppress(OSError):  # A tablespace can be dropped at any time.
            names = " and ".join(shared_files.local_rule_files(directory, disks, self._text("User")))
            rules = names and (
                f"the rules in {names} do not move with the group, and can differ between nodes. Copy them into"
                f" {directory}, and remove {names} from postgresql.conf"
            )
            stray = next(shared_files.stray_links(directory, disks), "")
            update_warning(self.resource, "rules", rules)
            update_warning(self.resource, "links", stray)

    def _disks(self) -> list[GuardedPath]:
        return [GuardedPath(point) for point in self.resource.mount_points]

    def _on_exit(self) -> None:
        self.resource.unwatch_fd(self._pidfd)
        if self._server is not None:
            output = data.failure_reason(self._log.tail()) if (self._server.ended or 0) > 0 else ""
            self.resource.failed(ServerExited(error=output or self._server.describe_end()))

    def _data_directory(self) -> GuardedPath:
        return on_disk(self.resource, self._text("DataFolder"))

    def _programs(self, directory: GuardedPath) -> Path:
        return data.find_programs(self._text("ProgramFolder"), data.version_of(directory))

    def _port(self) -> int:
        return int(str(self.resource.properties["Port"]))

    def _text(self, name: str) -> str:
        return text_property(self.resource, name)

"""PostgreSQL: a database server whose data lie on a disk that follows the group.

The one owner of the group is the only one who may run it, and so a ``postmaster.pid`` that a crash left behind says
nothing: it is removed. What could run all the same is a server of this machine itself, started at boot by the
distribution; it is looked for and named.

The server listens at the addresses of its group, and for the questions of the cluster at a socket in its data folder,
which only its user can reach. It is stopped in order after a checkpoint, so that little is left
to write while clients wait. When the node must let go at once it is killed like any process; the next start replays the
log of the database, and nothing that was committed is lost.

A server that answers and refuses the *question* serves others: that is told, and is no reason to end it.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity
from clussvc.model.states import StateChangeReason
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import postgresql_data as data
from clussvc.resources.types.base import STILL_RUNNING, Finished, Process, Resource, ResourceType, text_property
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import addresses, on_disk
from clussvc.resources.types.postgresql_checker import check_running_server
from clussvc.resources.types.postgresql_probe import find_server
from clussvc.resources.types.postgresql_waiting import wait_for
from clussvc.resources.types.trial import Trial

ASK_LIMIT_MS: Final = 10_000
"""How long the health query may take."""
CONNECT_LIMIT_S: Final = 3.0
END_LIMIT_MS: Final = 1_000
AT_ONCE: Final = frozenset({"healthquery", "healthdatabase", "stopmode", "version", "initialize"})
"""Properties that a running server need not know."""
SOMEWHERE_LOCAL: Final = "127.0.0.2"
"""Whoever has taken a port of this address has taken it of all addresses."""


class PostgreSQL(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL",
        description="A PostgreSQL server with its data on a disk of the group; it listens at the group's addresses.",
        private=(
            PropertyInfo(
                name="DataFolder",
                kind="S",
                required=True,
                doc="The data; a relative path begins at the mount point of the Physical Disk that is needed.",
            ),
            PropertyInfo(name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="Where it listens."),
            PropertyInfo(name="User", kind="S", default="postgres", doc="Who runs it and owns the data folder."),
            PropertyInfo(
                name="StopMode",
                kind="S",
                default="fast",
                doc="fast: clients are disconnected. smart: first they may finish. immediate: the next start recovers.",
            ),
            PropertyInfo(
                name="HealthQuery", kind="S", default="select 1", doc="Asked as User to find out whether it works."
            ),
            PropertyInfo(name="HealthDatabase", kind="S", default="postgres", doc="The database that is asked."),
            PropertyInfo(
                name="ProgramFolder",
                kind="S",
                default="",
                doc=f"Where postgres and psql are; empty: in {data.HOME}, by the version of the data.",
            ),
            PropertyInfo(
                name="Version", kind="S", default="", doc="That of the data, for other nodes; filled in at each online."
            ),
            PropertyInfo(
                name="Initialize",
                kind="D",
                default=0,
                maximum=1,
                doc="1: a data folder that is missing or empty is filled at the next online; then it becomes 0.",
            ),
        ),
        claims=(Claim(kind="port", properties=("Port",)),),
        version=2,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: Process | None = None
        self._watched = -1
        self._complaint = ""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Rules that need no look at the node."""
        return data.wrong_values(values)

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Have the running server check HealthQuery and, for ``validate``, the files that its next start will read."""
        return check_running_server(values, trial)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The server is installed, its user exists, and nobody has taken its port of all addresses."""
        programs = data.find_programs(str(values["ProgramFolder"]), str(values["Version"]))
        return missing(
            programs=[str(programs / name) for name in ("postgres", "psql")],
            users=[str(values["User"])],
            ports=[int(str(values["Port"]))],
            address=SOMEWHERE_LOCAL,
        )

    def find_running(self) -> str | Activity:
        """Whether a server runs on the data directory."""
        return find_server(self._folder())

    def online(self) -> None:
        """Look at the data, start the server, and wait until it answers a query."""
        folder, user = self._folder(), self._text("User")
        if self.resource.properties["Initialize"]:
            if data.is_empty(folder):
                data.make_data(self.resource, folder, data.find_programs(self._text("ProgramFolder")), user)
                self.resource.log_information(f"a new database was made in {folder}")
            # Else a disk that is not there would be taken for an empty one some day.
            self.resource.properties["Initialize"] = 0
        data.check(folder, user)
        self.resource.properties["Version"] = data.version_of(folder)
        data.refuse_second_server(folder)
        data.remove_stale_locks(folder)
        settings = data.settings_for(folder, addresses(self.resource), self._port())
        words = [str(self._programs(folder) / "postgres"), "-D", str(folder)]
        words += [word for name, value in settings.items() for word in ("-c", f"{name}={value}")]
        self._server = self.resource.start_process(words, user=user, essential=False)
        self._watched = os.pidfd_open(self._server.pid)
        self.resource.watch_fd(self._watched, self._ended)
        wait_for(self.resource, self.looks_alive, "the server did not start", every_ms=10)
        if trouble := self._ask_patiently():
            raise ClusterError("query-failed", trouble)

    def prepare_offline(self) -> None:
        """Write what is to be written while clients are still served."""
        if self._text("StopMode") == "immediate":
            return
        done = self._psql("checkpoint", self.resource.pending_timeout_ms // 2)
        if done.status:
            self.resource.log_warning(f"no checkpoint before the stop: {done.output}")

    def offline(self) -> None:
        """Stop in the way of StopMode; who waits for clients does not wait for ever."""
        server = self._server
        if server is not None and server.ended is None:
            mode = self._text("StopMode")
            os.kill(server.pid, data.STOP_SIGNALS[mode])
            limit_ms = self.resource.pending_timeout_ms * 9 // 10
            if mode == "smart" and server.wait(limit_ms // 2) is None:
                self.resource.log_warning("clients are still connected and are disconnected now")
                os.kill(server.pid, signal.SIGINT)
                limit_ms //= 2
            if server.wait(limit_ms) is None:
                raise ClusterError(STILL_RUNNING, f"the server did not stop within {limit_ms / 1000:g} s")
        self.close()

    def terminate(self) -> None:
        """Let it drop all at once, as it leaves shared memory behind when it is killed; but not when time matters."""
        server = self._server
        if server is not None and server.ended is None and self.resource.reason is not StateChangeReason.RUNDOWN:
            os.kill(server.pid, signal.SIGQUIT)
            server.wait(END_LIMIT_MS)
        self.close()

    def close(self) -> None:
        """Watch the server no more."""
        watched, self._watched = self._watched, -1
        if watched >= 0:
            self.resource.unwatch_fd(watched)
            os.close(watched)

    def reload(self, changed: Sequence[str]) -> bool:
        """What only the cluster reads counts at once. Raises ClusterError(``bad-property``) for a failing query."""
        if {"healthquery", "healthdatabase"} & {name.casefold() for name in changed}:
            done = self._psql(self._text("HealthQuery"), ASK_LIMIT_MS)
            if done.status == 1:
                raise ClusterError("bad-property", f"HealthQuery fails: {done.output}")
        return all(name.casefold() in AT_ONCE for name in changed)

    def looks_alive(self) -> bool:
        """Whether the server runs and has written down that it is ready."""
        if self._server is None or self._server.ended is not None:
            return False
        with contextlib.suppress(FileNotFoundError):
            lines = (self._folder() / "postmaster.pid").read_text().split("\n")
            return len(lines) > 7 and lines[7].strip() in ("ready", "standby")
        return False

    def is_alive(self) -> bool:
        """Whether it answers the query, and listens at every address."""
        trouble = self._ask_patiently()
        for address in addresses(self.resource) if not trouble else ():
            try:
                socket.create_connection((address, self._port()), timeout=CONNECT_LIMIT_S).close()
            except OSError as error:
                trouble = f"the server does not answer at {address}, port {self._port()}: {error.strerror or error}"
        if trouble:
            self.resource.log_error(trouble)
        return not trouble

    # --- the query ------------------------------------------------------------------------------------------------

    def _ask_patiently(self) -> str:
        """What is wrong, or nothing. A server that mends itself after the end of one of its processes is waited for."""
        said = wait_for(self.resource, self._ask, "the server did not answer", limit_ms=2 * ASK_LIMIT_MS)
        return said[0] if said else ""

    def _ask(self) -> tuple[str] | None:
        """What is wrong; None: the server says that it is not ready."""
        done = self._psql(self._text("HealthQuery"), ASK_LIMIT_MS)
        complaint = ""
        if done.status == 2:  # There was no connection, and the language of the reason is the administrator's.
            words = [str(self._programs(self._folder()) / "pg_isready"), "-h", str(self._folder())]
            state = self.resource.run([*words, "-p", str(self._port())], user=self._text("User")).status
            if state == 1:
                return None
            if state == 0:
                complaint = done.output
        if complaint and complaint != self._complaint:
            self.resource.log_warning(
                f"the server runs, but does not let the cluster ask whether it works: {complaint}. Is there a line"
                f" 'local all {self._text('User')} peer' first in its pg_hba.conf, and the database of HealthDatabase?"
            )
        self._complaint = complaint
        return (done.output if done.status and not complaint else "",)

    def _psql(self, query: str, limit_ms: int) -> Finished:
        folder, user = self._folder(), self._text("User")
        words = ["-h", str(folder), "-p", str(self._port()), "-d", self._text("HealthDatabase"), "-XwAtc", query]
        return self.resource.run([str(self._programs(folder) / "psql"), *words], user=user, limit_ms=limit_ms)

    # --- the rest -------------------------------------------------------------------------------------------------

    def _ended(self) -> None:
        self.resource.unwatch_fd(self._watched)
        if self._server is not None:
            said = data.last_words(self.resource.last_output()) if (self._server.ended or 0) > 0 else ""
            self.resource.failed(said or self._server.describe_end())

    def _folder(self) -> Path:
        return on_disk(self.resource, self._text("DataFolder"))

    def _programs(self, folder: Path) -> Path:
        return data.find_programs(self._text("ProgramFolder"), data.version_of(folder))

    def _port(self) -> int:
        return int(str(self.resource.properties["Port"]))

    def _text(self, name: str) -> str:
        return text_property(self.resource, name)

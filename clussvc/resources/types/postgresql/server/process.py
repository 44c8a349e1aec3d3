"""The server process of a replica: starts it as a standby, stops it, and reports an unexpected exit."""

from __future__ import annotations

import contextlib
import os
import signal
import textwrap
import threading
import time
from collections.abc import Collection
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ServerExited
from clussvc.model.suggestions import command
from clussvc.plugin.sdk.sockets.listening import ALL_ADDRESSES, require_free, require_listening
from clussvc.plugin.types.base import STILL_RUNNING, Process
from clussvc.resources.types.postgresql.backup.archiver import ArchiveWorker
from clussvc.resources.types.postgresql.config.manager import ConfigManager
from clussvc.resources.types.postgresql.config.node_files import restore_node_files
from clussvc.resources.types.postgresql.replication.upstream import ReplicaServer
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server import data_sets, unlogged_rows
from clussvc.resources.types.postgresql.server.client_gate import gate_of
from clussvc.resources.types.postgresql.server.commit_guard import CommitGuard
from clussvc.resources.types.postgresql.server.logs.server_log import ServerLog
from clussvc.resources.types.postgresql.server.origin import (
    Origin,
    discard_code,
    is_discarded,
    settle_origin,
    unlogged_tables,
)
from clussvc.resources.types.postgresql.server.recovery import wait_while_recovering
from clussvc.resources.types.postgresql.server.shutdown import end_unfinished_connections, only_archiver_remains
from clussvc.resources.types.postgresql.server.timelines import (
    newest_timeline,
    remove_diverged_histories,
    remove_unfinished_copy,
)
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.system import masking
from clussvc.system.syscalls import pidfd_open

REASON_LENGTH_MAX: Final = 100
"""The text of a failure is truncated, so its reason must leave room for a command that follows."""
ARCHIVER_GRACE_S: Final = 10.0
"""How long a stopped primary may finish archiving its current file."""


class ServerProcess:
    """The successive servers of one replica, from its start until it goes offline."""

    def __init__(self, local: ReplicaServer) -> None:
        self._local, self._workers = local, local.workers
        self._resource, self._layout, self._upstream = local.resource, local.layout, local.upstream
        self._archiver = local.worker(ArchiveWorker)
        self.configuration = ConfigManager(local.resource, local.layout, local.programs(), self._managed_settings)
        self.settings = self.configuration.settings
        self.postmaster: Process | None = None
        self.pidfd = -1
        self.is_starting = False
        self.conninfo = ""
        """The primary_conninfo of the running server."""
        self._log = ServerLog(local.resource)
        self._guard = CommitGuard(local.resource, local.layout)
        self._starting = threading.Lock()
        """Held during a start, so that nothing changes the data or starts a server after ``shut_down``."""
        self._may_try_again = self._needs_second_try = False
        """A start that fails after fetching a timeline's history is repeated once; see ``_has_fetched_history``."""
        self._quit_at_s: float | None = None

    @property
    def is_running(self) -> bool:
        """Whether the server runs or is being restarted."""
        server = self.postmaster
        return server is not None and (server.ended is None or self._layout.was_stopped(server.pid))

    def shut_down(self) -> None:
        """Stop the server cleanly (fast shutdown)."""
        with self._starting:
            server = self.postmaster
        if server is not None and server.ended is None:
            os.kill(server.pid, signal.SIGINT)
            limit_s = self._resource.stop_left_ms() / 1000
            deadline_s = time.monotonic() + limit_s
            while server.wait(100) is None:
                if time.monotonic() > deadline_s:
                    raise ClusterError(STILL_RUNNING, f"the server did not stop within {limit_s:g} s")
                with contextlib.suppress(ClusterError, OSError):
                    self.end_archiver()

    def end_archiver(self) -> None:
        """End a primary that has shut down except for its archiver. The spool takes over the backlog."""
        server = self.postmaster
        if server is None or server.ended is not None:
            return
        end_unfinished_connections(self._layout.data, server.pid, self._layout.user)
        if not only_archiver_remains(self._layout.data):
            return
        if self._quit_at_s is None:
            self._quit_at_s = time.monotonic()
            if not self._archiver.is_atomic:
                self._quit_at_s += ARCHIVER_GRACE_S
                self._archiver.relieve_archiver()
        if time.monotonic() >= self._quit_at_s and server.ended is None:
            os.kill(server.pid, signal.SIGQUIT)
            server.wait(100)

    def start(self, *, is_second_try: bool = False) -> None:
        """Start the server as a standby."""
        layout = self._layout
        if self.postmaster is not None:
            wait_for(
                self._resource,
                lambda: not data.processes_in(layout.data),
                "the previous server did not exit",
                every_ms=10,
            )
        data.await_shared_memory_release(layout.data)
        with self._starting:
            self._refuse_if_stopping()
            environment = self._prepare_start()
            self._refuse_if_stopping()
            self._unwatch()
            self._may_try_again = self.settings.origin.is_own and not is_second_try
            self._needs_second_try = False
            gate_of(layout.directory).begin(self._resource)
            self.postmaster = self._log.start(
                self.settings.argv(), layout.user, directory=str(layout.directory), environment=environment
            )
            self.pidfd = pidfd_open(self.postmaster.pid)
            self._resource.watch_fd(self.pidfd, self._on_exit)

    def _refuse_if_stopping(self) -> None:
        if self._local.stopping.is_set():
            raise ClusterError("not-permitted", "the resource is being stopped")

    def _prepare_start(self) -> dict[str, str]:
        """Make the data and settings ready for a standby, and return its environment."""
        layout = self._layout
        require_free(layout.port, ALL_ADDRESSES, data.PORT_REMEDY)
        restore_node_files(layout)
        data.refuse_fifos(layout.data)
        origin = settle_origin(layout)
        if layout.was_promoted:
            self._archiver.before_start()  # The promotion can no longer be recognised once a rewind is allowed.
        layout.refuse_if_promoted()
        if origin is Origin.FOREIGN:
            self._protect_unlogged_tables()
        self._local.is_primary = self._local.is_streaming = False
        for worker in self._workers:
            worker.before_start()
        self.settings.diverged = origin.is_own and self._forget_diverged_timelines()
        self.configuration.prepare_start(origin, is_restart=self.postmaster is not None)
        unlogged_rows.before_start(layout)
        environment = self._guard.prepare_start()
        self.conninfo = self._upstream.conninfo() if origin.is_own else ""
        layout.configure_standby(self.conninfo, managed=self.settings.managed, restoring=origin is Origin.RESTORE)
        self._quit_at_s = None
        self.known_timeline = newest_timeline(layout.data)
        return environment

    def await_ready(self) -> None:
        """Wait until the server answers, check that it has all its addresses, and apply its client access rules."""
        problem = "the server did not accept connections"

        def answers() -> bool:
            self._refuse_if_stopping()
            if self._needs_second_try:
                self.start(is_second_try=True)
            return self._layout.responds()

        self.is_starting = True
        try:
            wait_while_recovering(self._resource, self._layout.data, answers, problem, every_ms=10)
        finally:
            self.is_starting = False
        self._may_try_again = False
        assert self.postmaster is not None
        require_listening(self.postmaster.pid, self._layout.port, ALL_ADDRESSES, data.PORT_REMEDY)
        self._guard.report()
        self.settings.started()
        self.configure()

    def stop_for_restart(self) -> None:
        """Stop the server cleanly, marked for a restart."""
        server = self.postmaster
        assert server is not None
        self._layout.mark_stopped(server.pid)
        self._local.is_streaming = False
        os.kill(server.pid, signal.SIGINT)
        if server.wait(self._resource.pending_timeout_ms) is None:
            raise ClusterError(STILL_RUNNING, "the server did not stop")

    def close(self) -> None:
        """Stop watching the server process, and refusing its clients."""
        self._unwatch()
        gate_of(self._layout.directory).end()

    def _unwatch(self) -> None:
        pidfd, self.pidfd = self.pidfd, -1
        if pidfd >= 0:
            self._resource.unwatch_fd(pidfd)
            os.close(pidfd)

    def _forget_diverged_timelines(self) -> bool:
        """Let diverged data start on their own timeline, and return whether they have diverged.

        Only a running server can be compared with the primary, so ``_repair`` decides later whether to rewind them.
        """
        control = self.settings.control()
        remove_unfinished_copy(self._layout.data, control)
        removed = remove_diverged_histories(self._layout.data, control)
        if removed:
            self._resource.log_information(
                f"the data in {self._layout.data} have diverged from timeline {removed[0]}, and start on their own"
                " timeline to be compared with the primary"
            )
        return bool(removed)

    def _protect_unlogged_tables(self) -> None:
        """Refuse the first start of a foreign database that has data in unlogged tables, which it loses if it
        becomes a replica.
        """
        layout = self._layout
        if (
            is_discarded(self._resource, layout, "unlogged")
            or self.settings.control()["Database cluster state"] != "shut down"
        ):
            return
        if unlogged_tables(layout.data):
            raise ClusterError(
                "data-unusable",
                f"{layout.data} has unlogged tables, which a replica loses. Start it by hand and run ALTER TABLE"
                f" ... SET LOGGED, or accept that: {command('resource', 'set', self._resource.base_name)}"
                f" Discard={discard_code(layout, 'unlogged')}",
            )

    def _on_exit(self) -> None:
        self._resource.unwatch_fd(self.pidfd)
        server = self.postmaster
        if server is None or self._layout.was_stopped(server.pid):
            return
        if self._has_fetched_history():
            self._layout.mark_stopped(server.pid)
            self._needs_second_try = True
        else:
            output = data.failure_reason(self._log.tail()) if (server.ended or 0) > 0 else ""
            if output:
                with contextlib.suppress(OSError):
                    self.settings.start_failed(output)
                with contextlib.suppress(OSError):
                    output = self._with_reinit_advice(output)
            self._resource.failed(ServerExited(error=output or server.describe_end()))

    def _has_fetched_history(self) -> bool:
        """Return whether a start has failed after it got a newer timeline's history from the archive.

        If the data have diverged from that timeline, only the next start can see it, and leaves the archive out.
        """
        with contextlib.suppress(OSError):
            return self._may_try_again and newest_timeline(self._layout.data) > self.known_timeline
        return False

    def _with_reinit_advice(self, reason: str) -> str:
        """Add the command that replaces the data to the reason for a failed recovery, which a retry rarely fixes."""
        summary = textwrap.shorten(masking.redactor().redact(reason), REASON_LENGTH_MAX, placeholder="...")
        if shortage := data.space_shortage(self._layout.data):
            return f"{summary}. {shortage}"
        for location in data_sets.links_in(self._layout.data).values():
            if problem := data_sets.location_problem(self._layout.user, location):
                return f"{summary}; {problem}"
        command = self._upstream.discard_command() if self.settings.origin.is_own else ""
        if not command or not data.may_be_damaged(self._log.tail()):
            return reason
        advice = f"If the data are damaged, replace them from the primary: {command}"
        self._resource.log_error(f"the recovery of {self._layout.data} failed: {reason}. {advice}")
        return f"{summary}. {advice}"

    def configure(self, changed: Collection[str] = ()) -> list[str]:
        """Apply settings and rules now, and return the problems with the ``changed`` properties."""
        try:
            with self._layout.connect() as session:
                return self.configuration.update(session, changed)
        except ClusterError:
            return []  # The follower thread applies them when the server answers again.

    def _managed_settings(self) -> dict[str, str]:
        return {name: value for worker in self._workers for name, value in worker.settings().items()}

"""Keeps the WAL archive free of gaps across changes of the primary, and measures its backlog.

See :mod:`.archive_spool`. Spooled files are sent with the server's own archive_command.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin import masking
from clussvc.plugin.types.base import Finished
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.archive_spool import COPIED_BYTES_MAX, ArchiveMark, ArchiveSpool
from clussvc.resources.types.postgresql.config.settings import FILE
from clussvc.resources.types.postgresql.replication.standby_cluster import is_standby_cluster
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, TRUE_WORDS, read_settings
from clussvc.resources.types.postgresql.server.origin import origin_of
from clussvc.resources.types.postgresql.server.timelines import history_name, newest_timeline, parse_history
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker
from clussvc.system.guarded import GuardedPath

MARK: Final = "archived"
PUBLISHED_MARK: Final = "pg_stat_tmp/clussvc.archived"
"""The primary's mark, within its data directory, where replicas can read it."""
READ_MARK: Final = f"select convert_from(pg_read_binary_file('{PUBLISHED_MARK}', 0, 100, true), 'UTF8')"
COMMAND_TIMEOUT_MS: Final = 300_000
KEEP_ALL_MB: Final = 2**31 - 1
RETRY_S: Final = 5.0
SENDING_S: Final = 10.0
"""The longest time for sending in one poll, and when the replica stops."""
BACKLOG_WARNING_S: Final = 60
FAILURES_MAX: Final = 3
"""Failures after which a round of sending ends. One refused file must not hold up the others."""
_SYNCHRONOUS: Final = {"PGBACKREST_ARCHIVE_ASYNC": "n"}
"""In asynchronous mode pgBackRest reads only from pg_wal."""


class ArchiveWorker(Worker):
    """Sends the spool, and maintains the archive mark."""

    interval_s = 2.0

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._spool = ArchiveSpool(server.layout)
        self._adding, self._sending = threading.Lock(), threading.Lock()
        self._promoted = 0
        """The timeline of the last promotion that has been handled."""
        self._archives = False
        self._holding = False
        """Whether a standby has a backlog in pg_wal."""
        self._lacking: list[str] = []
        self._retry_s = self._ask_s = 0.0
        self._failure = ""
        self._refused: dict[str, int] = {}
        """For each file that could not be sent, how far the archive had got then."""

    def before_start(self) -> None:
        """Spool what the server had not archived as a primary."""
        self._promoted = 0
        self._spool_backlog(COPIED_BYTES_MAX)

    def protect_backlog(self) -> None:
        """Spool the whole backlog before the data are rewound or replaced. Raises ClusterError(``not-copied``)."""
        if self._holding or self._spool.ready():
            with self._sending:  # A file must not be read for the archive while a rewind changes it.
                self._spool_backlog(None)
        if self._holding:
            raise ClusterError(
                "not-copied",
                f"{self.server.layout.data} has WAL that the archive lacks, and there is no room to save it. Repair"
                " the archive, or free some space",
            )

    def _spool_backlog(self, limit_bytes: int | None) -> None:
        layout = self.server.layout
        with self._adding:
            if layout.was_promoted:
                self._spool.forget_promotion()
            self._holding = bool(
                layout.has_data and self._spool.ready() and self._command() and origin_of(layout).is_own
            )
            with contextlib.suppress(OSError):
                self._holding = self._holding and not self._spool.take_ready(limit_bytes=limit_bytes)

    def settings(self) -> dict[str, str]:
        """Keep a standby from recycling a backlog that has stayed in pg_wal."""
        return {"wal_keep_size": f"{KEEP_ALL_MB if self._holding else self.server.values['KeepMB']}MB"}

    def _unsent(self) -> list[GuardedPath]:
        return [*self._spool.files(), *(self._spool.waiting() if self._holding else ())]

    @property
    def is_atomic(self) -> bool:
        """Whether archive_command is known to leave no partial file when it is killed."""
        return "pgbackrest" in self._command()

    def relieve_archiver(self) -> None:
        """Spool the backlog of a server that is shutting down, so that its archiver ends after the current file."""
        self.before_start()

    def finish(self) -> None:
        """Try briefly to send the spool, because nothing is sent while the replica is offline."""
        with contextlib.suppress(ClusterError, OSError, ValueError):
            self.before_start()
            if self._unsent() and (command := self._command()):
                self._send_spool(command, limit_ms=int(SENDING_S * 1000))
        with contextlib.suppress(OSError):
            if waiting := self._unsent():
                self.server.resource.report_event(
                    f"the archive may lack {len(waiting)} WAL files until this replica starts"
                )

    def poll(self) -> None:
        """Take over after a promotion, send spooled files, and pass on the mark."""
        server = self.server
        if server.layout.was_promoted:
            with self._adding:
                self._spool.forget_promotion()
            return
        command = self._command() if server.layout.has_data and not is_standby_cluster(server.values) else ""
        with self._adding:
            self._holding = self._holding and bool(command and not server.is_primary and self._spool.waiting())
        if not command:
            for name in ("archive_backlog", "archive_backlog_age_s"):
                server.figures.pop(name, None)
            server.resource.clear_warning("archive")
            return
        if server.is_primary:
            self._after_promotion()
        self._measure()
        if time.monotonic() >= self._retry_s:
            self._send_spool(command, limit_ms=COMMAND_TIMEOUT_MS)
        if server.is_primary and self._promoted and self._archives:
            mark = self._spool.current_mark()
            if mark.timeline == self._promoted:
                self._store(f"data/{PUBLISHED_MARK}", mark)
                self._store(MARK, mark)
            self._report_gap()
        elif server.is_streaming:
            self._copy_mark()

    def _after_promotion(self) -> None:
        timeline = newest_timeline(self.server.layout.data)
        if timeline == self._promoted:
            return
        with self.server.layout.connect() as session:
            self._archives = session.query("show archive_mode") == [("on",)]
        if self._archives:
            with self._adding:
                self._lacking = self._spool.take_unconfirmed(self._mark())
        self._promoted = timeline

    def _report_gap(self) -> None:
        lacking, self._lacking = self._lacking, []
        if lacking and not self._archived_size(lacking[-1]):
            self.server.resource.report_event(
                f"the archive may lack the WAL from {lacking[0]} to {lacking[-1]}, which only the former primary has."
                " Start its replica, or take a new backup",
                error=True,
            )

    def _copy_mark(self) -> None:
        mark = self._mark()
        current = mark is not None and mark.timeline == newest_timeline(self.server.layout.data)
        if (mark and current and mark.offset >= self._spool.end_of_done()) or time.monotonic() < self._ask_s:
            return
        self._ask_s = time.monotonic() + RETRY_S
        if found := ArchiveMark.parse(self.server.upstream.query(READ_MARK, limit_ms=5_000)):
            self._store(MARK, found)

    def _mark(self, name: str = MARK) -> ArchiveMark | None:
        return ArchiveMark.parse(self.server.layout.read(name))

    def _store(self, name: str, mark: ArchiveMark) -> None:
        if mark != self._mark(name):
            self.server.layout.write(name, str(mark), durable=name == MARK)

    def _measure(self) -> None:
        times, spooled = [], self._unsent()
        for path in (*spooled, *(self._spool.ready() if self.server.is_primary else ())):
            with contextlib.suppress(FileNotFoundError):
                times.append(path.stat().st_mtime)
        age_s = max(int(time.time() - min(times)), 0) if times else 0
        self.server.figures.update(archive_backlog=len(times), archive_backlog_age_s=age_s)
        if age_s < BACKLOG_WARNING_S:
            self.server.resource.clear_warning("archive")
            return
        remedy = f"{self._failure}. They are kept in {spooled[0].parent}" if spooled and self._failure else ""
        self.server.resource.raise_warning(
            "archive",
            f"WAL files have waited more than {BACKLOG_WARNING_S} s for the archive, and cannot be restored from it. "
            + (remedy or "Check that the archive is reachable and has space; the server log has the cause"),
        )

    # --- sending --------------------------------------------------------------------------------------------------

    def _send_spool(self, command: str, *, limit_ms: int) -> None:
        if not self._sending.acquire(timeout=SENDING_S):
            return
        try:
            deadline_s, failures = time.monotonic() + SENDING_S, 0
            for path in sorted(self._unsent(), key=lambda each: each.name in self._refused):
                if failures >= FAILURES_MAX or time.monotonic() > deadline_s:
                    break
                if self._send(command, path, limit_ms):
                    self._spool.release(path)
                    self._refused.pop(path.name, None)
                else:
                    failures, self._retry_s = failures + 1, time.monotonic() + RETRY_S
            self._failure = self._failure if self._refused else ""
        finally:
            self._sending.release()

    def _send(self, command: str, path: GuardedPath, limit_ms: int) -> bool:
        """Archive one file, and return whether the spool no longer needs it."""
        if path.suffix == ".history":
            if self._archived_size(path.name, limit_ms):
                return True
            if not parse_history(path.read_text(errors="replace")):
                # A placeholder must neither replace a real history file, nor be the newest one in the archive.
                if not self._restore_command():
                    return True
                if not self._archived_size(history_name(int(path.stem, 16) + 1), limit_ms):
                    self._refused.setdefault(path.name, 0)
                    return False
        progress = self._progress()
        done = self._run_command(command, path.name, path, limit_ms)
        if not done.status or self._archived_size(path.name, limit_ms) == path.stat().st_size:
            return True
        if progress > self._refused.setdefault(path.name, progress) and not self._restore_command():
            self.server.resource.report_event(
                f"archive_command refuses {path.name}, probably as a duplicate. If the archive has it, delete it from"
                f" {self._spool.set_aside(path)}; otherwise move it up one directory. Set restore_command to have this"
                " checked automatically"
            )
            return True
        cause = next((line for line in done.output.splitlines() if "ERROR" in line), masking.tail(done.output, 200))
        self._failure = self._failure or f"archive_command failed for {path.name} ({cause or done.status})"
        return False

    def _progress(self) -> int:
        """Return a number that grows whenever the primary has archived a segment."""
        mark = self._mark()
        return self._spool.end_of_done() if self.server.is_primary else mark.offset if mark else 0

    def _archived_size(self, name: str, limit_ms: int = COMMAND_TIMEOUT_MS) -> int:
        """Return the size of a file in the archive, or 0 if it is missing or that is unknown."""
        fetched, command = self.server.layout.directory / "fetched", self._restore_command()
        try:
            found = command and not self._run_command(command, name, fetched, limit_ms).status and fetched.exists()
            return fetched.stat().st_size if found else 0
        finally:
            fetched.unlink(missing_ok=True)

    def _run_command(self, command: str, name: str, path: GuardedPath, limit_ms: int) -> Finished:
        layout = self.server.layout
        # Commands may rely on %p being relative to the data directory, but pgBackRest refuses "..".
        relative = "pgbackrest" not in command and not layout.data.is_symlink()
        place = f"../{path.relative_to(layout.directory)}" if relative else str(path)
        line = re.sub("%([fp%])", lambda found: {"f": name, "p": place, "%": "%"}[found[1]], command)
        return self.server.resource.run(
            ["sh", "-c", line], user=layout.user, folder=str(layout.data), environment=_SYNCHRONOUS, limit_ms=limit_ms
        )

    def _settings(self) -> dict[str, str]:
        return read_settings(
            self.server.layout.directory / FILE, self.server.layout.data / AUTO_CONF, user=self.server.layout.user
        )

    def _command(self) -> str:
        """Return archive_command if only primaries archive. With archive_mode=always, replicas do it themselves."""
        settings = self._settings()
        is_on = settings.get("archive_mode", "").lower() in TRUE_WORDS
        return settings.get("archive_command", "") if is_on and not settings.get("archive_library") else ""

    def _restore_command(self) -> str:
        if pgbackrest.is_configured(self.server.values):
            return pgbackrest.restore_command(self.server.values)
        return self._settings().get("restore_command", "")

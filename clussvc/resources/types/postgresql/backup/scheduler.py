"""The worker that turns on WAL archiving on every node, and takes scheduled backups on the primary."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin import masking
from clussvc.plugin.replica_admin.backup_schedule import LastBackups, due_times, schedule_problems
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.types.base import Finished, update_warning
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.archive_command import managed_archive_command
from clussvc.resources.types.postgresql.backup.tool import TYPE_NAMES, BackupTool, has_backups
from clussvc.resources.types.postgresql.server.conf_files import read_settings
from clussvc.resources.types.postgresql.server.connection import SERVER_FULL
from clussvc.resources.types.postgresql.server.data_sets import make_directory
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker

REFRESH_S: Final = 300.0
"""How often the repository is read, to notice backups that were added or removed outside the cluster."""
RETRY_S: Final = 10.0
RETRY_MAX_S: Final = 3_600.0
OVERDUE_S: Final = 3_600
"""A backup is overdue after this time plus twice the duration of the slowest one."""
QUERY_TIMEOUT_MS: Final = 150_000
STOP_TIMEOUT_MS: Final = 5_000
LOG: Final = "backup.log"
LOG_TAIL_BYTES: Final = 16_384


def _text(name: str, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="S", doc=doc, **traits)


class BackupWorker(Worker):
    """WAL archiving and scheduled backups."""

    properties: ClassVar[tuple[PropertyInfo, ...]] = (
        _text("BackupStanza", "The pgBackRest stanza. If it is set, the primary archives WAL and takes backups."),
        PropertyInfo(
            name="BackupOptions",
            kind="M",
            doc="Each NAME=VALUE: pgBackRest options, such as repo1-path.",
            syntax="settings",
        ),
        PropertyInfo(
            name="BackupSecrets",
            kind="M",
            secret=True,
            doc="Each NAME=VALUE: secret pgBackRest options.",
            syntax="settings",
        ),
        _text("BackupFullSchedule", "When full backups are due, as in a crontab, or never. Default: Sundays at 01:00."),
        _text("BackupIncrementalSchedule", "When incremental backups are due, or never. Default: daily at 01:00."),
        _text("BackupTimeZone", "The time zone of the backup schedules. Default: UTC."),
        _text(
            "BackupCommand", "A shell command that takes a backup with another tool than pgBackRest.", syntax="command"
        ),
        _text("BackupArchiveCommand", "The archive_command of that tool.", syntax="command"),
    )

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._settings: dict[str, str] = {}
        self._values: dict[str, PropertyValue] = {}
        self._archived = False
        """Whether the running server may have archive_mode on because of this worker."""
        self._seen: object = None
        self._last = LastBackups()
        self._due: dict[str, float] = {}
        self._refresh_s = self._retry_s = self._primary_since_s = 0.0
        self._pause_s = RETRY_S

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterable[str]:
        """Check the options and the schedules."""
        yield from pgbackrest.problems(values)
        if has_backups(values):
            yield from schedule_problems(values)
        if pgbackrest.is_configured(values) and (values.get("BackupCommand") or values.get("BackupArchiveCommand")):
            yield "BackupStanza cannot be combined with BackupCommand or BackupArchiveCommand; use one tool"
        if not str(values.get("BackupArchiveCommand") or "").isprintable():
            yield "BackupArchiveCommand has a control character; write it on one line"

    def prepare(self) -> None:
        """Write the configuration of pgBackRest, and derive the archive settings."""
        layout, values = self.server.layout, self.server.values
        make_directory(layout, layout.directory / pgbackrest.STATE)
        if pgbackrest.is_configured(values):
            layout.write(pgbackrest.CONFIG, pgbackrest.config_text(values))
        elif pgbackrest.is_configured(self._values):
            (layout.directory / pgbackrest.CONFIG).unlink(missing_ok=True)
        self._values = values
        self._derive_settings()

    def before_start(self) -> None:
        """Drop the archive_command that only served the previous server."""
        self._archived = False
        self._derive_settings()

    def settings(self) -> Mapping[str, str]:
        """Return the archive settings. There is no restore_command, because each promotion would wait for it."""
        return self._settings

    def _derive_settings(self) -> None:
        values = self._values
        command = managed_archive_command(values)
        self._archived |= bool(command)
        own = (
            read_settings(self.server.layout.data / "postgresql.conf", user=self.server.layout.user)
            if self._archived
            else {}
        )
        own |= {name.lower(): value for name, value in pgbackrest.pairs(values, "Settings").items()}
        if command:
            # A standby cluster has archive_mode on, so that its promotion needs no restart.
            settings = {"archive_mode": "on", "archive_command": "" if values.get("Standby") else command}
            self._settings = settings | ({} if "archive_timeout" in own else {"archive_timeout": "60s"})
        elif self._archived and not own.get("archive_command") and not own.get("archive_library"):
            # archive_mode stays on until a restart, and without a command the server would keep all WAL.
            self._settings = {"archive_command": "true"}
        else:
            self._settings = {}

    def poll(self) -> None:
        """Take the backup that is due, and report failed and overdue ones."""
        if not self._is_responsible():
            self._resign()
            return
        self._primary_since_s = self._primary_since_s or time.time()
        tool = BackupTool(self._values, self._query)
        if self._seen != (seen := (self._values, tool.stamp)):
            self._seen, self._refresh_s, self._retry_s = seen, 0.0, 0.0
        self._warn_if_overdue()
        if time.monotonic() < self._retry_s:
            return
        try:
            self._back_up_if_due(tool)
        except BlockingIOError:
            return  # A manual backup is running.
        except (ClusterError, OSError) as error:
            if getattr(error, "code", "") in ("no-answer", "not-permitted", SERVER_FULL):
                raise
            self._failed(error_text(error))
            return
        self._pause_s, self.server.figures["backup_failed"] = RETRY_S, 0
        self.server.resource.clear_warning("backup")

    def _is_responsible(self) -> bool:
        active = self.server.is_primary and not self.server.stopping.is_set()
        return active and has_backups(self._values) and not self._values.get("Standby")

    def _resign(self) -> None:
        if self._primary_since_s:
            self._seen, self._due, self._primary_since_s, self._pause_s = None, {}, 0.0, RETRY_S
            for name in ("last_backup_s", "last_full_backup_s", "backup_failed"):
                self.server.figures.pop(name, None)
            for key in ("backup", "backup-overdue", "backup-pages"):
                self.server.resource.clear_warning(key)

    def _back_up_if_due(self, tool: BackupTool) -> None:
        if time.monotonic() >= self._refresh_s:
            self._refresh(tool)
        if not self._due_type(tool) or self._awaits_restart():
            return
        with tool.locked(wait=False):
            self._refresh(tool)
            if kind := self._due_type(tool):
                self.server.resource.log_information(f"the scheduled {TYPE_NAMES[kind]} backup has started")
                tool.take(kind, self._run_while_primary)
                self.server.resource.log_information(f"the scheduled {TYPE_NAMES[kind]} backup has finished")
                self._refresh(tool)

    def _due_type(self, tool: BackupTool) -> str:
        # A recovery beside the running database cannot replay CREATE TABLESPACE, so a backup follows it at once.
        unscheduled = "incr" if self._due and set(tool.tablespaces) - set(self._last.tablespaces) else ""
        return next((kind for kind, due_s in self._due.items() if due_s <= time.time()), unscheduled)

    def _awaits_restart(self) -> bool:
        with self.server.layout.connect() as session:
            names = self._settings.keys() & {"archive_mode", "archive_command"}
            return any(session.query(f"show {name}") != [(self._settings[name],)] for name in names)

    def _refresh(self, tool: BackupTool) -> None:
        self._last = last = tool.last()
        self._due, self._refresh_s = due_times(self._values, last), time.monotonic() + REFRESH_S
        for name, value in (("last_backup_s", last.any_s), ("last_full_backup_s", last.full_s)):
            if value:
                self.server.figures[name] = value
            else:
                self.server.figures.pop(name, None)
        text = "the last backup found pages with invalid checksums. Check this node's disk, and switch over"
        update_warning(self.server.resource, "backup-pages", text if last.page_errors else "")

    def _failed(self, problem: str) -> None:
        self._refresh_s, self._retry_s = 0.0, time.monotonic() + self._pause_s
        self._pause_s = min(2 * self._pause_s, RETRY_MAX_S)
        if self._is_responsible():
            self.server.figures["backup_failed"] = 1
            update_warning(self.server.resource, "backup", f"backups fail and will be retried: {problem}")

    def _warn_if_overdue(self) -> None:
        limit_s = time.time() - OVERDUE_S - 2 * self._last.longest_s
        late = next(
            (TYPE_NAMES[kind] for kind, at_s in self._due.items() if (at_s or self._primary_since_s) < limit_s), ""
        )
        remedy = f"Check {self.server.layout.directory / LOG}, and whether a restart is pending"
        update_warning(self.server.resource, "backup-overdue", late and f"the {late} backup is overdue. {remedy}")

    def _query(self, argv: Sequence[str]) -> Finished:
        return self.server.resource.run(argv, user=self.server.layout.user, limit_ms=QUERY_TIMEOUT_MS)

    def _run_while_primary(self, argv: Sequence[str]) -> Finished:
        log = self.server.layout.directory / LOG
        process = self.server.resource.start_process(
            ["sh", "-c", 'exec "$@" >"$0" 2>&1', str(log), *argv], user=self.server.layout.user, essential=False
        )
        while (status := process.wait(200)) is None:
            if not self._is_responsible():
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGTERM)
                    if process.wait(STOP_TIMEOUT_MS) is None:
                        os.killpg(process.pid, signal.SIGKILL)
                raise ClusterError("not-permitted", "this node no longer takes backups")
            self._warn_if_overdue()
        with log.open("rb") as file:
            return FinishedCommand(status=status, output=masking.read_tail(file, LOG_TAIL_BYTES))

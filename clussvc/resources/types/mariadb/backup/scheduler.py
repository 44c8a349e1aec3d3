"""Purges binary logs. While the local server is the primary, also archives them and takes scheduled backups."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.resources.data.restore_tests import RECORD, Record
from clussvc.plugin.metrics import publish
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.replica_admin.backup_schedule import LastBackups, due_times, schedule_problems
from clussvc.plugin.types import PropertyInfo, Resource
from clussvc.plugin.types.base import update_warning
from clussvc.resources.types.mariadb.backup import options
from clussvc.resources.types.mariadb.backup.client import BackupTool
from clussvc.resources.types.mariadb.backup.log_retention import LogRetention
from clussvc.resources.types.mariadb.backup.task import RETRY_S, Task
from clussvc.resources.types.mariadb.replication.local_replica import LocalReplica
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.system.syscalls import boottime_s

POLL_INTERVAL_S: Final = 1.0
RETRY_MAX_S: Final = 3_600.0
ARCHIVE_STALL_S: Final = 300
OVERDUE_S: Final = 3_600
"""A backup is overdue after this time plus twice the duration of the slowest one."""


def _property(name: str, kind: Any, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind=kind, doc=doc, reloadable=True, level=4, **traits)


PROPERTIES: Final = (
    _property("BackupStanza", "S", "The database's name in the repository. If set, the primary archives and backs up."),
    _property("BackupOptions", "M", "Each NAME=VALUE: repository options, such as repo1-path.", syntax="settings"),
    _property("BackupSecrets", "M", "repo1-cipher-pass=PASSPHRASE encrypts backups.", syntax="settings", secret=True),
    _property(
        "BackupFullSchedule", "S", "When full backups are due, as in a crontab, or never. Default: Sundays at 01:00."
    ),
    _property("BackupIncrementalSchedule", "S", "When incremental backups are due, or never. Default: daily at 01:00."),
    _property("BackupTimeZone", "S", "The time zone of the backup schedules. Default: UTC."),
)


def problems(values: Mapping[str, Any]) -> list[str]:
    """Check the options and the schedules."""
    return [*options.problems(values), *(schedule_problems(values) if options.is_configured(values) else ())]


def due_backups(values: Mapping[str, Any], summary: Mapping[str, Any]) -> dict[str, float]:
    """Return when each type of backup is due, given the tool's summary of the repository."""
    return due_times(values, LastBackups(any_s=summary["last_backup_s"], full_s=summary["counted_full_s"]))


def stamp_file(layout: Layout) -> GuardedPath:
    """Return the file that a manual backup touches, so that the scheduler reads the repository again."""
    return layout.folder / "backup-taken"


class _Duty:
    """The work of one term as the primary, with one set of properties."""

    def __init__(self, resource: Resource, values: Mapping[str, Any]) -> None:
        self._resource = resource
        self._values = values
        self._tool = BackupTool.for_resource(resource, values)
        self._interval_s = options.Options.of(values).archive_interval_s
        self._archiving = Task(RETRY_S)
        self._backing_up = Task(RETRY_MAX_S)
        self._summary: Mapping[str, Any] = {}
        self._due: dict[str, float] = {}
        self._since_s = time.time()
        self._archived_s = time.monotonic()
        self._occasion: object = None

    def poll(self, occasion: object) -> None:
        """Start what is due. A new ``occasion`` has the log archived at once."""
        is_due = time.monotonic() >= self._archived_s + self._interval_s
        if self._archiving.is_ready and (is_due or self._archiving.error or occasion != self._occasion):
            self._occasion = occasion
            self._archiving.start(self._archive)
        due = [(kind, at_s) for kind, at_s in self._due.items() if at_s <= time.time()]
        if not due:
            self._backing_up.error = ""  # A manual backup has made up for the failed one.
        elif self._backing_up.is_ready:
            self._backing_up.start(lambda: self._back_up(*due[0]))

    def _archive(self) -> None:
        summary = self._tool.call("archive")
        if summary["has_gap"] and not self._summary.get("has_gap"):
            self._resource.report_event(
                "the archive has a gap, so later commits cannot be restored without a new backup"
            )
        self._summary = summary
        self._due = due_backups(self._values, summary)
        self._archived_s = time.monotonic()

    def _back_up(self, kind: str, due_s: float) -> None:
        self._resource.log_information("a scheduled backup has started")
        tests = Record.of({RECORD: self._resource.properties.latest(RECORD)})
        taken = self._tool.call("backup", kind=kind, unless_since_s=due_s, verify=tests.failed is not None)
        self._resource.log_information(f"the scheduled backup {taken['label']} has finished")
        self._archive()

    def figures(self) -> dict[str, int]:
        """Return the figures for status and metrics."""
        figures = {name: self._summary[name] for name in _TIMES if self._summary.get(name)}
        figures["archive_backlog_age_s"] = self._late_s()
        if self._summary or self._archiving.error:
            figures["backup_failed"] = int(bool(self._backing_up.error or self._archiving.error))
        return figures

    def _late_s(self) -> int:
        return max(0, int(time.monotonic() - self._archived_s) - self._interval_s)

    def warnings(self) -> dict[str, str]:
        """Return the texts by key."""
        warnings = {}
        if self._archiving.error:
            warnings["archive"] = f"archiving fails and will be retried: {self._archiving.error}"
        elif self._late_s() > ARCHIVE_STALL_S:
            warnings["archive"] = "archiving is several minutes late. Check that the repository responds"
        if self._backing_up.error:
            warnings["backup"] = f"backups fail and will be retried: {self._backing_up.error}"
        elif self._summary.get("has_gap"):
            warnings["backup"] = "the archive has a gap after the last backup. Run 'cluster mariadb backup'"
        limit_s = time.time() - OVERDUE_S - 2 * self._summary.get("longest_s", 0)
        if any((at_s or self._since_s) < limit_s for at_s in self._due.values()):
            warnings["backup-overdue"] = "a backup is overdue. Check that the repository responds"
        return warnings


_TIMES: Final = ("last_backup_s", "last_full_backup_s", "archived_s")
_WARNINGS: Final = ("archive", "backup", "backup-overdue")


class Scheduler:
    """The thread that supervises all that for one run of the resource. It never touches the repository itself."""

    def __init__(self, resource: Resource, local: LocalReplica) -> None:
        self._resource = resource
        self._local = local
        self._duty: _Duty | None = None
        self._term: object = None
        self._retention = LogRetention(resource)
        self.reload()
        threading.Thread(target=self._run, name="mariadb backups", daemon=True).start()

    def reload(self) -> None:
        """Take the present properties."""
        properties = self._resource.properties
        self._values = {name: properties[name] for name in properties}

    def _run(self) -> None:
        while not self._local.wait_stopping(POLL_INTERVAL_S):
            if self._resource.may_serve and not self._resource.suspended:
                with contextlib.suppress(OSError):  # Such as a full /run.
                    self._poll()

    def _poll(self) -> None:
        source = self._local.source
        values = self._values
        if not self._local.is_restarting:
            self._retention.poll(self._local.server, values)
        if source is None or not options.is_configured(values):
            if self._duty is not None:
                self._duty = None
                self._report({}, {})
            return
        if self._duty is None or self._term != (source, values):
            self._term = (source, values)
            self._duty = _Duty(self._resource, values)
        stamp = stamp_file(self._local.layout)
        # A replica that gets in sync may be a fresh clone, which could not archive the logs from before it.
        self._duty.poll((source.rule.replicas, stamp.exists(follow_symlinks=False) and stamp.lstat().st_mtime_ns))
        self._report(self._duty.warnings(), self._duty.figures())

    def _report(self, warnings: Mapping[str, str], figures: Mapping[str, int]) -> None:
        resource = self._resource
        for key in _WARNINGS:
            update_warning(resource, key, warnings.get(key, ""))
        publish(resource.run_folder.parent / f"{resource.id}-backups.figures", resource.id, figures, boottime_s())

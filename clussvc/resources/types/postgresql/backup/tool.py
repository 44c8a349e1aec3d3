"""Takes backups of the local primary with pgBackRest or with the property BackupCommand."""

from __future__ import annotations

import contextlib
import fcntl
import json
import time
from collections.abc import Iterator, Mapping
from dataclasses import asdict
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.replica_admin.backup_schedule import LastBackups
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.repository import Repository, Run
from clussvc.resources.types.postgresql.config.sessions import as_options, no_timeouts
from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import ROLE, ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import newest_timeline, parse_history, read_history
from clussvc.system.guarded import GuardedPath

LOCK: Final = "backup.lock"
RECORD: Final = "clussvc.backups"
"""A setting of the replication role that holds the last runs of BackupCommand. It is replicated with the data."""
SYSTEM: Final = "select system_identifier from pg_control_system()"
TYPE_NAMES: Final = {"full": "full", "diff": "differential", "incr": "incremental"}


def has_backups(values: Mapping[str, PropertyValue]) -> bool:
    """Return whether any backup tool is configured."""
    return pgbackrest.is_configured(values) or bool(values.get("BackupCommand"))


class BackupTool:
    """The configured tool. Scheduled and manual backups both use it. Raises ClusterError."""

    def __init__(self, values: Mapping[str, PropertyValue], run: Run) -> None:
        self._values, self._layout = values, ReplicaLayout.of(values)
        self._repository = Repository(values, run) if pgbackrest.is_configured(values) else None

    @property
    def stamp(self) -> int:
        """A number that changes whenever a backup has finished on this node."""
        return self._lock.stat().st_mtime_ns if self._lock.exists() else 0

    @property
    def tablespaces(self) -> tuple[str, ...]:
        """The OIDs of the present tablespaces."""
        return tuple(each.name for each in self._layout.data.glob("pg_tblspc/*") if each.is_symlink())

    @contextlib.contextmanager
    def locked(self, *, wait: bool) -> Iterator[None]:
        """Exclude other backups on this node. Without ``wait``, raises BlockingIOError if one is running."""
        with self._lock.open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
            yield

    def last(self) -> LastBackups:
        """Return the last backups from which the present data can be recovered."""
        with self._layout.connect() as session:
            ((system,),) = session.query(SYSTEM)
            rows = session.query(f"select unnest(rolconfig) from pg_roles where rolname = {literal(ROLE)}")  # noqa: S608
        if self._repository is None:
            record = json.loads(dict(each.split("=", 1) for (each,) in rows).get(RECORD, "{}"))
            return LastBackups(**record.get(system, {}))
        timeline = newest_timeline(self._layout.data)
        ancestors = parse_history(read_history(self._layout.data, timeline))
        backups = self._repository.catalog(system=system).leading_to(timeline, ancestors)
        if not backups:
            return LastBackups()
        return LastBackups(
            any_s=backups[-1].stop_s,
            full_s=max((each.stop_s for each in backups if each.type == "full"), default=0),
            longest_s=max(each.stop_s - each.start_s for each in backups),
            tablespaces=tuple(self._repository.tablespaces(backups[-1].label)),
            page_errors=backups[-1].page_errors,
        )

    def take(self, kind: str, run: Run, *options: str) -> None:
        """Take a backup with a runner that has no timeout. ``options`` are for pgBackRest."""
        layout, started_s, tablespaces = self._layout, time.monotonic(), self.tablespaces
        with layout.connect() as session:
            user = session.user
        if self._repository is None:
            variables = {"PGDATA": layout.data, "PGHOST": layout.directory, "PGPORT": layout.port}
            variables |= {"PGUSER": user, "CLUSSVC_BACKUP_TYPE": kind}
            variables["PGOPTIONS"] = as_options(no_timeouts(version_of(layout.data)))
            assignments = (f"{name}={value}" for name, value in variables.items())
            done = run(["env", *assignments, "sh", "-c", str(self._values["BackupCommand"])])
        else:
            done = run(
                pgbackrest.session_command(self._values, "backup", f"--type={kind}", f"--pg1-user={user}", *options)
            )
        if done.status:
            reason = pgbackrest.failure_reason(done.output) or f"exit status {done.status}"
            raise ClusterError("backup-failed", f"the {TYPE_NAMES[kind]} backup failed: {reason}")
        if self._repository is None:
            self._record(kind, int(time.monotonic() - started_s), tablespaces)
        self._lock.touch()

    def _record(self, kind: str, duration_s: int, tablespaces: tuple[str, ...]) -> None:
        before, now_s = self.last(), int(time.time())
        full_s, longest_s = (now_s, 0) if kind == "full" else (before.full_s, before.longest_s)
        last = LastBackups(any_s=now_s, full_s=full_s, longest_s=max(longest_s, duration_s), tablespaces=tablespaces)
        with self._layout.connect() as session:
            record = json.dumps({session.query(SYSTEM)[0][0]: asdict(last)})
            session.query(f"set synchronous_commit = local; alter role {ROLE} set {RECORD} = {literal(record)}")

    @property
    def _lock(self) -> GuardedPath:
        return self._layout.directory / LOCK

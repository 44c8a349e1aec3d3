"""The program that works on the repository: ``python -m ... ACTION [--progress]``, started by ``client``.

It is a process of its own, so that a hanging mount cannot hold up the monitor. It becomes the server's user, which
also suits an NFS export that squashes root. That user may be unable to read Python's files, so all imports come first.
"""

from __future__ import annotations

import contextlib
import encodings.ascii
import encodings.cp1252
import encodings.latin_1  # noqa: F401
import json
import os
import pwd
import resource
import sys
import time
from collections.abc import Mapping
from dataclasses import asdict
from functools import cached_property
from typing import Any, Final

import pymysql.cursors  # noqa: F401

from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError, error_text
from clussvc.resources.types.mariadb.backup import examination, scratch_server
from clussvc.resources.types.mariadb.backup.archive import (
    Archiver,
    archived_part,
    locked,
    logged_history,
    unarchived_logs,
)
from clussvc.resources.types.mariadb.backup.base_backup import BaseBackup
from clussvc.resources.types.mariadb.backup.client import ANSWER, PROGRESS, REQUEST_VARIABLE
from clussvc.resources.types.mariadb.backup.options import Options
from clussvc.resources.types.mariadb.backup.records import Backup, Timeline
from clussvc.resources.types.mariadb.backup.recovery import Recovery
from clussvc.resources.types.mariadb.backup.recovery_plan import (
    Target,
    plan_recovery,
    require_archived,
    suggesting_older_backup,
)
from clussvc.resources.types.mariadb.backup.repository import Repository, create_stanza, stanza_exists
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.server import programs
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import ADMIN, Session

PROGRESS_INTERVAL_S: Final = 1.0


class Actions:
    """What the tool can do. Arguments and results are JSON values."""

    def __init__(self, values: Mapping[str, Any], *, shows_progress: bool) -> None:
        self._options = Options.of(values)
        self._layout = layout = Layout.of(values)
        self._session = Session(layout.socket, lambda: layout.password(ADMIN), owner=layout.user)
        self._shows_progress = shows_progress
        self._shown_s = 0.0

    @cached_property
    def _repository(self) -> Repository:
        return Repository(self._options)

    def _progress(self, text: str) -> None:
        if self._shows_progress and time.monotonic() > self._shown_s + PROGRESS_INTERVAL_S:
            self._shown_s = time.monotonic()
            _print(PROGRESS + text)

    def close(self) -> None:
        """Log out, or the server would log an aborted connection."""
        self._session.close()

    def is_used(self) -> bool:
        """Return whether the stanza has an archive. Fails if that is from another database."""
        return stanza_exists(self._options) and bool(archived_part(self._repository, logged_history(self._session)))

    def create(self) -> None:
        """Create the stanza, or take it over with data that were restored from it."""
        create_stanza(self._options)
        for newest in self._repository.timelines()[-1:]:
            if not logged_history(self._session).contains(History.parse(newest.history).position):
                self.abandon()

    def check_access(self, label: str) -> None:
        """Check that this node can write to the stanza, and sees a backup that another node has written."""
        directory = self._repository.directory
        if label and not self._repository.backup_directory(label).exists():
            problem = f"this node cannot see the backup that the primary has written to {directory}"
            raise ClusterError("no-repository", f"{problem}. Mount the same storage there on every node")
        probe = directory / "write-test"
        probe.touch()
        probe.unlink()

    def abandon(self) -> None:
        """Record that the data were replaced."""
        self._repository.abandon_timeline(int(time.time()))

    def archive(self, *, demoted: bool = False) -> dict[str, Any]:
        """Archive the new transactions, and return the times of the last backups."""
        if not demoted:
            self._require_primary()
        timeline = Archiver(self._repository, self._layout, self._session).run()
        return _summary(self._own_backups(), timeline)

    def archived_logs(self) -> list[str]:
        """Return the binary logs of the local server, primary or replica, whose transactions are all archived."""
        archived = archived_part(self._repository, logged_history(self._session))
        names = [row["Log_name"] for row in self._session.query("SHOW BINARY LOGS")]
        return names[: -len(unarchived_logs(archived, self._session, names))]

    def _own_backups(self) -> list[Backup]:
        """Leave out the backups from before a crash that left the data in doubt, so that a new one is due."""
        own = lineage.read(self._layout.data)
        return [backup for backup in self._repository.backups() if backup.lineage == own]

    def _require_primary(self) -> None:
        if not self._layout.primary_mark.exists():
            raise ClusterError("no-primary", "this node is no longer the primary. Repeat the command")

    def backup(self, kind: str, unless_since_s: float | None = None, *, verify: bool = False) -> dict[str, Any]:
        """Take a backup, unless a sufficient one has ended since that time, and apply the retention.

        ``verify`` is for the time after a failed restore test, which cannot mark the damage because it only reads.
        """
        self._progress("waiting for the backup to start")
        with locked(self._layout, "backup"):
            self._require_primary()
            if verify:
                self._repository.verify_newest()
            backup = None if unless_since_s is None else self._recent(kind, unless_since_s)
            backup = backup or BaseBackup(self._repository, self._layout, self._session, self._progress).take(kind)
            self._repository.expire(self._options.keep)
        return _row(backup)

    def _recent(self, kind: str, since_s: float) -> Backup | None:
        timeline = Archiver(self._repository, self._layout, self._session).run()
        for backup in reversed(self._own_backups()):
            suffices = kind != "full" or backup.is_counted
            if backup.stop_s >= since_s and backup.is_current(timeline) and suffices:
                return backup
        return None

    def inspect(self) -> dict[str, Any]:
        """Return the backups and the recovery window, and what keeps a restore from reaching its end."""
        repository = self._repository
        timelines = repository.timelines()
        timeline = timelines[-1] if timelines else Timeline(number=0, server=0, history="", floor="")
        backups = repository.backups()
        intact = {backup.label for backup in backups}
        problems = [
            f"the backup {label} is {'damaged' if repository.is_marked_damaged(label) else 'incomplete'}"
            for label in repository.labels()
            if label not in intact
        ]
        window = None
        for backup in backups:
            if window is None and backup.is_current(timeline):
                try:
                    plan_recovery(repository, Target(backup=backup.label))
                    window = {"from_s": backup.stop_s, "to_s": max(timeline.archived_s, backup.stop_s)}
                except ClusterError as error:
                    problems.append(error.message)
        return {
            **_summary(backups, timeline),
            "backups": [{**_row(backup), "current": backup.is_current(timeline)} for backup in backups],
            "restores": [asdict(restore) for restore in repository.restores()],
            "window": window,
            "problems": list(dict.fromkeys(problems)),
        }

    def plan(self, target: Mapping[str, Any], *, is_growing: bool = False) -> dict[str, Any]:
        """Check a target. ``is_growing`` means that a primary will archive before the restore."""
        with suggesting_older_backup(self._repository, Target(**target)):
            plan = plan_recovery(self._repository, Target(**target))
        if (plan.target.time_s or 0) > time.time():
            raise ClusterError("bad-target", "the target is in the future. Check its time zone, or use --latest")
        if not is_growing:
            require_archived(self._repository, plan)
        backup = plan.chain[-1]
        return {
            "backup": backup.label,
            "timeline": plan.timeline.number,
            "needed_bytes": plan.needed_bytes,
            "settings": backup.settings,
            "lacks_gtid": bool(plan.target.gtid) and not plan.target.is_in(History.parse(plan.timeline.history)),
        }

    def check_logged(self, gtid: str) -> None:
        """Check that the local primary has a transaction that is not archived yet."""
        if not logged_history(self._session).contains(History.parse(gtid)):
            raise ClusterError("bad-target", f"neither the archive nor the primary has {gtid}. Check the GTID")

    def restore(self, target: Mapping[str, Any], scratch: str, *, resume: bool = False) -> dict[str, Any]:
        """Recover to a target in a scratch directory."""
        programs.require(self._layout, programs.BACKUPS)
        plan = plan_recovery(self._repository, Target(**target))
        require_archived(self._repository, plan)
        recovery = Recovery(self._repository, plan, self._layout, GuardedPath(scratch), self._progress)
        with suggesting_older_backup(self._repository, plan.target):
            return asdict(recovery.run(resume=resume))

    def examine(self, scratch: str, query: str, database: str) -> list[list[object]]:
        """Check the tables of a finished restore, and return the first value of the query."""
        directory = GuardedPath(scratch)
        session = scratch_server.connect(self._layout, directory)
        session.read_timeout_s = examination.TABLE_TIMEOUT_S
        with scratch_server.running(self._layout, directory), contextlib.closing(session):
            examination.check_tables(session, self._progress)
            if not query:
                return []
            with contextlib.closing(scratch_server.connect_reader(self._layout, directory, session)) as reader:
                return examination.run_query(reader, query, database)


def _row(backup: Backup) -> dict[str, Any]:
    names = ("label", "type", "start_s", "stop_s", "timeline", "size_bytes", "version")
    row = {name: getattr(backup, name) for name in names}
    return row | {"stored_bytes": backup.stream.stored_bytes, "gtid": str(History.parse(backup.history).position)}


def _summary(backups: list[Backup], timeline: Timeline) -> dict[str, Any]:
    current = [backup for backup in backups if backup.is_current(timeline)]
    oldest_s = current[0].stop_s if current else 0
    return {
        "timeline": timeline.number,
        "archived_s": timeline.archived_s,
        "has_gap": bool(backups) and not current,
        "last_backup_s": max((backup.stop_s for backup in current), default=0),
        "last_full_backup_s": max((backup.stop_s for backup in current if backup.type == "full"), default=0),
        "counted_full_s": max((backup.stop_s for backup in current if backup.is_counted), default=oldest_s),
        "longest_s": max((backup.stop_s - backup.start_s for backup in current), default=0),
    }


def _become(user: str) -> None:
    account = pwd.getpwnam(user)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))  # mariadb-backup opens all tables at once.
    os.umask(0o077)
    if os.geteuid() == 0:
        os.initgroups(user, account.pw_gid)
        os.setgid(account.pw_gid)
        os.setuid(account.pw_uid)


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def main() -> None:
    """Run one action, and print its result or its error."""
    request = json.loads(os.environ.pop(REQUEST_VARIABLE))
    user = Layout.of(request["values"]).user
    _become(user)
    actions = Actions(request["values"], shows_progress="--progress" in sys.argv)
    try:
        answer = {"result": getattr(actions, sys.argv[1])(**request["arguments"])}
    except ClusterError as error:
        answer = {"code": error.code, "error": error.message}
    except OSError as error:
        remedy = f"Check the mount and the free space, and that {user} has access and the same user id on all nodes"
        answer = {"code": "backup-failed", "error": f"{error_text(error)}. {remedy}"}
    actions.close()
    _print(ANSWER + json.dumps(answer))


if __name__ == "__main__":
    main()

"""Jobs that set up, take and list backups. ``changes`` are properties that are not stored yet; None removes one."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.replica_admin.backup_schedule import LastBackups, due_times
from clussvc.plugin.types.base import Finished
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.archive_command import managed_archive_command
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveSpool
from clussvc.resources.types.postgresql.backup.catalog import History
from clussvc.resources.types.postgresql.backup.repository import FAILED, Run, opened
from clussvc.resources.types.postgresql.backup.scheduler import BackupWorker
from clussvc.resources.types.postgresql.backup.tool import SYSTEM, TYPE_NAMES, BackupTool
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.server.timelines import newest_timeline
from clussvc.system.guarded import GuardedPath

SETTINGS_TIMEOUT_S: Final = 300.0
ARCHIVE_STALL_S: Final = 90.0
POLL_INTERVAL_S: Final = 0.1
ARCHIVE_SETTINGS: Final = "select name, reset_val from pg_settings where name like 'archive%'"


def changed(values: Mapping[str, PropertyValue], changes: Mapping[str, Any]) -> dict[str, PropertyValue]:
    """Return the properties as they would be after the changes."""
    return {name: value for name, value in {**values, **changes}.items() if value is not None}


def with_progress(context: Job, activity: str) -> Run:
    """Return a runner that shows the percentage from the detailed output of pgBackRest."""
    shown = 0

    def on_line(line: str) -> None:
        nonlocal shown
        if (percent := pgbackrest.percent_in(line) or 0) > shown:
            shown = percent
            context.progress(f"{activity}, {percent}%")

    def run(argv: Sequence[str]) -> Finished:
        context.progress(activity)
        return context.run(argv, on_line=on_line)

    return run


@job(exclusive=False)
def check_setup(context: Job, changes: dict[str, Any]) -> dict[str, Any]:
    """Check new properties on the primary. Return its archive settings, and whether the stanza has WAL already."""
    values = changed(context.values, changes)
    too_old = pgbackrest.version_problems() if pgbackrest.is_configured(values) else []
    if problems := [*BackupWorker.check(values), *too_old]:
        raise ClusterError("bad-property", "; ".join(problems))
    with context.layout.connect() as session:
        ((system,),) = session.query(SYSTEM)
        settings = {name: value for name, value in session.query(ARCHIVE_SETTINGS)}  # noqa: C416
    if settings.get("archive_library") and managed_archive_command(values):
        raise ClusterError("bad-property", "the server archives with archive_library. Remove that setting first")
    last = ""
    if pgbackrest.is_configured(values):
        with opened(values, context.run) as repository:
            archives = repository.catalog(system=system, missing_ok=True).archives
            last = archives[-1].last_segment if archives else ""
        if last and int(last[:8], 16) > newest_timeline(context.layout.data):
            problem = "has WAL of a later timeline, from another copy of this database"
            raise ClusterError("other-database", f"{repository.name} {problem}. Use another stanza")
    return {**settings, "system": system, "has_wal": bool(last), "now_s": time.time()}


@job(exclusive=False)
def create_stanza(context: Job, changes: dict[str, Any]) -> None:
    """Create the stanza on the primary, unless it exists."""
    with opened(changed(context.values, changes), context.run) as repository:
        if directory := _directory(repository.options):
            with contextlib.suppress(OSError):  # pgBackRest reports it if the directory is unusable.
                directory.mkdir(mode=0o750)
                directory.give_to(context.layout.user)
        if not repository.catalog(missing_ok=True).archives:
            repository.call("stanza-create")


@job(exclusive=False)
def upgrade_stanza(context: Job, *, online: bool = True) -> None:
    """Make the stanza accept the present data, after a major upgrade or its rollback. Earlier backups are kept."""
    if pgbackrest.is_configured(context.values):
        with opened(context.values, context.run) as repository:
            repository.call("stanza-upgrade", *([] if online else ["--no-online"]))


@job(exclusive=False)
def check_repository(context: Job, changes: dict[str, Any], system: str, backup: str = "") -> None:
    """Check that this node sees the stanza, and a backup that another node has just written."""
    if too_old := pgbackrest.version_problems():
        raise ClusterError(FAILED, too_old[0])
    with opened(changed(context.values, changes), context.run) as repository:
        catalog = repository.catalog(system=system, missing_ok=True)
    if not catalog.archives or backup not in ("", *(each.label for each in catalog.backups)):
        problem = f"this node cannot see the files that the primary has written to {repository.name}"
        raise ClusterError(FAILED, f"{problem}. Mount the same storage there on every node")
    directory, user = _directory(repository.options), context.layout.user
    if directory and context.run(["test", "-w", directory / "archive" / str(repository.values["BackupStanza"])]).status:
        remedy = f"Mount it read-write, and give {user} the same user id on all nodes"
        raise ClusterError(FAILED, f"{repository.name} is not writable. {remedy}")


@job(exclusive=False)
def check_archiving(context: Job) -> None:
    """Wait until the local server runs with the archive settings, and streams if it is a standby."""
    values, layout = context.values, context.layout

    def applied() -> bool:
        with layout.connect() as session:
            serves = "not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming')"
            if session.query(f"select {serves}; show archive_command") != [("t",), (managed_archive_command(values),)]:
                return False
        config = layout.directory / pgbackrest.CONFIG
        return not pgbackrest.is_configured(values) or config.read_text() == pgbackrest.config_text(values)

    context.progress("waiting for the archive settings to take effect")
    _wait(applied, "the archive settings did not take effect. Check 'cluster status', and repeat the command")


@job(exclusive=False)
def archive_now(context: Job) -> None:
    """Archive all WAL that the primary has written. It ends with a commit, at which a recovery to a time can stop."""
    context.progress("archiving the current WAL segment")
    with context.layout.connect(ARCHIVE_STALL_S) as session:
        counters = "select archived_count, failed_count from pg_stat_archiver"
        ((archived, failed),), since_s = session.query(counters), time.monotonic()
        session.query("set synchronous_commit = local; select txid_current()")
        ((segment,),) = session.query("select pg_walfile_name(pg_switch_wal() - 1)")
        wal = context.layout.data / "pg_wal"
        while (wal / segment).exists() and not (wal / "archive_status" / f"{segment}.done").exists():
            (now,) = session.query(counters)
            if now[0] != archived:
                (archived, failed), since_s = now, time.monotonic()
            if int(now[1]) > int(failed) + 1 or time.monotonic() - since_s > ARCHIVE_STALL_S:
                remedy = "Check that the archive is reachable and has free space; the server log has the cause"
                raise ClusterError("archive-failed", f"the WAL segment {segment} was not archived. {remedy}")
            time.sleep(POLL_INTERVAL_S)
    spool = ArchiveSpool(context.layout)
    _wait(
        lambda: not spool.files(), f"the WAL in {spool.directory} was not archived. Check the archive", ARCHIVE_STALL_S
    )


@job(exclusive=False)
def take(context: Job, kind: str, unless_since_s: float | None = None) -> dict[str, Any]:
    """Take a backup on the primary, unless one has ended since that time. The first one is always full."""
    tool = BackupTool(context.values, context.run)
    context.progress("waiting for the running backup")
    with tool.locked(wait=True):
        last = tool.last()
        kind = kind if last.full_s else "full"
        if unless_since_s is None or last.any_s < unless_since_s:
            run = with_progress(context, f"taking the {TYPE_NAMES[kind]} backup")
            tool.take(kind, run, "--log-level-console=detail")
        if not pgbackrest.is_configured(context.values):
            last = tool.last()
            return {"label": "", "type": "full" if last.full_s == last.any_s else kind, "stop_s": last.any_s}
        with opened(context.values, context.run) as repository:
            return asdict(repository.catalog().backups[-1])


@job(exclusive=False)
def inspect(context: Job, changes: dict[str, Any]) -> dict[str, Any]:
    """Return the backups, the timelines, the recovery window and the times of the next backups."""
    values = changed(context.values, changes)
    result: dict[str, Any] = {"backups": [], "restores": [], "window": None, "timeline": None}
    if pgbackrest.is_configured(values):
        with opened(values, context.run) as repository:
            catalog = repository.catalog()
            archive = catalog.archives[-1]
            histories = repository.histories(archive)
            written = int(archive.last_segment[:8] or "1", 16)
            end_s = repository.last_segment(archive, written)[1]
        result["timeline"] = timeline = max([written, *histories])
        current = catalog.leading_to(timeline, histories.get(timeline, History()).ancestors)
        result["backups"] = [{**asdict(each), "current": each in current} for each in catalog.backups]
        result["restores"] = [
            {"timeline": number, "abandoned": number - 1, "at_s": each.archived_s}
            for number, each in sorted(histories.items())
            if number - 1 in histories
            and not each.continues(number - 1)
            and not histories.get(timeline, History()).continues(number - 1)
        ]
        if current:
            result["window"] = {"from_s": current[0].stop_s + 1, "to_s": max(end_s, current[-1].stop_s + 1)}
        full_s = max((each.stop_s for each in current if each.type == "full"), default=0)
        last = LastBackups(any_s=current[-1].stop_s if current else 0, full_s=full_s)
    else:
        last = BackupTool(values, context.run).last()
    due = {} if changes or values.get("Standby") else due_times(values, last)
    return {**result, "last_backup_s": last.any_s, "last_full_backup_s": last.full_s, "due_s": due}


def _directory(options: Mapping[str, str]) -> GuardedPath | None:
    return GuardedPath(options["repo1-path"]) if options.get("repo1-type", "posix") in ("posix", "cifs") else None


def _wait(condition: Callable[[], bool], problem: str, limit_s: float = SETTINGS_TIMEOUT_S) -> None:
    deadline_s = time.monotonic() + limit_s
    while time.monotonic() < deadline_s:
        with contextlib.suppress(ClusterError):
            if condition():
                return
        time.sleep(2 * POLL_INTERVAL_S)
    raise ClusterError("not-in-time", problem)

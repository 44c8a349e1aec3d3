"""The restore test of a PostgreSQL database. It stages a restore as a real one does, but in the scratch directory.

The scratch server stays a read-only standby, so it runs no subscriptions and no jobs.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin import jobs, masking
from clussvc.plugin.replication.restore_test import SKIPPED, Restored, RestoreTest
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveMark, ArchiveSpool
from clussvc.resources.types.postgresql.backup.archiver import MARK
from clussvc.resources.types.postgresql.backup.examination import DAMAGED, Examination
from clussvc.resources.types.postgresql.backup.kept_data import STAGED
from clussvc.resources.types.postgresql.backup.recovery_plan import RecoveryPlan, Target, plan_recovery
from clussvc.resources.types.postgresql.backup.repository import Repository
from clussvc.resources.types.postgresql.backup.staging import Staging
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.programs import RESTORE_TESTS, describe_absent
from clussvc.resources.types.postgresql.server.timelines import lsn_of, segment_start

SOCKET_DIRECTORY_BYTES_MAX: Final = 92


@dataclass(frozen=True, kw_only=True)
class _ScratchJob(Job):
    """A database job whose Folder is the scratch directory."""

    test: RestoreTest

    def run(self, argv: Sequence[str | Path], **options: Any) -> FinishedCommand:
        return self.test.job.run(argv, user=self.user, **options)


def archived_position(job: jobs.Job) -> dict[str, Any]:
    """Return the identity of the local primary, and the end of the WAL that it has archived."""
    if not pgbackrest.is_configured(job.values):
        remedy = "Run 'cluster postgresql setup-backups' with --repository"
        raise ClusterError("no-backups", f"the database has no pgBackRest backups to test. {remedy}")
    layout = ReplicaLayout.of(job.values)
    spool = ArchiveSpool(layout)
    stored = ArchiveMark.parse(layout.read(MARK))
    mark = spool.current_mark()
    # A new primary's mark is too high until it has spooled what its predecessor may not have archived.
    is_settled = mark.timeline == 1 or (stored is not None and stored.timeline == mark.timeline)
    return {
        "system": str(mark.system),
        "segment_bytes": spool.segment_bytes(),
        "timeline": mark.timeline if spool.end_of_done(f"{mark.timeline:08X}") else 0,
        "offset": mark.offset if is_settled else 0,
    }


def restore_and_check(test: RestoreTest) -> Restored:
    """Run the test. Raises ClusterError."""
    if len(os.fsencode(test.directory)) > SOCKET_DIRECTORY_BYTES_MAX:
        raise ClusterError(SKIPPED, f"{test.directory} is too long for a socket. Set a shorter RestoreTestFolder")
    values = {**test.job.values, "Folder": str(test.directory), "WalFolder": ""}
    context = _ScratchJob(values=values, progress=test.job.progress, test=test)
    context.layout.write(pgbackrest.CONFIG, pgbackrest.config_text(values, test.directory))
    repository = Repository(values, context.run)
    catalog = repository.catalog(system=test.archived["system"])
    plan = plan_recovery(catalog, repository.histories(catalog.archives[-1]), Target(kind="latest"), time.time())
    backup = plan.backups[0]
    examination = Examination(test)
    staging = Staging(context, repository, plan, is_copy=True, examine=examination.list_databases)
    _require_tail(test, plan, staging.last_segment())
    test.require_space(backup.size_bytes)
    try:
        last_commit = staging.run()["last_commit"]
    except ClusterError:
        if backup.label not in (other.label for other in repository.catalog().backups):
            raise ClusterError(SKIPPED, f"the backup {backup.label} expired during the test") from None
        raise
    examination.run(context, repository, plan.archive.version)
    _verify_checksums(context, plan)
    commit_s = datetime.fromisoformat(last_commit.replace(" UTC", "+00:00")).timestamp() if last_commit else 0
    return Restored(backup=backup.label, reached_s=max(int(commit_s), backup.stop_s))


def _require_tail(test: RestoreTest, plan: RecoveryPlan, last: str) -> None:
    archived = test.archived
    size = archived["segment_bytes"]
    end = segment_start(last, size) + size if last else 0
    if plan.timeline < archived["timeline"]:
        raise ClusterError(DAMAGED, f"the archive lacks the history file of timeline {archived['timeline']}")
    if end < archived["offset"]:
        ends = f"it ends at {lsn_of(end)}, but the primary has archived up to {lsn_of(archived['offset'])}"
        raise ClusterError(DAMAGED, f"the archive lacks its newest WAL: {ends}")


def _verify_checksums(context: Job, plan: RecoveryPlan) -> None:
    """Verify all pages, including those of indexes, if the database has checksums."""
    data = data_sets.directory_of(context.layout, STAGED)
    programs = data_directory.find_programs(str(context.values["ProgramFolder"]), plan.archive.version)
    control = data_directory.parse_control(context.run([programs / "pg_controldata", data]).output)
    if control.get("Data page checksum version") == "0":
        return
    if problem := describe_absent(programs, RESTORE_TESTS):
        raise ClusterError("program-not-found", problem)
    context.progress("verifying the page checksums")
    done = context.run([programs / "pg_checksums", "--check", "-D", data])
    if done.status:
        raise ClusterError(DAMAGED, f"the restored data are damaged: {masking.head(done.output, 300)}")

"""The operation that takes a backup. Its clean-up starts the programs, however it ends."""

from __future__ import annotations

from typing import Final

from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.engine.stall import last_progress_ms
from clussvc.model.operations import CANCELLED
from clussvc.model.resources.data.restore_tests import Result
from clussvc.plugin.app_backup import requests
from clussvc.plugin.app_backup.catalog import REGULAR
from clussvc.plugin.app_backup.operations import common, programs
from clussvc.plugin.app_backup.operations.capturing import Capture
from clussvc.plugin.app_backup.operations.restore_test import is_being_tested
from clussvc.plugin.app_backup.settings import BACKUPS
from clussvc.plugin.replica_admin.operations.replica_set import failure


def plan(cluster: Planner, group: str) -> Plan:
    """Check that the data can be reached."""
    application = common.usable(cluster, group)
    name = application.group
    cluster.lock("group", name)
    if application.offline_storage:
        offline = ", ".join(application.offline_storage)
        raise failure(f"A backup of {name} needs {offline}, which is not online. Start it.", "not-online")
    contents = ", ".join((*application.directories, *application.databases))
    stops = f"{', '.join(application.programs)} would stop briefly." if application.programs else ""
    return Plan(
        description=f"backup of {name}",
        steps=[(step.do, name) for step in _STEPS],
        state={"group": name},
        notes=[f"The backup would contain {contents}. {stops}".strip()],
    )


def copy_files(run: Run, group: str) -> None:
    """Copy the files while the programs run, so that little is left for the time of their stop."""
    common.record_start(run, group, BACKUPS)
    Capture(run, group, REGULAR).prepare(copies=True)


def capture_data(run: Run, group: str) -> None:
    """Store the data as of one moment."""
    limit_s = common.values_of(run, common.describe(run, group))["StopLimit"]
    Capture(run, group, REGULAR).take_briefly(limit_s)
    programs.resume(run, group)


def complete_backup(run: Run, group: str) -> None:
    """Make the data a backup, and record that."""
    capture = Capture(run, group, REGULAR)
    backup_id = capture.complete()
    elapsed_ms = max(0, (last_progress_ms(run.current()) or 0) - run.current().started_ms)
    common.record_result(run, group, BACKUPS, Result(outcome="passed", backup=backup_id, duration_ms=elapsed_ms))
    run.set_result(group=group, backup=backup_id, stopped_ms=capture.attempt.stopped_ms)


def delete_old_backups(run: Run, group: str) -> None:
    """Apply the retention, unless a restore test is reading. A failure is recorded, but the backup stands."""
    if is_being_tested(run, group):
        run.skip("A restore test is reading the backups.")
        return
    try:
        common.run_job(run, group, "expire", backup_id=Capture(run, group, REGULAR).attempt.backup_id)
    except Failed as failed:
        problem = f"The backup of {group} is complete, but old ones were not deleted."
        raise failure(f"{problem} {failed.message}", failed.code) from failed


def await_programs(run: Run, group: str) -> None:
    """Wait until the application serves again."""
    if group in programs.STOPS.load(run).stopped_programs:
        programs.await_started(run, group)
    else:
        run.skip("No program was stopped.")


def clean_up(run: Run) -> None:
    """Start the programs first, then end the job and record a failure."""
    group = run.state["group"]
    programs.resume(run, group)
    common.kill_job(run)
    operation = run.current()
    error = operation.progress.error
    if error is None or error.code == CANCELLED:
        return
    if operation.steps[operation.progress.position].name != await_programs.__name__:  # Status reports that itself.
        stopped_nothing = group not in programs.STOPS.load(run).stopped_programs
        result = Result(outcome="failed", reason=error.message.rstrip("."), retries=stopped_nothing)
        common.record_result(run, group, BACKUPS, result)


_STEPS: Final = tuple(map(Step, (copy_files, capture_data, complete_backup, delete_old_backups, await_programs)))
KINDS: Final = (Kind(requests.backup, plan, _STEPS, clean_up),)

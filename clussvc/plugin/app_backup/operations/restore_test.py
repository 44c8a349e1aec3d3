"""The operation that tests the newest backup. It locks nothing, so that it never holds up a restore or a deployment."""

from __future__ import annotations

import contextlib
from typing import Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.jobs import JobFailed
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.engine.running_job import JOB
from clussvc.model.resources.data.restore_tests import Result, time_text
from clussvc.plugin.app_backup import requests
from clussvc.plugin.app_backup.operations import common, restoring
from clussvc.plugin.app_backup.settings import TESTS
from clussvc.plugin.replica_admin.operations.replica_set import failure


def is_being_tested(cluster: Cluster, group: str) -> bool:
    """Return whether a restore test of the group's backups is running."""
    rows = cluster.call(api.operation.list())
    return any(row["description"] == _description(group) and not row["ended"] for row in rows)


def _description(group: str) -> str:
    return f"restore test of application {group}"


def plan(cluster: Planner, group: str) -> Plan:
    """Check that the group has an owner, and no other test."""
    application = common.usable(cluster, group)
    name = application.group
    if is_being_tested(cluster, name):
        raise failure(f"A restore test of {name} is still running. Wait for it or cancel it.", "operation-conflict")
    node = common.owner_of(application)
    # A start leaves the search for the backup to its step, so that a scheduled test gets its record.
    notes = [_chosen_backup(cluster, name)] if cluster.is_preview else []
    return Plan(
        description=_description(name),
        steps=[(restore_to_scratch, name)],
        state={"group": name},
        notes=[*notes, f"The test runs on {node}. The application and its backups are not changed."],
    )


def _chosen_backup(cluster: Planner, group: str) -> str:
    """Describe the backup that the test would restore. Fail if there is none."""
    try:
        newest = restoring.find_backup(cluster, group, None)
    except Failed as failed:
        if failed.code == "no-backups":
            raise
        return f"The backups cannot be listed, so the test will probably fail. {failed.message}"
    return f"The test restores backup {newest.id}, taken at {time_text(newest.taken_s)}."


def restore_to_scratch(run: Run, group: str) -> None:
    """Run the test, and record its result."""
    common.record_start(run, group, TESTS)
    began_s = run.now_s()
    try:
        backup = common.run_job(run, group, "try_restore")
    except Failed as failed:
        reason = run.clean(failed.error if isinstance(failed, JobFailed) else failed.message).rstrip(".")
        result = Result(outcome="failed", reason=reason, retries=not isinstance(failed, JobFailed))
        common.record_result(run, group, TESTS, result)
        raise failure(f"The restore test of {group} failed: {reason}.", "restore-test-failed") from failed
    duration_ms = round(1_000 * (run.now_s() - began_s))
    result = Result(outcome="passed", backup=backup["id"], reached_s=backup["taken_s"], duration_ms=duration_ms)
    common.record_result(run, group, TESTS, result)
    run.set_result(group=group, backup=result.backup, duration_ms=duration_ms)


def clean_up(run: Run) -> None:
    """End the job of a cancelled test, and remove its data."""
    if JOB.load(run).running_job is not None:
        common.kill_job(run)
        with contextlib.suppress(Failed):  # The next test on that node removes them too.
            common.run_job(run, run.state["group"], "discard_test")


KINDS: Final = (
    Kind(
        requests.test_restore,
        plan,
        [Step(restore_to_scratch, label="restore the newest backup into a scratch directory")],
        clean_up,
    ),
)

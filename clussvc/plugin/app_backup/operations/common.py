"""How plans and steps reach an application: its description, its jobs and its records."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.jobs import await_job
from clussvc.api.engine.run import Run
from clussvc.api.engine.running_job import JOB, JobState
from clussvc.api.engine.typed_state import from_json
from clussvc.api.requests import Plain, Query
from clussvc.model.resources.data.restore_tests import Result
from clussvc.plugin.app_backup import requests, settings
from clussvc.plugin.app_backup.application import Application
from clussvc.plugin.replica_admin.operations.replica_set import failure, set_private

WORD: Final = "application"

JobRequests = Callable[[str], tuple[Query[Plain], Query[Plain]]]


def describe(cluster: Cluster, group: str) -> Application:
    """Return the application as it is now."""
    return from_json(Application, cluster.call(requests.describe(group)))


def usable(cluster: Cluster, group: str) -> Application:
    """Like :func:`describe`, but fail if the group cannot have backups."""
    application = describe(cluster, group)
    if application.defect:
        raise failure(application.defect, "not-supported")
    return application


def values_of(cluster: Cluster, application: Application) -> dict[str, Any]:
    """Return the private properties of the backup resource. Secrets are masked."""
    rows = cluster.call(api.resource.private(application.resource))
    return {**settings.DEFAULTS, **{row["name"]: row["value"] for row in rows}}


def owner_of(application: Application) -> str:
    """Return the node for a job. Raises Failed."""
    if not application.node:
        raise failure(f"Group '{application.group}' is moving or has no owner. Repeat the command.", "not-online")
    return application.node


def job_requests(group: str, node: str, name: str, source: str | None = None, **arguments: object) -> JobRequests:
    """Return the function that makes the start and the poll of a job."""
    text = json.dumps(arguments)
    return lambda job_id: (requests.start_job(group, node, job_id, name, text, source), api.resource.job(node, job_id))


def run_job(
    run: Run, group: str, name: str, *, source: str | None = None, writes: bool = False, **arguments: object
) -> Any:
    """Return the result of a job on the group's owner. A rollback waits for one that ``writes`` to the data."""
    node = owner_of(describe(run, group))
    made = job_requests(group, node, name, source, **arguments)
    variant = group + json.dumps(arguments)
    return await_job(run, node, f"{WORD}:{name}", made, variant=variant, delays_rollback=writes)


def kill_job(run: Run) -> None:
    """Kill the job that a step has stopped following."""
    job = JOB.load(run).running_job
    if job is not None:
        with contextlib.suppress(Failed):
            run.call(api.resource.job(job.node, job.id, True))
        JOB.save(run, JobState())


def started_s(run: Run) -> int:
    """Return the Unix time at which the operation began."""
    return run.current().started_ms // 1_000


def record_start(run: Run, group: str, name: str) -> None:
    """Note the attempt in the record ``name``, so that the schedule does not repeat it."""
    application = describe(run, group)
    record = settings.record_of(values_of(run, application), name)
    if record.started_s != started_s(run):
        failed = replace(record.failed, retries=False) if record.failed else None
        attempted = replace(record, started_s=started_s(run), failed=failed)
        run.change(set_private(application.resource, {name: attempted.text}))


def record_result(run: Run, group: str, name: str, result: Result) -> None:
    """Store the outcome in the record ``name``."""
    application = describe(run, group)
    record = settings.record_of(values_of(run, application), name)
    complete = replace(result, started_s=started_s(run), node=application.node)
    run.change(set_private(application.resource, {name: record.with_result(complete).text}))

"""Runs a job on a node; see :mod:`clussvc.plugin.jobs`.

In a step, the id of a job that changes something follows from the operation's record. After an interruption, the step
therefore finds the job again. In each step, undo and clean-up, such a job succeeds at most once for a node and its
arguments.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.run import Run
from clussvc.api.engine.running_job import JOB, JobState, RunningJob
from clussvc.api.engine.typed_state import StateStore
from clussvc.api.requests import Plain, Query
from clussvc.model.win32 import Win32

NODE_RETURN_S: Final = 100.0
"""How long a step waits for a node that it needs."""
UNREACHABLE: Final = "node-unreachable"
_UNREACHABLE_S: Final = 15.0
"""That limit outside a step, for a job that has begun."""
_PAUSE_S: Final = 0.1
_PAUSE_MAX_S: Final = 1.0
_BUSY_PAUSE_S: Final = 3.0
_BUSY_PAUSE_MAX_S: Final = 60.0
_PROGRESS_INTERVAL_S: Final = 5.0
_CRASHES_MAX: Final = 3


class JobFailed(Failed):
    """A job has ended with an error. ``error`` is the job's own text, without the node."""

    def __init__(self, node: str, error: str, code: str) -> None:
        super().__init__(Win32.INVALID_FUNCTION, f"{node}: {error.rstrip('.')}.", code)
        self.error = error


@dataclass(frozen=True, slots=True, kw_only=True)
class _Failures:
    """The failed runs of jobs, after each of which that job needs a new id. Field names are stored."""

    failed_jobs: int = 0
    """Their number in the whole operation."""
    failed_jobs_step: int = 0
    failed_jobs_by_name: Mapping[str, int] = field(default_factory=dict)
    """Their number in the step at that position, by the digest of each job."""

    def in_step(self, position: int) -> dict[str, int]:
        return dict(self.failed_jobs_by_name) if position == self.failed_jobs_step else {}


_FAILURES: Final = StateStore(_Failures)


def only_reads(name: str, declared: Collection[str] | None = None) -> bool:
    """Return whether a job changes nothing. It then needs no quorum, is not audited, and also runs in a dry run.

    ``declared`` is ``read_only_jobs`` of its package's manifest. Without that, the first word of the function decides.
    """
    job = name.rpartition(":")[2]
    if declared is not None:
        return job in declared
    function = job.rpartition(".")[2]
    return function.partition("_")[0] in ("check", "inspect")


def run_job(cluster: Cluster, resource: str, name: str, *, node: str = "", **arguments: object) -> Any:
    """Return the result of a job of the caller's package, on a node or else on its owner. Raises Failed.

    ``cluster`` is ``session.cluster`` in a command, ``self.cluster`` in a handler, and the first argument of a plan or
    step. Further keywords are the arguments of the job.
    """
    node = node or cluster.call(api.resource.status(resource))[0]["node"]
    if not node:
        raise Failed(Win32.INVALID_STATE, f"Resource {resource!r} has no single owner. Name a node.", "not-online")
    text = json.dumps(arguments)

    def requests(job_id: str) -> tuple[Query[Plain], Query[Plain]]:
        return api.resource.start_job(resource, node, job_id, name, text), api.resource.job(node, job_id)

    return await_job(cluster, node, name, requests, variant=resource + text, delays_rollback=True)


def await_job(
    cluster: Cluster,
    node: str,
    name: str,
    requests: Callable[[str], tuple[Query[Plain], Query[Plain]]],
    *,
    variant: str = "",
    show: Callable[[str], None] = lambda _: None,
    delays_rollback: bool = False,
) -> Any:
    """Return the result of a job. A step waits for another job to end, and repeats one that a crash has ended.

    ``requests`` returns the start and the poll for a job id. ``variant`` distinguishes jobs of one step and name.
    """
    if isinstance(cluster, Run):
        variant += _action_of(cluster)
    crashes = 0
    busy_pause_s = _BUSY_PAUSE_S
    while True:
        job_id = job_id_of(cluster, node, name, variant)
        start, poll = requests(job_id)
        if isinstance(cluster, Run) and not cluster._job_only_reads(name):
            job = RunningJob(node=node, name=name, id=job_id, delays_rollback=delays_rollback)
            state = _follow_recorded(cluster, job, start, poll, show)
        else:
            state = _follow(cluster, node, start, poll, show)
        if "error" not in state:
            return state["result"]
        failed = JobFailed(node, state["error"], state["code"])
        if not isinstance(cluster, Run):
            raise failed
        _count_failure(cluster, _digest(node, name + variant))
        if failed.code == "job-running":
            cluster.progress(f"Waiting for another job on {node}...")
            cluster.sleep(busy_pause_s)
            busy_pause_s = min(busy_pause_s * 1.1, _BUSY_PAUSE_MAX_S)
        elif failed.code == "job-interrupted" and crashes < _CRASHES_MAX:
            crashes += 1
        else:
            raise failed


def job_id_of(cluster: Cluster, node: str, name: str, variant: str = "") -> str:
    """Return the id for the next run of a job in the current step, or in the step that has failed."""
    if not isinstance(cluster, Run) or cluster._job_only_reads(name):
        return cluster.new_id()
    operation = cluster.current()
    position = operation.progress.position
    failures = _FAILURES.load(cluster)
    others = failures.in_step(position)
    others.pop(_digest(node, name + variant), None)
    attempt = failures.failed_jobs - sum(others.values())
    return _digest(operation.request, operation.started_ms, position, attempt, node, name + variant)


def _action_of(run: Run) -> str:
    """Return what distinguishes the undos and the clean-up, which all have the position of the failed step."""
    operation = run.current()
    if operation.progress.error is None:
        return ""
    if operation.pending_undos:
        return f" in undo {operation.pending_undos[0]}"
    return " in the clean-up"


def _count_failure(run: Run, job: str) -> None:
    position = run.current().progress.position
    before = _FAILURES.load(run)
    by_name = before.in_step(position)
    by_name[job] = by_name.get(job, 0) + 1
    after = _Failures(failed_jobs=before.failed_jobs + 1, failed_jobs_step=position, failed_jobs_by_name=by_name)
    _FAILURES.save(run, after)


def _digest(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:24]


def _follow_recorded(
    run: Run, job: RunningJob, start: Query[Plain], poll: Query[Plain], show: Callable[[str], None]
) -> Plain:
    """Follow a job, which the state names while it runs. If a rollback must wait for it, even before its start."""

    def record() -> None:
        JOB.save(run, JobState(job))

    if job.delays_rollback:
        record()
    state = _follow(run, job.node, start, poll, show, record)
    JOB.save(run, JobState())
    return state


def _follow(
    cluster: Cluster,
    node: str,
    start: Query[Plain],
    poll: Query[Plain],
    show: Callable[[str], None],
    on_running: Callable[[], None] = lambda: None,
) -> Plain:
    request, pause_s = start, _PAUSE_S
    answered_s = reported_s = cluster.now_s()
    while True:
        try:
            state = cluster.call(request)
        except Failed as failed:
            limit_s = NODE_RETURN_S if isinstance(cluster, Run) else _UNREACHABLE_S if request is poll else 0
            if failed.code not in (UNREACHABLE, "no-quorum") or cluster.now_s() - answered_s >= limit_s:
                raise
            if isinstance(cluster, Run) and failed.code == UNREACHABLE and not cluster.waits_for([node], limit_s):
                raise
            show(f"Waiting for {node}, which does not answer...")
            sentence = ""
        else:
            if isinstance(cluster, Run):
                cluster.end_wait()
            if "progress" not in state:
                return state
            on_running()
            request, answered_s = poll, cluster.now_s()
            sentence = state["progress"] and f"{node}: {state['progress']}..."
        if sentence:
            show(sentence)
        if sentence and isinstance(cluster, Run) and cluster.now_s() - reported_s >= _PROGRESS_INTERVAL_S:
            cluster.progress(sentence)
            reported_s = cluster.now_s()
        cluster.sleep(pause_s)
        pause_s = min(pause_s * 1.1, _PAUSE_MAX_S)

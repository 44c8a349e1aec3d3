"""Runs a job on a node; see :mod:`clussvc.resources.sdk.jobs`.

In a step, the id of a job that changes something follows from the operation's record. After an interruption, the step
therefore finds the job again. A step runs such a job, with the same arguments, at most once on each node.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Plain, Query
from clussvc.compat.win32 import Win32
from clussvc.operations.cluster import Cluster, Failed
from clussvc.operations.run import Run

NODE_RETURN_S: Final = 100.0
"""How long a step waits for a node that it needs."""
UNREACHABLE: Final = "node-unreachable"
_UNREACHABLE_S: Final = 15.0
"""That limit outside a step, for a job that has begun."""
_PAUSE_S: Final = 0.1
_PAUSE_MAX_S: Final = 1.0
_BUSY_PAUSE_S: Final = 3.0
_PROGRESS_INTERVAL_S: Final = 5.0
_CRASHES_MAX: Final = 3


class JobFailed(Failed):
    """A job has ended with an error. ``error`` is the job's own text, without the node."""

    def __init__(self, node: str, error: str, code: str) -> None:
        super().__init__(1, f"{node}: {error.rstrip('.')}.", code)
        self.error = error


def only_reads(name: str) -> bool:
    """Return whether a job changes nothing. It then needs no quorum, is not audited, and also runs in a dry run."""
    return name.replace(":", ".").rpartition(".")[2].startswith(("check", "inspect"))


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

    return await_job(cluster, node, name, requests, variant=resource + text)


def await_job(
    cluster: Cluster,
    node: str,
    name: str,
    requests: Callable[[str], tuple[Query[Plain], Query[Plain]]],
    *,
    variant: str = "",
    show: Callable[[str], None] = lambda _: None,
) -> Any:
    """Return the result of a job. A step waits for another job to end, and repeats one that a crash has ended.

    ``requests`` returns the start and the poll for a job id. ``variant`` distinguishes jobs of one step and name.
    """
    crashes = 0
    while True:
        state = _follow(cluster, node, *requests(job_id_of(cluster, node, name, variant)), show)
        if "error" not in state:
            return state["result"]
        failed = JobFailed(node, state["error"], state["code"])
        if not isinstance(cluster, Run):
            raise failed
        cluster.save(failed_jobs=cluster.state.get("failed_jobs", 0) + 1)
        if failed.code == "job-running":
            cluster.progress(f"Waiting for another job on {node}...")
            cluster.sleep(_BUSY_PAUSE_S)
        elif failed.code == "job-interrupted" and crashes < _CRASHES_MAX:
            crashes += 1
        else:
            raise failed


def job_id_of(cluster: Cluster, node: str, name: str, variant: str = "") -> str:
    """Return the id for the next run of a job."""
    if not isinstance(cluster, Run) or only_reads(name):
        return cluster.new_id()
    operation, failed_jobs = cluster.current(), cluster.state.get("failed_jobs", 0)
    occasion = (operation.request, operation.started_ms, operation.progress.position, failed_jobs, node, name + variant)
    return hashlib.sha256(repr(occasion).encode()).hexdigest()[:24]


def _follow(cluster: Cluster, node: str, start: Query[Plain], poll: Query[Plain], show: Callable[[str], None]) -> Plain:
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
            request, answered_s = poll, cluster.now_s()
            sentence = state["progress"] and f"{node}: {state['progress']}..."
        if sentence:
            show(sentence)
        if sentence and isinstance(cluster, Run) and cluster.now_s() - reported_s >= _PROGRESS_INTERVAL_S:
            cluster.progress(sentence)
            reported_s = cluster.now_s()
        cluster.sleep(pause_s)
        pause_s = min(pause_s * 1.1, _PAUSE_MAX_S)

"""The job that an operation has started and not seen end. A rollback waits for it, and an abandonment names it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import StateStore

POLL_S: Final = 0.5
UNREACHABLE_S: Final = 100.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningJob:
    """A job that changes something. Field names are part of the stored format."""

    node: str
    name: str
    id: str
    delays_rollback: bool
    """False if the undos of its kind stop it or wait for it themselves."""


@dataclass(frozen=True, slots=True)
class JobState:
    """The part of an operation's state that holds it."""

    running_job: RunningJob | None = None


JOB: Final = StateStore(JobState)


def await_cancelled_job(run: Run) -> None:
    """Wait for the job of a cancelled step, which must not change data after the rollback. Raises Failed."""
    job = JOB.load(run).running_job
    if job is None or not job.delays_rollback:
        return
    answered_s = run.now_s()
    while True:
        try:
            if "progress" not in run.call(api.resource.job(job.node, job.id)):
                break
        except Failed:
            is_overdue = run.now_s() - answered_s >= UNREACHABLE_S
            if is_overdue or not run.waits_for([job.node], UNREACHABLE_S):
                raise
        else:
            answered_s = run.now_s()
            run.end_wait()
            run.progress(f"Waiting for the job '{job.name}' on {job.node} to end...")
        run.sleep(POLL_S)
    JOB.save(run, JobState())

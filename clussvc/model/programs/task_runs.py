"""The record of a Scheduled Task's runs, which its owner keeps in the resource's private properties.

If only ``LastRun`` is stored, a record of one run is derived.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from clussvc.model.monitor_messages import PropertyValue

if TYPE_CHECKING:
    from clussvc.model.objects.resources import Resource

TASK_TYPE: Final = "Scheduled Task"
LAST_RUN: Final = "LastRun"
RUNS: Final = "State.TaskRuns"
RUN_REQUEST: Final = "State.RunRequest"
RUNS_MAX: Final = 10
BEGUN: Final = "begun"
"""The word in LastRun for a run in progress."""
TASK_RUNNING: Final = "task-running"
"""The code of warnings and refusals that are due to a run in progress."""
NOT_PARALLEL: Final = "A Scheduled Task runs on one node, so it cannot be in a parallel group. Give it its own group."


def is_task(resource: Resource) -> bool:
    """Return whether the resource has runs, which a planned stop waits for."""
    return resource.type == TASK_TYPE


class Outcome(StrEnum):
    """The state of a run."""

    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskRun:
    """One run. Times are in milliseconds since 1970."""

    started_ms: int
    ended_ms: int | None = None
    """None while it runs, and if its end was not recorded."""
    node: str = ""
    request: int = 0
    """The number of the request to run now; 0 for a scheduled run."""
    outcome: Outcome = Outcome.RUNNING
    exit_status: int | None = None
    """Negative for a signal."""
    detail: str = ""
    """Why it did not succeed. It never quotes the output, which fewer people may read."""

    @property
    def duration_ms(self) -> int | None:
        """How long it took, if that is known."""
        return None if self.ended_ms is None else max(self.ended_ms - self.started_ms, 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskRecord:
    """The progress through the schedule, and the latest runs."""

    schedule: str = ""
    time_zone: str = ""
    since_ms: int | None = None
    """The times of that schedule up to this one have had their run or were skipped. None before the first start."""
    request: int = 0
    """The last request to run now whose run has begun."""
    runs: tuple[TaskRun, ...] = ()
    """Newest first."""
    failures: int = 0
    """The failed runs since the last success."""
    failure: str = ""
    """The detail of the last of them."""
    succeeded_ms: int | None = None

    @classmethod
    def of(cls, values: Mapping[str, PropertyValue]) -> TaskRecord:
        """Read the record from private properties. An unreadable one counts as missing."""
        try:
            fields = json.loads(str(values[RUNS]))
            runs = tuple(TaskRun(**{**run, "outcome": Outcome(run["outcome"])}) for run in fields["runs"])
            return cls(**{**fields, "runs": runs})
        except KeyError, TypeError, ValueError:
            return _from_last_run(str(values.get(LAST_RUN, "")))

    @property
    def unfinished(self) -> TaskRun | None:
        """The run whose end is not recorded."""
        return self.runs[0] if self.runs and self.runs[0].outcome is Outcome.RUNNING else None

    def with_start(self, run: TaskRun) -> TaskRecord:
        """Add a run. One on request leaves the scheduled ones due."""
        record = replace(self, runs=(run, *self.runs)[:RUNS_MAX])
        return replace(record, request=run.request) if run.request else record.skipping_to(run.started_ms)

    def with_end(self, run: TaskRun) -> TaskRecord:
        """Replace the newest run with its result. The times that have passed during a scheduled run are skipped."""
        record = replace(self, runs=(run, *self.runs[1:]))
        if run.ended_ms is not None and not run.request:
            record = record.skipping_to(run.ended_ms)
        if run.outcome is Outcome.SUCCEEDED:
            return replace(record, failures=0, failure="", succeeded_ms=run.ended_ms or run.started_ms)
        if run.outcome is Outcome.FAILED:
            return replace(record, failures=self.failures + 1, failure=run.detail)
        return record

    def skipping_to(self, at_ms: int) -> TaskRecord:
        """Advance through the schedule. A clock that is behind makes no time due again."""
        return replace(self, since_ms=max(self.since_ms or 0, at_ms))

    def encoded(self) -> str:
        """Return the value of the property RUNS."""
        return json.dumps(asdict(self), separators=(",", ":"))

    def as_last_run(self) -> str:
        """Return the value of LastRun, in the form that every release reads."""
        if not self.runs:
            return f"{_iso(self.since_ms or 0)} not yet"
        run = self.runs[0]
        words = {Outcome.RUNNING: BEGUN, Outcome.FAILED: f"failed: {run.detail}"}
        return f"{_iso(run.started_ms)} {words.get(run.outcome, run.outcome.value)}"


def parse_last_run(text: str) -> tuple[int | None, str]:
    """Parse LastRun into the start time and the outcome. Raises ValueError."""
    moment, _, outcome = text.strip().partition(" ")
    return round(datetime.fromisoformat(moment).timestamp() * 1_000) if moment else None, outcome


def _from_last_run(text: str) -> TaskRecord:
    try:
        started_ms, words = parse_last_run(text)
    except ValueError:
        return TaskRecord()
    word, _, detail = words.partition(": ")
    outcomes = {BEGUN: Outcome.RUNNING} | {outcome.value: outcome for outcome in Outcome}
    record = TaskRecord(since_ms=started_ms)
    if started_ms is None or word not in outcomes:
        return record
    return record.with_end(TaskRun(started_ms=started_ms, outcome=outcomes[word], detail=detail))


def _iso(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1_000, UTC).isoformat(timespec="milliseconds")


def stop_wait_ms(values: Mapping[str, object], pending_timeout_ms: int, *, is_shutdown: bool) -> int | None:
    """Return how long a planned stop waits for a run; None for as long as its TimeLimit lets it run.

    A shutdown cannot wait that long, because systemd would power the machine off with the rest of the group running.
    """
    timeout_s = values.get("StopTimeout")
    if isinstance(timeout_s, int):
        return 1_000 * timeout_s
    return pending_timeout_ms if is_shutdown or values.get("IfInterrupted") == "run" else None

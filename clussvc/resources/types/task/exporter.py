"""The metrics of scheduled tasks."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.assessment import Assessment
from clussvc.resources.types.task.overview import tasks
from clussvc.resources.types.task.requests import Task
from clussvc.system.syscalls import wall_ms


def metrics(assessment: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    build = FamilyBuilder(assessment.config.name)
    known = tasks(assessment.config, wall_ms())

    def gauge(name: str, text: str, value_of: Callable[[Task], float | None]) -> Metric:
        values = ((task, value_of(task)) for task in known)
        samples = [(task.group, task.name, value) for task, value in values if value is not None]
        return build.gauge(name, text, "group resource", samples)

    yield gauge("task_running", "Whether a run is in progress.", lambda task: task.running)
    yield gauge("task_consecutive_failures", "The failed runs since the last success.", lambda task: task.failures)
    text = "When the last successful run ended."
    yield gauge("task_last_success_timestamp_seconds", text, lambda task: _seconds(task.last_success_ms))
    text = "When the next scheduled run of an online task is due."
    yield gauge("task_next_run_timestamp_seconds", text, lambda task: _seconds(task.next_run_ms))
    yield gauge("task_last_duration_seconds", "The duration of the last finished run.", _last_duration_s)


def _last_duration_s(task: Task) -> float | None:
    return _seconds(next((run.duration_ms for run in task.runs if run.duration_ms is not None), None))


def _seconds(milliseconds: int | None) -> float | None:
    return None if milliseconds is None else milliseconds / 1_000

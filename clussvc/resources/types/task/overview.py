"""The state of the scheduled tasks, derived from the configuration."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.impact.task_runs import run_in_progress, tasks_in
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import RUN_REQUEST, Outcome, TaskRecord
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.resources.types.task.requests import Task
from clussvc.resources.types.task.schedule import due_ms, with_schedule
from clussvc.state.resources.known_types import type_of


def tasks(config: Config, now_ms: int) -> list[Task]:
    """Describe all tasks."""
    return [describe(config, resource, now_ms) for resource in tasks_in(config)]


def describe(config: Config, resource: Resource, now_ms: int) -> Task:
    """Describe one task."""
    values = complete_private(type_of(config, resource), resource.private)
    record = TaskRecord.of(values)
    run = run_in_progress(resource)
    if record.unfinished and run is None:
        record = record.with_end(replace(record.unfinished, outcome=Outcome.INTERRUPTED))
    if run is not None and not run.request:
        record = record.skipping_to(now_ms)
    try:
        next_run_ms = due_ms(with_schedule(record, values, now_ms))
    except KeyError, ValueError:  # It has no schedule yet, or this node does not know its time zone.
        next_run_ms = None
    request = int(str(values.get(RUN_REQUEST, 0)))
    return Task(
        name=resource.name,
        group=config.groups[resource.group].name,
        state=resource.state.value,
        schedule=str(values.get("Schedule", "")),
        time_zone=str(values["TimeZone"]),
        next_run_ms=next_run_ms if resource.state is ResourceState.ONLINE else None,
        running=run is not None,
        request=request,
        requested=request not in (0, record.request),
        failures=record.failures,
        last_success_ms=record.succeeded_ms,
        runs=record.runs,
    )

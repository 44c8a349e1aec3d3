"""What a planned stop means for the runs of scheduled tasks that are in progress."""

from __future__ import annotations

from clussvc.model.config import Config, Resource
from clussvc.model.index import index_of
from clussvc.model.resources.task_runs import TASK_TYPE, TaskRecord, TaskRun
from clussvc.model.states import ResourceState


def tasks_in(config: Config) -> list[Resource]:
    """Return the scheduled tasks."""
    if TASK_TYPE not in index_of(config.resources).types:
        return []
    return [task for task in config.resources.values() if task.type == TASK_TYPE and task.instance_of is None]


def run_in_progress(task: Resource) -> TaskRun | None:
    """Return the task's present run."""
    is_active = task.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
    return TaskRecord.of(task.private).unfinished if is_active else None

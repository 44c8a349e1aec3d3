"""What a planned stop means for the runs of scheduled tasks that are in progress."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.impact.values import Caution, Impact
from clussvc.model.config import Config, Resource
from clussvc.model.index import index_of
from clussvc.model.programs.task_runs import TASK_RUNNING, TASK_TYPE, Outcome, TaskRecord, TaskRun
from clussvc.model.states import ResourceState
from clussvc.model.user_input import units


def tasks_in(config: Config) -> list[Resource]:
    """Return the scheduled tasks."""
    if TASK_TYPE not in index_of(config.resources).types:
        return []
    return [task for task in config.resources.values() if task.type == TASK_TYPE and task.instance_of is None]


def run_in_progress(task: Resource) -> TaskRun | None:
    """Return the task's present run."""
    is_active = task.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
    return TaskRecord.of(task.private).unfinished if is_active else None


def running_tasks(config: Config) -> list[Resource]:
    """Return the tasks that have a run in progress, and are not stopping yet."""
    return [task for task in tasks_in(config) if task.state is ResourceState.ONLINE and run_in_progress(task)]


def with_run_cautions(config: Config, impact: Impact, now_ms: int) -> Impact:
    """Add a warning for each run whose task the operation stops or moves."""
    stopped = {name for affected in impact.stops for name in affected.resources}
    moved = {move.group for move in impact.moves}
    tasks = [task for task in running_tasks(config) if task.name in stopped or config.groups[task.group].name in moved]
    cautions = [*impact.warnings, *(stop_caution(task, now_ms) for task in tasks)]
    cautions.sort(key=lambda caution: not caution.risky)
    return replace(impact, warnings=tuple(cautions), risky=any(caution.risky for caution in cautions))


def stop_caution(task: Resource, now_ms: int) -> Caution:
    """Describe a stop of a running task. It is risky if the last success suggests that the run would be lost."""
    timeout_s = task.private.get("StopTimeout")
    wait_ms = 1_000 * timeout_s if isinstance(timeout_s, int) else task.pending_timeout_ms
    repeats = task.private.get("IfInterrupted") == "run"
    fate = "is interrupted, and starts again with the task" if repeats else "is interrupted and not repeated"
    if not wait_ms:
        return Caution(code=TASK_RUNNING, text=f"Task {task.name} is running. Its StopTimeout is 0, so the run {fate}.")
    text = (
        f"Task {task.name} is running. Its stop waits up to {units.exact(wait_ms, 'ms')}, after which the run {fate}."
    )
    runs = TaskRecord.of(task.private).runs
    usual_ms = next((run.duration_ms for run in runs if run.outcome is Outcome.SUCCEEDED), None)
    if repeats or usual_ms is None or runs[0].started_ms + usual_ms <= now_ms + wait_ms:
        return Caution(code=TASK_RUNNING, text=text)
    text += f" Its last success took {units.rounded(usual_ms, 'ms')}, so wait for this run or raise its StopTimeout."
    return Caution(code=TASK_RUNNING, text=text, risky=True)

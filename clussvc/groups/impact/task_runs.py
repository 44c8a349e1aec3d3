"""What a planned stop means for the runs of scheduled tasks that are in progress."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from clussvc.groups.impact.values import Caution, Impact
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.index import index_of
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import TASK_RUNNING, TASK_TYPE, Outcome, TaskRecord, TaskRun, stop_wait_ms
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.state.updates import MoveGroup, StopNode, Update, flattened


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


def with_run_cautions(config: Config, updates: Sequence[Update], impact: Impact, now_ms: int) -> Impact:
    """Add a warning for each run whose task the operation stops or moves."""
    stopped = {name for affected in impact.stops for name in affected.resources}
    moved = {move.group for move in impact.moves}
    tasks = [task for task in running_tasks(config) if task.name in stopped or config.groups[task.group].name in moved]
    shut_down = _groups_shut_down(config, updates) if tasks else set()
    cautions = [*impact.warnings, *(stop_caution(task, now_ms, is_shutdown=task.group in shut_down) for task in tasks)]
    cautions.sort(key=lambda caution: not caution.risky)
    return replace(impact, warnings=tuple(cautions), risky=any(caution.risky for caution in cautions))


def _groups_shut_down(config: Config, updates: Sequence[Update]) -> set[GroupId]:
    """Return the groups that leave their node only because it stops."""
    parts = [part for update in updates for part in flattened(update)]
    stopping = [part.node for part in parts if isinstance(part, StopNode)]
    moved = {part.group for part in parts if isinstance(part, MoveGroup)}
    return {group.id for node in stopping for group in config.groups_owned_by(node)} - moved


def stop_caution(task: Resource, now_ms: int, *, is_shutdown: bool = False) -> Caution:
    """Describe a stop of a running task. It is risky if it may lose the run, unless StopTimeout has accepted that."""
    wait_ms = stop_wait_ms(task.private, task.pending_timeout_ms, is_shutdown=is_shutdown)
    if wait_ms is None:
        text = f"Task {task.name} is running. Its stop waits until the run ends; setting StopTimeout shortens that."
        return Caution(code=TASK_RUNNING, text=text)
    repeats = task.private.get("IfInterrupted") == "run"
    fate = "is interrupted, and starts again with the task" if repeats else "is interrupted and not repeated"
    if not wait_ms:
        return Caution(code=TASK_RUNNING, text=f"Task {task.name} is running. Its StopTimeout is 0, so the run {fate}.")
    text = f"Task {task.name} is running. Its stop waits up to {format_duration(wait_ms)}, after which the run {fate}."
    runs = TaskRecord.of(task.private).runs
    usual_ms = next((run.duration_ms for run in runs if run.outcome is Outcome.SUCCEEDED), None)
    if not repeats and usual_ms is None and "StopTimeout" not in task.private:
        return Caution(code=TASK_RUNNING, text=f"{text} Wait for this run, or set its StopTimeout.", risky=True)
    if repeats or usual_ms is None or runs[0].started_ms + usual_ms <= now_ms + wait_ms:
        return Caution(code=TASK_RUNNING, text=text)
    text += f" Its last success took {format_duration(usual_ms)}, so wait for this run or raise its StopTimeout."
    return Caution(code=TASK_RUNNING, text=text, risky=True)

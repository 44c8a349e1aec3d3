"""Checks of the changes that affect scheduled tasks through their groups and nodes."""

from __future__ import annotations

from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.impact.task_runs import running_tasks, tasks_in, with_run_cautions
from clussvc.groups.reporting.what_if import Changed, project
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.programs.task_runs import NOT_PARALLEL, TASK_RUNNING
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.apply.entry import config_after
from clussvc.state.updates import MoveResource, SetGroupProperties, SetResourceProperties, Update, flattened


def parallel_task_refusal(config: Config, update: Update) -> Report | None:
    """Refuse to move a task into a parallel group, or to make its group parallel."""
    if not any(isinstance(part, MoveResource | SetGroupProperties) for part in flattened(update)):
        return None
    ordinary = {task.id for task in tasks_in(config) if not config.groups[task.group].parallel}
    if not ordinary:
        return None
    after = config_after(config, update, NodeId(0), 0)
    for task in tasks_in(after):
        if task.id in ordinary and after.groups[task.group].parallel:
            template = "Resource {name!r}: {problem}{unchanged}"
            return Report.of("one-node", Win32.INVALID_PARAMETER, template, name=task.name, problem=NOT_PARALLEL)
    return None


def running_task_notes(config: Config, update: Update, now_ms: int) -> list[str]:
    """Return a sentence for each run in progress whose task the update stops or moves."""
    sets_only_private = isinstance(update, SetResourceProperties) and not update.common
    if sets_only_private or not running_tasks(config):
        return []
    projection = project(config, Changed(updates=(update,)), now_ms=now_ms)
    impact = with_run_cautions(config, [update], assess(Comparison.of(config, projection)), now_ms)
    return [caution.text for caution in impact.warnings if caution.code == TASK_RUNNING]

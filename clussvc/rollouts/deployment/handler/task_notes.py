"""What a deployment means for the runs of scheduled tasks that are in progress."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.impact.task_runs import running_tasks, stop_caution
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.state.constraints.dependencies import firm_providers
from clussvc.state.resources.dependency import blocked_by
from clussvc.state.resources.known_types import type_of
from clussvc.system.syscalls import wall_ms


def task_notes(before: Config, after: Config) -> Iterator[str]:
    """Yield a sentence for each running task that the deployment changes or stops."""
    for task in running_tasks(before):
        if _stops_with_a_provider(before, after, task) or _stops(before, after, task):
            yield stop_caution(task, wall_ms()).text
        elif task.private != after.resources[task.id].private:
            yield f"Task {task.name} is running. That run finishes with the previous values."


def _stops_with_a_provider(before: Config, after: Config, task: Resource) -> bool:
    members = list(before.resources_of(task.group))
    stopped = {member.id for member in members if _stops(before, after, member)}
    groups = [group for group in firm_providers(before, before.groups[task.group]) if not group.parallel]
    providers = (provider for group in groups for provider in before.resources_of(group.id))
    return task.id in blocked_by(stopped, members) or any(_stops(before, after, provider) for provider in providers)


def _stops(before: Config, after: Config, resource: Resource) -> bool:
    deployed = after.resources.get(resource.id)
    if deployed is None or not deployed.persistent_state:
        return resource.persistent_state
    names = {*resource.private, *deployed.private}
    changed = [name for name in names if resource.private.get(name) != deployed.private.get(name)]
    return bool(type_of(before, resource).needing_restart(changed))

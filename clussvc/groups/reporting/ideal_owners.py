"""The updates that owners would propose if every start and stop succeeded. Simulations use them in place of nodes."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import dependents
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.dependency import blocked_by
from clussvc.state.updates import GroupReleased, ReportStates, ResourceStatus


def owner_updates(config: Config, *, all_groups: bool = False) -> Iterator[GroupReleased | ReportStates]:
    """Yield the next step of every owner. By default, only the states that the planner reads are reported."""
    lines: dict[NodeId, list[ResourceStatus]] = {}
    for group in config.groups.values():
        if group.owned is None:
            continue
        if stopping_dependents(config, group) and any(
            each.state is ResourceState.ONLINE for each in config.resources_of(group.id)
        ):
            continue
        if group.move is not None:
            yield GroupReleased(group=group.id, epoch=group.epoch, node=group.owned, because=group.move.because)
        elif all_groups or needs_permission(config, group) or group.separation_pending or dependents(config, group):
            lines.setdefault(group.owned, []).extend(_new_states(config, group))
    for node, changed in lines.items():
        if changed:
            yield ReportStates(node=node, incarnation=config.nodes[node].incarnation, lines=tuple(changed))


def _new_states(config: Config, group: Group) -> Iterator[ResourceStatus]:
    members = list(config.resources_of(group.id))
    idle = {each.id for each in members if not each.persistent_state or each.restarting or _stays_failed(each)}
    idle |= {each.id for each in members if is_idle(each)}
    idle |= blocked_by(idle, members) if idle else set()
    for each in members:
        state = ResourceState.OFFLINE if group.waiting or each.id in idle else ResourceState.ONLINE
        if each.state is not state and not _stays_failed(each):
            yield ResourceStatus(resource=each.id, state=state)


def _stays_failed(resource: Resource) -> bool:
    """Return whether a resource is failed and has not been asked to retry, which would clear its failure records."""
    return resource.state is ResourceState.FAILED and resource.persistent_state and bool(resource.failures)

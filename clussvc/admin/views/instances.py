"""API views of parallel groups: one mapping for the group, containing one for each instance."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from clussvc.admin.views import dto
from clussvc.api.support.row_facts import with_row_facts
from clussvc.diagnostics.status.suspended import SUSPENDED, SUSPENDED_NUMBER, describe_suspension, suspension_of
from clussvc.groups.reporting.status import has_instances, parallel_group_summary, resource_summary
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.view import LiveView
from clussvc.state.instances import resource_instances
from clussvc.state.refusals import instance_elsewhere, instance_required

if TYPE_CHECKING:
    from clussvc.api.results.objects import GroupRow, ResourceRow


def group_of(
    config: Config,
    group: Group,
    resources: Iterable[Resource],
    on: NodeId | None = None,
    *,
    view: LiveView | None = None,
) -> GroupRow:
    """Describe a group. A parallel group includes its instances, or only the one on node ``on`` if that is given."""
    if not has_instances(config, group):
        return _with_suspension(dto.group_of(config, group, resources), config, group, view)
    row = dto.group_of(config, group, resources, parallel_group_summary(config, group))
    row["instances"] = [
        _with_suspension(dto.group_of(config, instance, config.resources_of(instance.id)), config, instance, view)
        for instance in config.instances_of(group.id)
        if on is None or instance.owned == on
    ]
    return row if view is None or view.holds_quorum else _with_suspension(row, config, group, view)


def _with_suspension(row: GroupRow, config: Config, group: Group, view: LiveView | None) -> GroupRow:
    """Return the row as it is shown if the answering node holds the group suspended."""
    if view is None or (suspension := suspension_of(config, group, view)) is None:
        return row
    row = row | {
        "state": SUSPENDED,
        "state_number": SUSPENDED_NUMBER,
        "node": config.node_name(view.node),
        "because": describe_suspension(suspension),
        "online": 0,
    }
    return with_row_facts(row)


def resource_of(config: Config, resource: Resource, view: LiveView, on: NodeId | None = None) -> ResourceRow:
    """Describe a resource. In a parallel group it includes its instances, or only the one on node ``on``."""
    plain = dto.resource_of(config, resource, view)
    members = resource_instances(config, resource)
    if not config.groups[resource.group].parallel and not members:
        return plain
    status = resource_summary(config, resource, view)
    assert isinstance(status.state, GroupState)
    shown = [dto.resource_of(config, instance, view) for instance in members]
    suspended = not view.holds_quorum and any(one["state"] == SUSPENDED for one in shown)
    number = _RESOURCE_STATES.get(status.state, ResourceState.UNKNOWN).number
    row = plain | {
        "node": config.node_name(view.node) if suspended else status.node,
        "state": SUSPENDED if suspended else _STATE_NAMES.get(status.state, status.state.value),
        "state_number": SUSPENDED_NUMBER if suspended else number,
        "detail": status.detail,
        "moving": status.moving,
        "instances": [
            one
            for one, instance in zip(shown, members, strict=True)
            if on is None or config.groups[instance.group].owned == on
        ],
    }
    return with_row_facts(row)


_STATE_NAMES = {GroupState.PENDING: ResourceState.ONLINE_PENDING.value}
_RESOURCE_STATES = {
    GroupState.ONLINE: ResourceState.ONLINE,
    GroupState.OFFLINE: ResourceState.OFFLINE,
    GroupState.FAILED: ResourceState.FAILED,
    GroupState.PENDING: ResourceState.ONLINE_PENDING,
}
"""The resource state for each combined state of its instances. "Partially online" exists only for groups."""


def instance_on(config: Config, group: Group, node: Node) -> Group | Report:
    """Return the instance of a parallel group on the node, or an ordinary group itself if the node owns it."""
    if not group.parallel:
        return (
            group
            if group.owned == node.id
            else instance_elsewhere(group.name, config.node_name(group.owned), node.name)
        )
    instances = config.instances_of(group.id)
    found = next((each for each in instances if each.owned == node.id), None)
    known = [f"{each.name} on {config.node_name(each.owned)}" for each in instances]
    return found or instance_required("group", group.name, known)


def resource_instance_on(config: Config, resource: Resource, node: Node) -> Resource | Report:
    """Return the instance of a resource on the node; see :func:`instance_on`."""
    found = instance_on(config, config.groups[resource.group], node)
    if isinstance(found, Report) or found.id == resource.group:
        return found if isinstance(found, Report) else resource
    return next(instance for instance in resource_instances(config, resource) if instance.group == found.id)

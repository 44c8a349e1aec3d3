"""What administration shows of parallel groups: one mapping for the group, with one for each instance inside."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.admin import dto
from clussvc.admin.dto import Plain
from clussvc.global_update.instances import copies_of
from clussvc.global_update.refusals import instance_elsewhere, instance_wanted
from clussvc.groups.standing import in_instances, resource_standing, together
from clussvc.model.config import Config, Group, Node, Resource
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.view import LiveView


def group_of(config: Config, group: Group, resources: Iterable[Resource], on: NodeId | None = None) -> Plain:
    """A group as a mapping; one that is parallel with its instances, only with that on node ``on`` if given."""
    if not in_instances(config, group):
        return dto.group_of(config, group, resources)
    shown = [dto.group_of(config, each, config.resources_of(each.id)) for each in config.instances_of(group.id)]
    plain = dto.group_of(config, group, resources, together(config, group))
    return plain | {"instances": [one for one in shown if on is None or one["node_id"] == on]}


def resource_of(config: Config, resource: Resource, view: LiveView, on: NodeId | None = None) -> Plain:
    """A resource as a mapping; one of a parallel group with its copies, only with that on node ``on`` if given."""
    plain = dto.resource_of(config, resource, view)
    copies = copies_of(config, resource)
    if not config.groups[resource.group].parallel and not copies:
        return plain
    stands = resource_standing(config, resource, view)
    assert isinstance(stands.state, GroupState)
    shown = [dto.resource_of(config, copy, view) for copy in copies]
    return plain | {
        "node": stands.node,
        "state": _WORDS.get(stands.state, stands.state.value),
        "state_number": _NUMBERS.get(stands.state, ResourceState.UNKNOWN).number,
        "detail": stands.detail,
        "moving": stands.moving,
        "instances": [
            one for one, copy in zip(shown, copies, strict=True) if on is None or config.groups[copy.group].owned == on
        ],
    }


_WORDS = {GroupState.PENDING: ResourceState.ONLINE_PENDING.value}
_NUMBERS = {
    GroupState.ONLINE: ResourceState.ONLINE,
    GroupState.OFFLINE: ResourceState.OFFLINE,
    GroupState.FAILED: ResourceState.FAILED,
    GroupState.PENDING: ResourceState.ONLINE_PENDING,
}
"""What copies of a resource in different states are together; partly online is otherwise a state of groups alone."""


def instance_on(config: Config, group: Group, node: Node) -> Group | Report:
    """The instance of a parallel group that the node has; the group itself if it is none and the node has it."""
    if not group.parallel:
        return (
            group
            if group.owned == node.id
            else instance_elsewhere(group.name, config.node_name(group.owned), node.name)
        )
    instances = config.instances_of(group.id)
    found = next((each for each in instances if each.owned == node.id), None)
    known = [f"{each.name} on {config.node_name(each.owned)}" for each in instances]
    return found or instance_wanted("group", group.name, known)


def copy_on(config: Config, resource: Resource, node: Node) -> Resource | Report:
    """The same for a resource."""
    found = instance_on(config, config.groups[resource.group], node)
    if isinstance(found, Report) or found.id == resource.group:
        return found if isinstance(found, Report) else resource
    return next(copy for copy in copies_of(config, resource) if copy.group == found.id)

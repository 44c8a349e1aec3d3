"""Eligibility of a node to own a group: the conditions for every assignment and every move to a named node."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.reports import Report, node_is_down, node_is_paused, not_possible_owner, type_missing, type_unusable
from clussvc.state.refusals import instance_on_node, node_is_stopping, replica_out_of_sync
from clussvc.state.replication.sync_set import out_of_sync_reason
from clussvc.state.resources.alternatives import group_owners
from clussvc.state.resources.known_types import is_type_missing
from clussvc.state.resources.unprotected_disks import check_no_fence_awaited
from clussvc.state.result import find_node


def check_can_own(config: Config, group: Group, node_id: NodeId, *, allow_paused: bool = False) -> Report | None:
    """Return the refusal if the node may not own the group, otherwise None.

    ``allow_paused`` is for the previous owner: a paused node keeps its groups, so it may also get one back.
    """
    node = find_node(config, node_id)
    if isinstance(node, Report):
        return node
    if not node.up:
        return node_is_down(node.name, node.down_because)
    if node.stopping:
        return node_is_stopping(node.name)
    if node.paused and not allow_paused:
        return node_is_paused(node.name)
    if refusal := check_no_fence_awaited(config, group):
        return refusal
    return check_possible_owner(config, group, node_id) or check_no_other_instance(config, group, node_id)


def check_no_other_instance(config: Config, group: Group, node_id: NodeId) -> Report | None:
    """Return the refusal if the node has, or is about to get, another instance of the same parallel group."""
    if group.instance_of is None:
        return None
    for other in config.instances_of(group.instance_of):
        if other.id == group.id or other.owned is None:
            continue
        if node_id == other.owned or (other.move is not None and node_id == other.move.to):
            return instance_on_node(group.name, config.node_name(node_id), other.name)
    return None


def check_possible_owner(config: Config, group: Group, node_id: NodeId) -> Report | None:
    """Return the refusal for the first resource of the group that may not run on the node, or None."""
    for resource in config.resources_of(group.id):
        if (behind := out_of_sync_reason(config, resource, node_id)) is not None:
            return replica_out_of_sync(group.name, config.node_name(node_id), behind)
        if is_type_missing(config, node_id, resource):
            if fault := config.nodes[node_id].type_faults.get(resource.type.casefold()):
                return type_unusable(group.name, config.node_name(node_id), resource.type, fault.reason, fault.remedy)
            return type_missing(group.name, config.node_name(node_id), resource.name, resource.type)
        possible = group_owners(config, resource)
        if possible is not None and node_id not in possible:
            names = [config.node_name(owner) for owner in possible]
            return not_possible_owner(group.name, config.node_name(node_id), resource.name, names)
    return None

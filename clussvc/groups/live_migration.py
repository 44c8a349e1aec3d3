"""Live migration: determines which node sends a running resource in a planned move, and which prepares to receive it.

Nothing here permits a node to run a resource. Only the assignment does (docs/decisions/groups.md).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.groups.change_reasons import REASON_BY_CAUSE
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import LiveMigration
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import CONSTRAINT_CAUSES, ResourceState, StateChangeReason
from clussvc.quorum.departure import is_shutting_down
from clussvc.state.resources.known_types import find_type


def migrating_resources(config: Config, group: Group, resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources of a moving group that are live-migrated to its next owner."""
    if group.move is None or group.released or REASON_BY_CAUSE[group.move.cause] is StateChangeReason.FAILOVER:
        return []
    if group.waiting or (group.move.to is None and group.move.cause in CONSTRAINT_CAUSES):
        return []
    target = config.nodes.get(group.move.to) if group.move.to is not None else None
    if (target is not None and target.stopping) or is_shutting_down(config):
        return []  # The target will not be assigned the group, so what it received would be lost.
    return [
        each
        for each in resources
        if each.persistent_state and (info := find_type(config, each.type)) is not None and info.travels
    ]


def migrations(
    config: Config, node: NodeId, by_group: Mapping[GroupId, list[Resource]], before: Mapping[ResourceId, LiveMigration]
) -> dict[ResourceId, LiveMigration]:
    """Return this node's outgoing and incoming migrations in these groups. ``before`` is the previous result."""
    found = {
        resource: each
        for resource, each in before.items()
        if each.address and _is_incoming(config, node, resource, each)
    }
    for group_id, resources in by_group.items():
        group = config.groups[group_id]
        if group.move is None or node not in (group.owned, group.move.to):
            continue
        for resource in migrating_resources(config, group, resources):
            if group.owned == node:
                found[resource.id] = LiveMigration(epoch=group.epoch + 1)
            elif resource.state is not ResourceState.FAILED:
                found[resource.id] = LiveMigration(epoch=group.epoch + 1, address=_address(config, node))
    return found


def _is_incoming(config: Config, node: NodeId, resource_id: ResourceId, migration: LiveMigration) -> bool:
    """Return whether this node owns the resource, or is still due to own it, in the ownership epoch of the
    migration.
    """
    resource = config.resources.get(resource_id)
    if resource is None or not resource.persistent_state:
        return False
    group = config.groups[resource.group]
    if group.move is not None:
        return (group.move.to, group.epoch + 1) == (node, migration.epoch)
    return (group.owned, group.epoch) == (node, migration.epoch)


def _address(config: Config, node: NodeId) -> str:
    own = config.nodes[node].addresses
    return next((own[at] for at in config.internal_positions if at < len(own)), own[0])

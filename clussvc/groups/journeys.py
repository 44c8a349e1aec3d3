"""Resources that keep running through a planned move: which node sends one, and which may get ready for it.

Nothing here gives a right to run anything; that comes with the assignment alone (docs/decisions/live-migration.md).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.groups.reasons import LEAVING
from clussvc.model.config import Config, Group, Resource
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitoring import Journey
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.known_types import find_type


def travellers(config: Config, group: Group, resources: Iterable[Resource]) -> list[Resource]:
    """Those of the resources of a group that are to be sent to its next owner."""
    if group.move is None or group.released or LEAVING[group.move.cause] is StateChangeReason.FAILOVER:
        return []
    return [
        each
        for each in resources
        if each.persistent_state and (info := find_type(config, each.type)) is not None and info.travels
    ]


def journeys(
    config: Config, node: NodeId, by_group: Mapping[GroupId, list[Resource]], before: Mapping[ResourceId, Journey]
) -> dict[ResourceId, Journey]:
    """What leaves this node, and what it expects; ``before`` is the last answer."""
    found = {
        resource: each for resource, each in before.items() if each.address and _comes(config, node, resource, each)
    }
    for group in config.groups.values():
        if group.move is None or node not in (group.owned, group.move.to):
            continue
        for resource in travellers(config, group, by_group.get(group.id, ())):
            if group.owned == node:
                found[resource.id] = Journey(epoch=group.epoch + 1)
            elif resource.state is not ResourceState.FAILED:
                found[resource.id] = Journey(epoch=group.epoch + 1, address=_address(config, node))
    return found


def _comes(config: Config, node: NodeId, resource_id: ResourceId, journey: Journey) -> bool:
    """Whether this node is still to own it under the very next epoch, or does."""
    resource = config.resources.get(resource_id)
    if resource is None or not resource.persistent_state:
        return False
    group = config.groups[resource.group]
    if group.move is not None:
        return (group.move.to, group.epoch + 1) == (node, journey.epoch)
    return (group.owned, group.epoch) == (node, journey.epoch)


def _address(config: Config, node: NodeId) -> str:
    own = config.nodes[node].addresses
    return next((own[at] for at in config.internal_positions if at < len(own)), own[0])

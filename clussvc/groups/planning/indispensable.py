"""Whether excluding a member that cannot use the log would help its groups, or only cause an outage."""

from __future__ import annotations

from collections.abc import Callable

from clussvc.groups.planning.placement import rejection
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState


def is_indispensable(
    config: Config, node: NodeId, state_of: Callable[[Resource], ResourceState] = lambda resource: resource.state
) -> bool:
    """Return whether the node serves a group that no other node could take, and none of its other groups needs the log.

    A group needs the log to start, to move, to fail over, and to change its synchronous set.
    """
    serves_alone = False
    for group in config.groups_owned_by(node):
        resources = list(config.resources_of(group.id))
        states = {state_of(resource) for resource in resources if resource.persistent_state}
        if not states or group.instance_of is not None:
            continue
        online = states == {ResourceState.ONLINE} and group.move is None
        if not _has_other_host(config, resources, node):
            serves_alone |= online
        elif not online or any(resource.in_step for resource in resources):
            return False
    return serves_alone


def holds_movable_group(config: Config, node: NodeId) -> bool:
    """Return whether the node owns a group that should be online, and that another node could take."""
    for group in config.groups_owned_by(node):
        resources = list(config.resources_of(group.id))
        is_wanted = any(resource.persistent_state for resource in resources)
        if is_wanted and group.instance_of is None and _has_other_host(config, resources, node):
            return True
    return False


def _has_other_host(config: Config, resources: list[Resource], node: NodeId) -> bool:
    return any(not rejection(config, resources, other) for other in config.nodes if other != node)

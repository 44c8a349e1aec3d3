"""Members that keep running although they cannot use the log, because excluding them would only cause an outage."""

from __future__ import annotations

from collections.abc import Callable

from clussvc.groups.planning.placement import rejection
from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId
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
        if all(rejection(config, resources, other) for other in config.nodes if other != node):
            serves_alone |= online
        elif not online or any(resource.in_step for resource in resources):
            return False
    return serves_alone

"""The groups in the stop of a node or the shutdown of the cluster: which must stop, and what waits for them."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.facts.nodes.releasing import QuorumEnds
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import MoveCause, ResourceState
from clussvc.quorum.departure import is_shutting_down
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.instances import primary_resource_of
from clussvc.state.updates import MoveGroup


def groups_to_stop(config: Config) -> Iterator[Group]:
    """Yield the owned groups that a shutdown stops. Autonomous instances keep running unless their own node stops."""
    for group in config.groups.values():
        if group.owned is not None and (not group.autonomous or config.nodes[group.owned].stopping):
            yield group


def shutdown_reason(config: Config) -> str:
    """Describe why the nodes that were not asked to stop take part in a shutdown."""
    return QuorumEnds(stopping=tuple(node.name for node in config.nodes.values() if node.stopping))


def shutdown_moves(config: Config) -> Iterator[MoveGroup]:
    """Yield the updates that make the remaining nodes stop and release their groups."""
    because = shutdown_reason(config)
    for group in groups_to_stop(config):
        if group.move is None:
            yield MoveGroup(group=group.id, to=None, cause=MoveCause.NODE_STOPPING, because=because, epoch=group.epoch)


def outlasts_primary(config: Config, group: Group) -> bool:
    """Return whether the group has a replica that must keep running in a shutdown until its primary has stopped.

    Programs may commit while they stop, which blocks without a replica. Afterwards any replica can be promoted.
    """
    if group.instance_of is None or group.move is None or not is_shutting_down(config):
        return False
    primaries = filter(None, (primary_resource_of(config, replica) for replica in config.resources_of(group.id)))
    return any(primary.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING) for primary in primaries)


def awaits_remote_stop(config: Config, node: NodeId) -> bool:
    """Return whether a resource is stopping elsewhere: on a stopping node, in a dependent group, or in a shutdown."""
    stopping = (member.id for member in config.nodes.values() if member.stopping or member.id == node)
    owned = (group for owner in stopping for group in config.groups_owned_by(owner))
    queue = [*(groups_to_stop(config) if is_shutting_down(config) else owned)]
    seen = {group.id for group in queue}
    while queue:
        group = queue.pop()
        states = (resource.state for resource in config.resources_of(group.id))
        if group.owned not in (None, node) and ResourceState.OFFLINE_PENDING in states:
            return True
        first = [dependent for dependent in stopping_dependents(config, group) if dependent.id not in seen]
        seen.update(dependent.id for dependent in first)
        queue += first
    return False

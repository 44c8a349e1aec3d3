"""Dependencies between groups: resources that work only on a node on which a replica of a parallel group runs.

A primary resource promotes the local replica. A reader (READS_REPLICA) checks the local replica, which it names by its
directory, and fails if that replica has no primary.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.groups.promotion import ReplicaNotReady
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.durability import NodeOptions
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.instances import replicas_of, resource_instances
from clussvc.state.resources.known_types import has_capability, type_of

_DIRECTORY: Final = "Folder"


def is_reader(config: Config, resource: Resource) -> bool:
    """Return whether the resource stands for the readers of the local replica."""
    return has_capability(config, resource, Capability.READS_REPLICA)


def replicas_used_by(config: Config, resource: Resource) -> list[Resource]:
    """Return the replicas of which the resource needs one on its own node. Empty for all other resources."""
    if not is_reader(config, resource):
        return replicas_of(config, resource)
    for group in config.parallel_groups:
        for each in config.resources_of(group.id):
            has_directory = each.private.get(_DIRECTORY) == resource.private.get(_DIRECTORY)
            if has_directory and type_of(config, each).property_named(_DIRECTORY) and not is_reader(config, each):
                return resource_instances(config, each)
    return []


def readers_of(config: Config, replicated: ResourceId) -> list[Resource]:
    """Return the readers of the replicas that are the instances of this resource."""
    examples = index_of(config.resources).types
    types = {name for name, example in examples.items() if is_reader(config, config.resources[example])}
    if not types:
        return []
    readers = (resource for resource in config.resources.values() if resource.type in types)
    return [
        reader
        for reader in readers
        if any(replica.instance_of == replicated for replica in replicas_used_by(config, reader))
    ]


def reads_delayed_replica(config: Config, resource: Resource, node: NodeId) -> bool:
    """Return whether the resource is a reader whose replica on that node is delayed."""
    replicas = replicas_used_by(config, resource) if is_reader(config, resource) else []
    return any(NodeOptions.of(each.private, config.node_name(node)).delay_s for each in replicas[:1])


def reader_obstacle(config: Config, resource: Resource, node: NodeId) -> str | None:
    """Return why a reader would have to wait for its replica on that node, or None."""
    replicas = replicas_used_by(config, resource) if is_reader(config, resource) else []
    online = {config.groups[replica.group].owned for replica in replicas if replica.state is ResourceState.ONLINE}
    if not online or node in online:
        return None
    return ReplicaNotReady(node=config.node_name(node), state="not-online")


def replica_groups(config: Config, group: Group) -> list[Group]:
    """Return the parallel groups whose replicas the group's primary resources promote."""
    replicas = (each for resource in config.resources_of(group.id) for each in replicas_of(config, resource))
    parents = dict.fromkeys(config.groups[each.group].instance_of for each in replicas)
    return [config.groups[each] for each in parents if each is not None]

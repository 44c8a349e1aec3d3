"""Chooses the node that runs a server's configuration checker, and builds the request for it."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.networks import properties_on_node
from clussvc.groups.providers import providers_of
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.state.instances import possible_nodes, resource_instances
from clussvc.state.resources.known_types import find_type


def checking_node(config: Config, resource: Resource, here: NodeId) -> NodeId | None:
    """Return the best node that is up: one that runs the resource, else its group's owner, else a possible owner."""
    owners = [config.groups[each.group].owned for each in (resource, *resource_instances(config, resource))]
    running = _running_on(config, resource)
    candidates = [each for each in possible_nodes(config, resource.group) if config.nodes[each].up]
    return min(candidates, key=lambda each: (each not in running, each not in owners, each != here), default=None)


def interface_nodes(config: Config, resource: Resource) -> tuple[list[NodeId], bool]:
    """Return the nodes that run the resource and True, or, if there are none, its possible owners and False."""
    running = [each for each in _running_on(config, resource) if each is not None]
    return running or possible_nodes(config, resource.group), bool(running)


def check_on(config: Config, resource: Resource, node: NodeId, changed: tuple[str, ...] = ()) -> ConfigCheck:
    """Build the request to check a resource's configured values on the given node."""
    info, values = (
        find_type(config, resource.type),
        properties_on_node(config, replace(resource, reload_failure=None), node),
    )
    return ConfigCheck(
        type=resource.type,
        name=resource.name,
        values=complete_private(info, values) if info is not None else values,
        changed=changed,
        providers=providers_of(config, resource, node),
        online=node in _running_on(config, resource),
        node=config.node_name(node),
    )


def _running_on(config: Config, resource: Resource) -> list[NodeId | None]:
    everywhere = (resource, *resource_instances(config, resource))
    return [config.groups[each.group].owned for each in everywhere if each.state is ResourceState.ONLINE]

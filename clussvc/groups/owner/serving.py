"""Whether a group serves clients on its owner, for the resources that attract traffic to that node.

An address comes online before the servers that depend on it, and goes offline after them. A probe port or a BGP route
must do the opposite, so the owner tells these resources when the group as a whole starts and stops serving.
"""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.groups.resources.restart_policy import RESTART_AND_FAIL_OVER
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.constraints.availability import essential_resources
from clussvc.state.resources.dependency import dependents_closure, graph_of
from clussvc.state.resources.known_types import has_capability
from clussvc.state.resources.probe_ports import probe_port_of


def follows_group(config: Config, resource: Resource) -> bool:
    """Return whether the resource needs to know whether its group serves."""
    return has_capability(config, resource, Capability.ATTRACTS_CLIENTS) or bool(probe_port_of(config, resource))


def group_serves(config: Config, resource: Resource, locals_: Mapping[ResourceId, LocalResource]) -> bool:
    """Return whether every resource that clients of this resource's group need is online and not being stopped."""
    needed = needed_by_clients(config, config.groups[resource.group])
    return all(_runs(locals_.get(each.id)) for each in (resource, *needed))


def needed_by_clients(config: Config, group: Group) -> list[Resource]:
    """Return the resources that must be online for the group to serve.

    Clients do not need a network name, whose DNS server may be slow. Nor do they need a resource that neither depends
    on an address nor moves the group when it fails.
    """
    members = list(config.resources_of(group.id))
    addresses = (each.id for each in members if has_capability(config, each, Capability.FLOATING_ADDRESS))
    at_address = set(dependents_closure(graph_of(members), addresses))
    return [
        each
        for each in essential_resources(config, group)
        if not has_capability(config, each, Capability.PUBLISHES_ADDRESSES)
        and (each.id in at_address or each.restart_action == RESTART_AND_FAIL_OVER)
    ]


def _runs(local: LocalResource | None) -> bool:
    return local is not None and local.state is ResourceState.ONLINE and not local.terminating

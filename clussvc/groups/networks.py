"""Client networks that a group needs, and the nodes on which these networks have failed.

A group needs a network if one of its addresses belongs to it: the property Network names the network, or the address is
in its subnet, or Network names the nodes' interface on it. Only networks with the client role count, so the failure of
an internal-only network moves no group.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateLostNetwork
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.model.states import InterfaceState
from clussvc.state.nodes.connectivity import (
    failure_reason,
    interface_states,
    no_problems_reported,
    reported_interface,
)
from clussvc.state.resources.client_networks import network_of
from clussvc.state.resources.known_types import has_capability


def properties_on_node(config: Config, resource: Resource, node: NodeId) -> dict[str, PropertyValue]:
    """Return the private properties as the resource type on the node needs them."""
    return with_interface(config, resource, resource.effective_private, node)


def with_interface(
    config: Config, resource: Resource, values: Mapping[str, PropertyValue], node: NodeId
) -> dict[str, PropertyValue]:
    """Return values of the resource as its type's code gets them, which knows interfaces but no cluster networks.

    If Network names a cluster network, it is replaced by the node's interface on that network. If the node has none, it
    is left empty, so that the subnet selects the interface.
    """
    private = dict(values)
    key = next((name for name in private if name.casefold() == "network"), "")
    if not key or not has_capability(config, resource, Capability.FLOATING_ADDRESS) or node not in config.nodes:
        return private
    network = config.network_named(str(private[key]))
    if network is None:
        return private
    member = config.nodes[node]
    adapter = reported_interface(member, network.position).adapter if network.position < len(member.addresses) else ""
    return {**private, key: adapter}


def client_address(config: Config, node: Node) -> str:
    """Return the node's address on the first network with the client role, or else its first address."""
    positions = (each.position for each in config.all_networks if each.client and each.position < len(node.addresses))
    return node.addresses[min(positions, default=0)]


def peer_addresses(config: Config, resource: Resource, node: NodeId) -> tuple[tuple[str, str], ...]:
    """Return the other nodes' names and addresses if the resource's type needs them.

    Bringing an address online must not make those nodes unreachable. A primary queries their replicas, and a standby
    lets them connect.
    """
    if not has_capability(config, resource, Capability.NEEDS_PEERS):
        return ()
    return tuple(
        (each.name, address) for each in config.nodes.values() if each.id != node for address in each.addresses
    )


def failed_network_nodes(config: Config, resources: Iterable[Resource]) -> dict[NodeId, str]:
    """Return the nodes on which a network that these resources need has failed, each with a description."""
    if no_problems_reported(config):
        return {}
    found: dict[NodeId, str] = {}
    for network in _needed(config, resources):
        for node, state in interface_states(config, network).items():
            if state is InterfaceState.FAILED:
                reason = failure_reason(config, network, node)
                found.setdefault(
                    node, CandidateLostNetwork(node=config.node_name(node), network=network.name, because=reason)
                )
    return found


def doubtful_network_nodes(config: Config, resources: Iterable[Resource]) -> frozenset[NodeId]:
    """Return the nodes on which a needed network has failed or does not reach all other nodes."""
    if no_problems_reported(config):
        return frozenset()
    return frozenset(
        node
        for network in _needed(config, resources)
        for node, state in interface_states(config, network).items()
        if state is not InterfaceState.UP
    )


def _needed(config: Config, resources: Iterable[Resource]) -> list[Network]:
    found = {network.id: network for each in resources if (network := network_of(config, each)) is not None}
    return list(found.values())

"""The client network that a resource needs.

That is the network which its property Network names, whose subnet has its address, or on which the nodes have the
interface of that name.
"""

from __future__ import annotations

import ipaddress

from clussvc.model.config import Config
from clussvc.model.objects.networks import Network
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.state.nodes.connectivity import subnets
from clussvc.state.resources.known_types import type_of


def network_of(config: Config, resource: Resource) -> Network | None:
    """Return the client network that a resource needs, or None if it needs none or the network is unknown."""
    capabilities = type_of(config, resource).capabilities
    if Capability.OWNER_ADDRESS in capabilities:
        return min((each for each in config.all_networks if each.client), key=lambda each: each.position, default=None)
    if Capability.FLOATING_ADDRESS not in capabilities:
        return None
    values = {name.casefold(): value for name, value in resource.private.items()}
    return _find_network(config, str(values.get("network", "")), str(values.get("address", "")))


def client_network_of(config: Config, resource: Resource) -> Network | None:
    """Like :func:`network_of`, but also for an address that is on all its nodes at once, and so does not move."""
    for claim in type_of(config, resource).claims:
        if claim.kind == "address" and claim.everywhere and claim.properties:
            return _find_network(config, "", str(resource.private.get(claim.properties[0], "")).strip())
    return network_of(config, resource)


def _find_network(config: Config, named: str, address: str) -> Network | None:
    clients = [network for network in config.all_networks if network.client]
    for network in clients:
        if named and named.casefold() in (network.name.casefold(), network.id):
            return network
    try:
        wanted = ipaddress.ip_address(address)
    except ValueError:
        return None
    for network in clients:
        if any(wanted in subnet for subnet in subnets(config, network)):
            return network
    for network in clients:
        interfaces = (each for node in config.nodes.values() for each in node.interfaces)
        if named and any(each.position == network.position and each.adapter == named for each in interfaces):
            return network
    return None

"""Load balancers that would use the same network interface, which takes only one packet filter."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from ipaddress import ip_network

from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.suggestions import command
from clussvc.state.farm_state import Farm, farms
from clussvc.state.instances import possible_nodes


def describe(new: Farm, existing: Farm, place: str) -> str:
    """Return why a farm cannot start."""
    return f"Load balancer {new.resource.name!r} cannot use {place}, because {existing.resource.name!r} uses it"


def remedy(new: Farm, existing: Farm) -> str:
    """Return the ways to serve the clients of both farms."""
    name = existing.resource.name
    add_rule = command("nlb", "add-rule", name, 'All PORT TCP Multiple None resource="PROGRAM"')
    return (
        f"An interface takes only one. Set another Interface, or share {name!r}: add {new.properties.address} to its "
        f"VirtualIPAddresses if you need that address, and add a rule: {add_rule}"
    )


def conflicts(config: Config) -> Iterator[tuple[Farm, Farm, str]]:
    """Yield the pairs of farms that share an interface, with that interface, unless both are set to offline."""
    for first, second in itertools.combinations(farms(config), 2):
        for node in config.nodes.values() if first.wanted or second.wanted else ():
            interface = _interface(config, first, node)
            if interface and interface == _interface(config, second, node):
                yield first, second, f"{interface} on {node.name}"
                break


def _interface(config: Config, farm: Farm, node: Node) -> str:
    """Describe the interface that the farm uses on the node, or return an empty string if it has no host there."""
    if farm.properties.host(node.name) is None or node.id not in possible_nodes(config, farm.resource.group):
        return ""
    if name := farm.properties.interface_on(node.name):
        return name
    address = farm.properties.cluster.address
    for reported in sorted(node.interfaces, key=lambda interface: -interface.prefix):
        if reported.adapter and reported.prefix:
            subnet = ip_network(f"{reported.address.partition('%')[0]}/{reported.prefix}", strict=False)
            if address.address in subnet:
                return reported.adapter
    return f"the interface for {ip_network(address.text(), strict=False)}"

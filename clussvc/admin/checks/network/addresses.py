"""Validation of the IP addresses that an administrator gives to nodes."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.state.hooks.views import ClusterView
from clussvc.state.resources.addresses import address_of, parse_address


def node_refusal(config: Config, name: str, addresses: tuple[str, ...], port: int) -> str:
    """Return why a node cannot listen on these addresses, as a clause. Empty if no conflict is known."""
    for address in addresses:
        for node in config.nodes.values():
            if node.name.casefold() != name.casefold() and address in node.addresses and port == node.port:
                return f"{address} is the address of node {node.name}"
        for resource in ClusterView(config).resources(ADDRESS_KIND):
            if (existing := address_of(resource)) is not None and existing == parse_address(address):
                return f"{address} belongs to resource {resource.name!r}, which moves between nodes"
    return ""

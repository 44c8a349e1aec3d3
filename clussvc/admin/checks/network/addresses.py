"""Validation of the IP addresses that an administrator gives to nodes."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from clussvc.model.config import Config
from clussvc.model.reports import Report, bad_argument
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.state.apply.network.networks import check_on_internal_network
from clussvc.state.hooks.views import ClusterView
from clussvc.state.resources.addresses import address_of, parse_address


def new_address_refusal(config: Config, name: str, addresses: Sequence[str], port: int) -> Report | None:
    """Refuse the addresses with which a new node could not join."""
    parsed: list[str] = []
    for text in addresses:
        try:
            address = ipaddress.ip_address(text)
        except ValueError:
            return bad_argument("{address!r} is not an IP address; give one of the new machine.", address=text[:80])
        if address.is_multicast or address.is_unspecified:
            return bad_argument("{address} cannot belong to a machine; give one of the new machine.", address=text)
        if str(address) in parsed:
            return bad_argument("{address} is given twice; give one address for each network.", address=text)
        parsed.append(str(address))
    if taken := node_refusal(config, name, tuple(parsed), port):
        return bad_argument("{problem}; give an address of the new machine.", problem=taken)
    return check_on_internal_network(config, tuple(parsed))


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

"""Checks of the addresses that an administrator gives to resources.

These mistakes would otherwise show only when the resource is brought online, as a failure on one node after another.
``apply`` accepts such values, because stored configurations may have them.
"""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Network, ip_network

from clussvc.model.messages import Message
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, ResourceView
from clussvc.state.resources.addresses import (
    Address,
    address_of,
    configured_prefix,
    foreign_address_warning,
    has_host_prefix,
    parse_address,
    subnet_around,
)


def address_verdicts(change: Change) -> Iterator[Verdict]:
    """Judge the address and its prefix. Validation finds a conflict by the resource's claims instead."""
    resource, address = change.new, address_of(change.new)
    is_set = change.sets("Address", "SubnetMask", "PrefixLength", "Network")
    prefix_name = "PrefixLength" if "PrefixLength" in resource.stored else "SubnetMask"
    if address is None:
        return
    subnet = subnet_around(resource.cluster, address)
    is_routed = any(len(network) > 1 for network in resource.cluster.networks)
    if is_routed and (is_set or change.is_validation) and (warning := foreign_address_warning(resource)):
        yield Verdict.warning(warning, "Correct its Address if it is mistyped.", code="address-outside-networks")
    if not is_set:
        return
    if user := _user_of(resource, address):
        sentence = Message(
            "Resource {resource!r} cannot have the address {address}: {reason}. Choose a free address.",
            resource=resource.name,
            address=address,
            reason=user,
        )
        yield Verdict.refusal("", sentence, code="address-in-use")
    special = (subnet.network_address, subnet.broadcast_address) if isinstance(subnet, IPv4Network) else ()
    if subnet is not None and address in special and subnet.prefixlen < 31:
        yield Verdict.refusal(
            "Address", f"{address} is the network or broadcast address of {subnet}, not a host address"
        )
    yield from _lost_routes(resource, address)
    if subnet and not has_host_prefix(resource) and configured_prefix(resource) not in (None, subnet.prefixlen):
        used = subnet.netmask if subnet.version == 4 else subnet.prefixlen
        yield Verdict.note(
            f"{prefix_name} of resource {resource.name!r} differs from the nodes' subnet {subnet}; {address} will use "
            f"{used}."
        )


def _user_of(resource: ResourceView, address: Address) -> str:
    for node in resource.cluster.nodes:
        if address in map(parse_address, node.addresses):
            return (
                f"it is the node address of {node.name}. A resource's address moves between nodes, so no machine may "
                "have it as its own"
            )
    for other in resource.cluster.resources(resource.type):
        if other != resource and address_of(other) == address:
            return f"resource {other.name!r} of group {other.group!r} already uses it"
    return ""


def _lost_routes(resource: ResourceView, address: Address) -> Iterator[Verdict]:
    """Refuse an address with an explicit Network if it would cut a possible owner off from other nodes.

    That happens if the owner has no interface in the address's subnet, but another node's address is in that subnet.
    """
    prefix = configured_prefix(resource) or (64 if address.version == 6 else None)
    if not resource.text("Network") or prefix is None or prefix > address.max_prefixlen:
        return
    subnet = ip_network((address, prefix), strict=False)
    for owner in resource.possible_owners:
        if not owner.subnets or any(address in own for own in owner.subnets):
            continue
        narrower = [own for own in owner.subnets if own.prefixlen > prefix]
        for node in resource.cluster.nodes:
            for peer in filter(None, map(parse_address, node.addresses)):
                if node != owner and peer in subnet and not any(peer in own for own in narrower):
                    reason = (
                        f"{owner.name} is not in the subnet {subnet}, so {address}/{prefix} would cut it off from"
                        f" {node.name} ({peer}). Leave Network empty, or first remove {owner.name} from the possible"
                        " owners"
                    )
                    yield Verdict.refusal("Network", reason)
                    return

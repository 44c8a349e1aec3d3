"""The floating address of a resource, and how it relates to the nodes' subnets."""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address

from clussvc.model.settings import RESOURCES_MAX
from clussvc.state.hooks.views import ClusterView, ResourceView, Subnet

Address = IPv4Address | IPv6Address


@lru_cache(RESOURCES_MAX)
def parse_address(text: str) -> Address | None:
    """Return the address without its zone; None for any other text."""
    try:
        return ip_address(text.partition("%")[0])
    except ValueError:
        return None


def address_of(resource: ResourceView) -> Address | None:
    """Return the valid Address of an address resource."""
    return parse_address(resource.text("Address"))


def configured_prefix(resource: ResourceView) -> int | None:
    """Return the prefix length that is set in the resource's properties."""
    from clussvc.state.resources.value_rules import prefix_length  # Monitors do not need its imports.

    length = resource.stored.get("PrefixLength")
    return length if isinstance(length, int) else prefix_length(resource.text("SubnetMask"))


def has_host_prefix(resource: ResourceView) -> bool:
    """Return whether the address has the prefix length 32 or 128, and so needs no subnet."""
    return configured_prefix(resource) == (128 if "PrefixLength" in resource.stored else 32)


def needs_subnet(resource: ResourceView) -> bool:
    """Return whether only a node with another address in the same subnet can have this one."""
    return address_of(resource) is not None and not resource.text("Network") and not has_host_prefix(resource)


def subnet_around(cluster: ClusterView, address: Address) -> Subnet | None:
    """Return the narrowest subnet reported by the nodes that contains the address."""
    known = (subnet for network in cluster.networks for subnet in network)
    fitting = [subnet for subnet in known if address in subnet and subnet.prefixlen < subnet.max_prefixlen]
    return max(fitting, key=lambda subnet: subnet.prefixlen, default=None)


def foreign_address_warning(resource: ResourceView) -> str:
    """Return a warning if the address needs a subnet that the cluster does not know. A node may have further ones."""
    address = address_of(resource)
    known = sorted({str(subnet) for network in resource.cluster.networks for subnet in network})
    if address is None or not known or not needs_subnet(resource) or subnet_around(resource.cluster, address):
        return ""
    return (
        f"The address {address} of {resource.name} is on none of the cluster's networks ({', '.join(known)}). "
        "It can come online only on a node that has another address in the same subnet."
    )

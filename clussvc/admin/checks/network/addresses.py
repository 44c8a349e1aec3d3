"""Validation of the IP addresses that an administrator gives to resources and nodes.

These mistakes would otherwise show only when the resource is brought online, as a failure on one node after another.
``apply`` accepts such values, because earlier releases did and all nodes must agree on every log entry.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network

from clussvc.global_update.checks.addresses import parse_address
from clussvc.membership.connectivity import subnet_of, subnets
from clussvc.model.config import Config, Node, Resource
from clussvc.model.messages import Message, Suggestion
from clussvc.model.reports import Report, bad_property
from clussvc.resources.value_rules import prefix_length

_VERSIONS = {"IP Address": 4, "IPv6 Address": 6}
_STATUS_ADDRESS_IN_USE = 5057
"""ERROR_CLUSTER_IPADDR_IN_USE: the cluster IP address is already in use."""


def address_refusal(config: Config, resource: Resource) -> Report | None:
    """Return a refusal if the resource, with its new values, cannot have its address. None if it can or has none."""
    owner = f"resource {resource.name!r}"
    if config.level < 2 and has_host_prefix(resource):
        reason = Message(
            "a host prefix needs functional level 2; upgrade all nodes, then run '{command}'",
            command=Suggestion("upgrade finish"),
        )
        return bad_property(owner, "SubnetMask" if _VERSIONS[resource.type] == 4 else "PrefixLength", reason)
    address = _address(resource)
    if address is None:
        return None
    for node in config.nodes.values():
        if address in map(parse_address, node.addresses):
            return _address_in_use(
                resource,
                address,
                f"it is the node address of {node.name}. A resource's address moves between nodes, so no machine may "
                "have it as its own",
            )
    for other in config.resources.values():
        if other.id != resource.id and other.instance_of is None and _address(other) == address:
            group = config.groups[other.group].name
            return _address_in_use(resource, address, f"resource {other.name!r} of group {group!r} already uses it")
    subnet = _subnet(config, address)
    special = (subnet.network_address, subnet.broadcast_address) if isinstance(subnet, IPv4Network) else ()
    if subnet is not None and address in special and subnet.prefixlen < 31:
        return bad_property(
            owner, "Address", f"{address} is the network or broadcast address of {subnet}, not a host address"
        )
    return _routing_refusal(config, resource, address)


def _routing_refusal(config: Config, resource: Resource, address: IPv4Address | IPv6Address) -> Report | None:
    """Refuse an address with an explicit Network if it would cut a possible owner off from other nodes.

    That happens if the owner has no interface in the address's subnet, but another node's address is in that subnet.
    """
    prefix = _configured_prefix(resource) or (64 if address.version == 6 else None)
    if not resource.private.get("Network") or prefix is None or prefix > address.max_prefixlen:
        return None
    subnet = ip_network((address, prefix), strict=False)
    for owner in config.nodes.values():
        own = [found for each in owner.interfaces if each.prefix and (found := subnet_of(each.address, each.prefix))]
        possible = resource.possible_owners is None or owner.id in resource.possible_owners
        if not possible or not own or any(address in each for each in own):
            continue
        narrower = [each for each in own if each.prefixlen > prefix]
        for node in config.nodes.values():
            for peer in filter(None, map(parse_address, node.addresses)):
                if node.id != owner.id and peer in subnet and not any(peer in each for each in narrower):
                    reason = (
                        f"{owner.name} is not in the subnet {subnet}, so {address}/{prefix} would cut it off from"
                        f" {node.name} ({peer}). Leave Network empty, or first remove {owner.name} from the possible"
                        " owners"
                    )
                    return bad_property(f"resource {resource.name!r}", "Network", reason)
    return None


def node_refusal(config: Config, name: str, addresses: tuple[str, ...], port: int) -> str:
    """Return why a node cannot listen on these addresses, as a clause. Empty if no conflict is known."""
    for address in addresses:
        for node in config.nodes.values():
            if node.name.casefold() != name.casefold() and address in node.addresses and port == node.port:
                return f"{address} is the address of node {node.name}"
        for resource in config.resources.values():
            if (existing := _address(resource)) is not None and existing == parse_address(address):
                return f"{address} belongs to resource {resource.name!r}, which moves between nodes"
    return ""


def address_notes(config: Config, resource: Resource) -> list[str]:
    """Return a warning if the resource's SubnetMask or PrefixLength differs from that of the nodes' subnet, or if an
    address in a routed cluster is in none of the subnets.
    """
    if is_routed(config) and (warning := foreign_address_warning(config, resource)):
        return [warning]
    address = _address(resource)
    subnet = _subnet(config, address) if address is not None else None
    if subnet is None or has_host_prefix(resource) or _configured_prefix(resource) in (None, subnet.prefixlen):
        return []
    name, existing = ("SubnetMask", subnet.netmask) if subnet.version == 4 else ("PrefixLength", subnet.prefixlen)
    return [
        f"{name} of resource {resource.name!r} differs from the nodes' subnet {subnet}; {address} will use {existing}."
    ]


def foreign_address_warning(config: Config, resource: Resource) -> str:
    """Return a warning if the address is on none of the cluster's networks, and the resource names no interface.

    It is no refusal, because a node may have interfaces that the cluster does not use.
    """
    address = _address(resource)
    known = {str(subnet) for network in config.all_networks for subnet in subnets(config, network)}
    if address is None or not known or resource.private.get("Network") or _subnet(config, address) is not None:
        return ""
    if has_host_prefix(resource):
        return ""
    return (
        f"The address {address} of {resource.name} is on none of the cluster's networks ({', '.join(sorted(known))}). "
        "It can come online only on a node that has another address in the same subnet."
    )


def is_routed(config: Config) -> bool:
    """Return whether one of the cluster's networks consists of several subnets."""
    return any(len(subnets(config, network)) > 1 for network in config.all_networks)


def is_outside_subnets_of(config: Config, resource: Resource, node: Node) -> bool:
    """Return whether the resource is an address that needs a subnet which only other nodes have reported."""
    address = _address(resource)
    if address is None or resource.private.get("Network") or has_host_prefix(resource):
        return False
    own = [found for each in node.interfaces if each.prefix and (found := subnet_of(each.address, each.prefix))]
    return bool(own) and _subnet(config, address) is not None and not any(address in each for each in own)


def has_host_prefix(resource: Resource) -> bool:
    """Return whether the resource is an address with the prefix length 32 or 128, which needs no subnet."""
    return resource.type in _VERSIONS and _configured_prefix(resource) == (32 if _VERSIONS[resource.type] == 4 else 128)


def _address(resource: Resource) -> IPv4Address | IPv6Address | None:
    found = parse_address(str(resource.private.get("Address", "")).strip()) if resource.type in _VERSIONS else None
    return found if found is not None and found.version == _VERSIONS[resource.type] else None


def _configured_prefix(resource: Resource) -> int | None:
    """Return the prefix length that is set in the resource's properties."""
    if _VERSIONS[resource.type] == 4:
        return prefix_length(str(resource.private.get("SubnetMask", "")))
    length = resource.private.get("PrefixLength")
    return length if isinstance(length, int) else None


def _subnet(config: Config, address: IPv4Address | IPv6Address) -> IPv4Network | IPv6Network | None:
    """Return the narrowest subnet reported by the nodes that contains the address."""
    known = (subnet for network in config.all_networks for subnet in subnets(config, network))
    fitting = [subnet for subnet in known if address in subnet and subnet.prefixlen < subnet.max_prefixlen]
    return max(fitting, key=lambda each: each.prefixlen, default=None)


def _address_in_use(resource: Resource, address: IPv4Address | IPv6Address, reason: str) -> Report:
    return Report.of(
        "address-in-use",
        _STATUS_ADDRESS_IN_USE,
        "Resource {resource!r} cannot have the address {address}: {reason}. Choose a free address. Nothing was"
        " changed.",
        resource=resource.name,
        address=address,
        reason=reason,
    )

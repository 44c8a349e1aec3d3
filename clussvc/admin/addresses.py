"""Whether the address that an administrator gives a resource can be one, by what the cluster knows.

What is wrong here would show only when the resource is brought online, as an error of one node after the other. The log
takes such values all the same: earlier releases did, and all nodes must agree about every entry.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from clussvc.membership.connectivity import subnet_of, subnets
from clussvc.model.config import Config, Resource
from clussvc.model.reports import Report, bad_property
from clussvc.resources.value_rules import prefix_length

_VERSIONS = {"IP Address": 4, "IPv6 Address": 6}
_STATUS_DUPLICATE_ADDRESS = 5057
"""ERROR_CLUSTER_IPADDR_IN_USE: the cluster IP address is already in use."""


def address_refusal(config: Config, resource: Resource) -> Report | None:
    """Why the resource, as it is to be, cannot have its address; None: it can, or it has none yet."""
    address = _address(resource)
    if address is None:
        return None
    owner = f"resource {resource.name!r}"
    for node in config.nodes.values():
        if address in map(_read, node.addresses):
            return _taken(
                resource,
                address,
                f"it is how the other nodes reach {node.name}. The address of a resource moves from node to node, so it"
                " must be one that no machine has for itself",
            )
    for other in config.resources.values():
        if other.id != resource.id and other.instance_of is None and _address(other) == address:
            group = config.groups[other.group].name
            return _taken(resource, address, f"resource {other.name!r} of group {group!r} has it")
    subnet = _subnet(config, address)
    if isinstance(subnet, IPv4Network) and _typed(resource) == 32:
        why = f"it is the mask of a single address; {address} lies in {subnet}, so set SubnetMask={subnet.netmask}"
        return bad_property(owner, "SubnetMask", why)
    special = (subnet.network_address, subnet.broadcast_address) if isinstance(subnet, IPv4Network) else ()
    if subnet is not None and address in special and subnet.prefixlen < 31:
        return bad_property(
            owner, "Address", f"{address} is the network or broadcast address of {subnet}, not a host's"
        )
    return _cut_off_refusal(config, resource, address)


def _cut_off_refusal(config: Config, resource: Resource, address: IPv4Address | IPv6Address) -> Report | None:
    """Refuse to force an address onto a node outside its subnet if other nodes live in that subnet."""
    typed = _typed(resource) or (64 if address.version == 6 else None)
    if not resource.private.get("Network") or typed is None or typed > address.max_prefixlen:
        return None
    subnet = ip_network((address, typed), strict=False)
    for owner in config.nodes.values():
        own = [found for each in owner.interfaces if each.prefix and (found := subnet_of(each.address, each.prefix))]
        possible = resource.possible_owners is None or owner.id in resource.possible_owners
        if not possible or not own or any(address in each for each in own):
            continue
        narrower = [each for each in own if each.prefixlen > typed]
        for node in config.nodes.values():
            for peer in filter(None, map(_read, node.addresses)):
                if node.id != owner.id and peer in subnet and not any(peer in each for each in narrower):
                    why = (
                        f"{owner.name} is not in the subnet {subnet}, so {address}/{typed} would cut it off from"
                        f" {node.name} ({peer}). Leave Network empty, or first remove {owner.name} from the possible"
                        " owners"
                    )
                    return bad_property(f"resource {resource.name!r}", "Network", why)
    return None


def node_refusal(config: Config, name: str, addresses: tuple[str, ...], port: int) -> str:
    """Why a node cannot listen there, as the end of a sentence; empty: it can, as far as the cluster knows."""
    for address in addresses:
        for node in config.nodes.values():
            if node.name.casefold() != name.casefold() and address in node.addresses and port == node.port:
                return f"{address} is the address of node {node.name}"
        for resource in config.resources.values():
            if (theirs := _address(resource)) is not None and theirs == _read(address):
                return f"{address} belongs to resource {resource.name!r}, which moves from node to node"
    return ""


def address_notes(config: Config, resource: Resource) -> list[str]:
    """What the administrator should know of an address that can be."""
    address = _address(resource)
    subnet = _subnet(config, address) if address is not None else None
    if subnet is None or _typed(resource) in (None, subnet.prefixlen):
        return []
    name, theirs = ("SubnetMask", subnet.netmask) if subnet.version == 4 else ("PrefixLength", subnet.prefixlen)
    return [
        f"{name} of resource {resource.name!r} is not that of the nodes, which have {subnet} there: {address} gets"
        f" theirs, {theirs}."
    ]


def _address(resource: Resource) -> IPv4Address | IPv6Address | None:
    found = _read(str(resource.private.get("Address", "")).strip()) if resource.type in _VERSIONS else None
    return found if found is not None and found.version == _VERSIONS[resource.type] else None


def _read(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text.partition("%")[0])
    except ValueError:
        return None


def _typed(resource: Resource) -> int | None:
    """The length of the prefix that was typed."""
    if _VERSIONS[resource.type] == 4:
        return prefix_length(str(resource.private.get("SubnetMask", "")))
    length = resource.private.get("PrefixLength")
    return length if isinstance(length, int) else None


def _subnet(config: Config, address: IPv4Address | IPv6Address) -> IPv4Network | IPv6Network | None:
    """The narrowest subnet of the nodes in which the address lies, as far as they have told."""
    known = (subnet for network in config.all_networks for subnet in subnets(config, network))
    fitting = [subnet for subnet in known if address in subnet and subnet.prefixlen < subnet.max_prefixlen]
    return max(fitting, key=lambda each: each.prefixlen, default=None)


def _taken(resource: Resource, address: IPv4Address | IPv6Address, why: str) -> Report:
    return Report(
        code="address-in-use",
        status=_STATUS_DUPLICATE_ADDRESS,
        message=f"Resource {resource.name!r} cannot have the address {address}: {why}. Choose one that is free. Nothing"
        " was changed.",
    )

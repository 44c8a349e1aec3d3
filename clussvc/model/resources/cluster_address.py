"""The cluster's own address and name: ordinary resources in the Cluster Group, recognized by their MSCS names."""

from __future__ import annotations

import contextlib
import re
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from typing import Final

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RESET_CONNECTIONS

ADDRESS_RESOURCE: Final = "Cluster IP Address"
"""Further addresses, as for other subnets, have names that begin like this."""
NAME_RESOURCE: Final = "Cluster Name"
NAME_TYPE: Final = "Network Name"
ADDRESS_TYPES: Final = {4: "IP Address", 6: "IPv6 Address"}

Interface = IPv4Interface | IPv6Interface


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterHosts:
    """The addresses at which every node listens, and the lower-case names that its certificate also covers."""

    addresses: tuple[str, ...] = ()
    names: tuple[str, ...] = ()


def address_resources(config: Config) -> list[Resource]:
    """Return the resources of the cluster's addresses."""
    members = config.resources_of(config.default_group) if config.default_group else ()
    named = (resource for resource in members if resource.name.casefold().startswith(ADDRESS_RESOURCE.casefold()))
    return [resource for resource in named if resource.type in ADDRESS_TYPES.values()]


def name_resource(config: Config) -> Resource | None:
    """Return the resource of the cluster's network name."""
    resource = config.resource_named(NAME_RESOURCE)
    if resource is None or resource.group != config.default_group or resource.type != NAME_TYPE:
        return None
    return resource


def cluster_hosts(config: Config) -> ClusterHosts:
    """Return the configured addresses and names, whether or not they are online."""
    addresses = []
    for resource in address_resources(config):
        with contextlib.suppress(ValueError):
            addresses.append(str(ip_address(str(resource.private.get("Address")).strip())))
    named = name_resource(config)
    values = named.private if named else {}
    aliases = values.get("Aliases")
    labels = (values.get("Name"), *(aliases if isinstance(aliases, tuple) else ()))
    names = [str(label).lower() for label in labels if label]
    if values.get("DnsSuffix"):
        names += [f"{name}.{values['DnsSuffix']}".lower() for name in names]
    return ClusterHosts(addresses=tuple(addresses), names=tuple(names))


def parse_cluster_address(text: str) -> Interface:
    """Parse ADDRESS/PREFIX or ADDRESS/MASK. Raises ClusterError(``bad-argument``)."""
    if "/" in text:
        with contextlib.suppress(ValueError):
            return ip_interface(text.strip())
    message = f"The cluster address {text[:80]!r} is not an address with a prefix length or mask, as in 192.0.2.10/24."
    raise ClusterError("bad-argument", message)


def address_values(address: Interface, interface: str) -> dict[str, PropertyValue]:
    """Return the private properties of the address. Its connections are reset so that clients notice a failover."""
    values: dict[str, PropertyValue] = {"Address": str(address.ip), RESET_CONNECTIONS: 1}
    if address.version == 4:
        values["SubnetMask"] = str(address.netmask)
    else:
        values["PrefixLength"] = address.network.prefixlen
    if interface:
        values["Network"] = interface
    return values


def host_name_of(cluster: str) -> str:
    """Return the default network name. A cluster's name may have characters that a host name may not."""
    label = re.sub(r"[^A-Za-z0-9-]+", "-", cluster.partition(".")[0])[:63].strip("-")
    return label if label and not label.isdecimal() else f"cluster{label}"[:63]

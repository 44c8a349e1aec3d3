"""What a cluster's configuration needs from the machine of one node."""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Iterable, Iterator, Mapping
from itertools import product

from clussvc.diagnostics.validate.host.facts import Needs, Port, ServerFile
from clussvc.diagnostics.validate.host.server_files import CHECKED_SERVERS, server_files
from clussvc.diagnostics.validate.host.servers import SERVERS
from clussvc.groups.providers import mount_point_of
from clussvc.membership.fence_levels import fence_levels
from clussvc.model.config import Config, Node, Resource
from clussvc.model.resources.resource_type import claimed, complete_private
from clussvc.model.resources.traits import Capability
from clussvc.resources.known_types import find_type, has_capability, type_of
from clussvc.resources.probe_ports import CLUSTER_PORTS, probe_port_of


def node_ports(address: str, port: int, peers: tuple[str, ...]) -> Iterator[Port]:
    """Yield the ports at which a node is reached by its peers on one network."""
    for protocol, purpose in (("udp", "heartbeats"), ("tcp", "connections between nodes")):
        yield Port(protocol=protocol, number=port, purpose=purpose, address=address, sources=peers)


def admin_ports(address: str, port: int) -> list[Port]:
    """Return the port for remote administration, unless it is disabled."""
    return [Port(protocol="tcp", number=port, purpose="remote administration", address=address)] if port else []


def node_needs(config: Config, node: Node, *, admin_port: int, watchdog: str, self_fence: bool) -> Needs:
    """Return the needs of the cluster service, and of the resources that the node may own."""
    resources = [
        each
        for each in config.resources.values()
        if each.instance_of is None and (each.possible_owners is None or node.id in each.possible_owners)
    ]
    floating: dict[str, list[str]] = {}
    for each in (each for each in resources if has_capability(config, each, Capability.FLOATING_ADDRESS)):
        floating.setdefault(each.group, []).extend(_addresses(config, each))
    ports = [*_cluster_ports(config, node), *admin_ports(node.addresses[0], admin_port)]
    ports += (port for each in resources for port in _probe_ports(config, node, each))
    ports += (port for each in resources if each.type == "BGP Speaker" for port in _bfd_ports(config, node, each))
    units, servers, by_user = {}, {}, {user: name for name, server in SERVERS.items() for user in server.users}
    files: list[ServerFile] = []
    for each in resources:
        values = _values(config, each)
        if each.type == "Generic Service" and values.get("ServiceName"):
            units[str(values["ServiceName"])] = each.name
        if server := by_user.get(str(values.get("ScriptFilepath", each.type)).rpartition("/")[2]):
            servers[server] = each.name
            if server in CHECKED_SERVERS:
                files += server_files(server, values, mount_point_of(config, each, node.id))
        if number := _port_number(values.get("Port", type_of(config, each).fixed_port)):
            addresses = node.addresses[:1] if each.type == "PostgreSQL Copy" else floating.get(each.group, ())
            if server or each.type == "Container":
                ports += (Port(protocol="tcp", number=number, purpose=each.name, address=one) for one in addresses)
        if each.type == "NFS Share":
            ports += _nfs_version3_ports(each.name, values, floating.get(each.group, ()))
    return Needs(
        ports=tuple(ports),
        floating=tuple(address for addresses in floating.values() for address in addresses),
        units=units,
        servers=servers,
        files=tuple(dict.fromkeys(files)),
        watchdog=watchdog,
        fenced=self_fence or bool(fence_levels(config, node.id)),
    )


def _nfs_version3_ports(name: str, values: Mapping[str, object], addresses: Iterable[str]) -> Iterator[Port]:
    versions = values.get("Versions")
    if isinstance(versions, tuple) and "3" in versions:
        numbers = [111, 20_048, *([4045] if values.get("GracePeriod") and values.get("Version3Locks", 1) else [])]
        for address, number in product(addresses, numbers):
            yield Port(protocol="tcp", number=number, purpose=name, address=address)
            yield Port(protocol="udp", number=number, purpose=name, address=address)


def _cluster_ports(config: Config, node: Node) -> Iterator[Port]:
    for at in (at for at in config.internal_positions if node.addresses[at:]):
        peers = (each.addresses[at] for each in config.nodes.values() if each.id != node.id and each.addresses[at:])
        yield from node_ports(node.addresses[at], node.port, tuple(peers))
    for name, value in config.private.items():
        if (purpose := CLUSTER_PORTS.get(name.casefold())) and (number := _port_number(value)):
            yield Port(protocol="tcp", number=number, purpose=purpose, address=node.addresses[0])


def _probe_ports(config: Config, node: Node, resource: Resource) -> Iterator[Port]:
    """Yield the probe port at the floating address and at the node's own, because load balancers use either."""
    if number := probe_port_of(config, resource):
        own = [each for each in node.addresses if (":" in each) == (resource.type == "IPv6 Address")]
        for address in (*_addresses(config, resource), *own[:1]):
            yield Port(protocol="tcp", number=number, purpose=f"probe port of {resource.name}", address=address)


def _bfd_ports(config: Config, node: Node, speaker: Resource) -> Iterator[Port]:
    """Yield the port of BFD. BGP needs none, because the node can open its sessions itself."""
    if _values(config, speaker).get("BfdInterval"):
        yield Port(protocol="udp", number=3784, purpose=f"BFD of {speaker.name}", address=node.addresses[0])


def _values(config: Config, resource: Resource) -> Mapping[str, object]:
    declared = find_type(config, resource.type)
    return complete_private(declared, resource.private) if declared else resource.private


def _addresses(config: Config, resource: Resource) -> Iterator[str]:
    declared = find_type(config, resource.type)
    for claim, text in claimed(declared, resource.private) if declared else ():
        with contextlib.suppress(ValueError):
            if claim.kind == "address":
                yield str(ipaddress.ip_address(text))


def _port_number(value: object) -> int:
    return int(str(value)) if str(value).isdecimal() else 0

"""What a cluster's configuration needs from the machine of one node."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from clussvc.diagnostics.validate.host.facts import Needs, Port
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.traits import Capability
from clussvc.state.hooks.calls import CallHook, call_for_each
from clussvc.state.hooks.results import HostServer
from clussvc.state.hooks.views import ClusterView, ResourceView
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.resources.known_types import has_capability
from clussvc.state.resources.probe_ports import CLUSTER_PORTS


def node_ports(address: str, port: int, peers: tuple[str, ...]) -> Iterator[Port]:
    """Yield the ports at which a node is reached by its peers on one network."""
    for protocol, purpose in (("udp", "heartbeats"), ("tcp", "connections between nodes")):
        yield Port(protocol=protocol, number=port, purpose=purpose, address=address, sources=peers)


def admin_ports(address: str, port: int) -> list[Port]:
    """Return the port for remote administration, unless it is disabled."""
    return [Port(protocol="tcp", number=port, purpose="remote administration", address=address)] if port else []


def node_needs(config: Config, node: Node, call_hook: CallHook, groups: Collection[str] = ()) -> Needs:
    """Return the needs of the cluster's protocols and the resources that the node may own, or only of ``groups``."""
    cluster = ClusterView(config)
    resources = [
        each
        for each in config.resources.values()
        if each.instance_of is None and (each.possible_owners is None or node.id in each.possible_owners)
        if not groups or each.group in groups
    ]
    floating: dict[str, list[str]] = {}
    for resource in resources:
        if has_capability(config, resource, Capability.FLOATING_ADDRESS):
            floating.setdefault(resource.group, []).extend(ResourceView(cluster, resource).claimed("address"))
    ports = [] if groups else list(_cluster_ports(config, node))
    unknown: dict[str, str] = {}
    units: dict[str, str] = {}
    servers: dict[str, HostServer] = {}
    packages: dict[str, str] = {}
    settings: dict[str, int] = {}
    for resource, answer in call_for_each(call_hook, config, "host_needs", resources, node.name):
        needs = answer.needs
        for port in (port for port in needs.ports if port.number):
            for address in port.addresses or floating.get(resource.group, ()):
                purpose = port.purpose or resource.name
                ports.append(Port(protocol=port.protocol, number=port.number, purpose=purpose, address=address))
        units |= dict.fromkeys(needs.units, resource.name)
        packages |= needs.packages
        settings |= {name: max(value, settings.get(name, value)) for name, value in needs.kernel_settings.items()}
        if needs.server is not None:
            servers[resource.name] = _with_absolute_paths(needs.server, ResourceView(cluster, resource))
        if answer.error:
            unknown[resource.type] = f"the type {resource.type}: {answer.error}"
    return Needs(
        ports=tuple(ports),
        floating=tuple(address for addresses in floating.values() for address in addresses),
        units=units,
        servers=servers,
        packages=packages,
        kernel_settings=settings,
        unknown=tuple(unknown.values()),
        fenced=bool(fence_levels(config, node.id)),
    )


def _with_absolute_paths(server: HostServer, resource: ResourceView) -> HostServer:
    directories = tuple(filter(None, map(resource.path, server.directories)))
    return replace(server, directories=directories, files=tuple(filter(None, map(resource.path, server.files))))


def _cluster_ports(config: Config, node: Node) -> Iterator[Port]:
    for at in (at for at in config.internal_positions if node.addresses[at:]):
        peers = (each.addresses[at] for each in config.nodes.values() if each.id != node.id and each.addresses[at:])
        yield from node_ports(node.addresses[at], node.port, tuple(peers))
    for name, value in config.private.items():
        if (purpose := CLUSTER_PORTS.get(name.casefold())) and (number := _port_number(value)):
            yield Port(protocol="tcp", number=number, purpose=purpose, address=node.addresses[0])


def _port_number(value: object) -> int:
    return int(str(value)) if str(value).isdecimal() else 0

"""The addresses with ResetConnections, and the state of each according to the replicated log."""

from __future__ import annotations

import contextlib
from ipaddress import IPv4Address, IPv6Address, ip_address

from clussvc.groups.connections.tracker import TrackedAddress
from clussvc.groups.owner.serving import needed_by_clients
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.resources.connection_resets import resets_connections


def tracked_addresses(config: Config) -> dict[IPv4Address | IPv6Address, TrackedAddress]:
    """Return them by address. Those of parallel groups are left out, because they do not fail over."""
    found = {}
    for resource in config.resources.values():
        is_tracked = resets_connections(config, resource) and resource.instance_of is None
        if is_tracked and not config.groups[resource.group].parallel:
            # A resource may be created before it has an address.
            with contextlib.suppress(ValueError):
                address = ip_address(ip_address(str(resource.private.get("Address")).strip()).packed)
                found[address] = _tracked(config, resource, address)
    return found


def _tracked(config: Config, resource: Resource, address: IPv4Address | IPv6Address) -> TrackedAddress:
    group, possible = config.groups[resource.group], resource.possible_owners
    is_online = group.owned is not None and resource.state is ResourceState.ONLINE
    return TrackedAddress(
        resource=resource.name,
        group=group.name,
        address=address,
        owner=group.owned,
        epoch=group.epoch,
        online_since_ms=resource.since_ms if is_online else None,
        serves=is_online and all(each.state is ResourceState.ONLINE for each in needed_by_clients(config, group)),
        candidates=frozenset(
            node.id for node in config.nodes.values() if node.up and (possible is None or node.id in possible)
        ),
    )

"""The check that no two load balancers use one network interface, which takes only one packet filter."""

from __future__ import annotations

import itertools
import shlex
from collections.abc import Iterator
from ipaddress import ip_network

from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.farm_state import Farm, farms
from clussvc.state.instances import possible_nodes


def shared_interface_refusal(before: Config, after: Config, notes: list[str]) -> Report | None:
    """Refuse a change after which two farms that are set to online would newly share an interface.

    One that is set to offline only gets a note, because it may be meant to replace the other.
    """
    conflicts = list(_conflicts(after))
    known = {_key(first, second) for first, second, _ in _conflicts(before)} if conflicts else set()
    for first, second, place in conflicts:
        if _key(first, second) in known:
            continue
        was_wanted = any(farm.wanted and farm.resource.id == second.resource.id for farm in farms(before))
        is_second_in_use = second.wanted and (was_wanted or not first.wanted)
        problem = _describe(first, second, place) if is_second_in_use else _describe(second, first, place)
        if first.wanted and second.wanted:
            return Report.of("interface-taken", Win32.IPADDR_IN_USE, "{message}{unchanged}", message=problem)
        if any(farm.resource.id not in before.resources for farm in (first, second)) and problem not in notes:
            notes.append(problem)
    return None


def _key(first: Farm, second: Farm) -> tuple[str, str, bool]:
    return first.resource.id, second.resource.id, first.wanted and second.wanted


def _describe(new: Farm, existing: Farm, place: str) -> str:
    name = existing.resource.name
    add_rule = shlex.join(["nlb", "rule", name, "add"])
    return (
        f"Load balancer {new.resource.name!r} cannot use {place}, because {name!r} uses it, and an interface takes "
        f"only one. Share {name!r} instead: add {new.properties.address} to its VirtualIPAddresses if you need that "
        f"address, and add a rule with '{add_rule} \"All PORT TCP Multiple None resource=RESOURCE\"'. Or set another "
        "Interface."
    )


def _conflicts(config: Config) -> Iterator[tuple[Farm, Farm, str]]:
    for first, second in itertools.combinations(farms(config), 2):
        for node in config.nodes.values() if first.wanted or second.wanted else ():
            interface = _interface(config, first, node)
            if interface and interface == _interface(config, second, node):
                yield first, second, f"{interface} on {node.name}"
                break


def _interface(config: Config, farm: Farm, node: Node) -> str:
    """Describe the interface that the farm uses on the node, or return an empty string if it has no host there."""
    if farm.properties.host(node.name) is None or node.id not in possible_nodes(config, farm.resource.group):
        return ""
    if name := farm.properties.interface_on(node.name):
        return name
    address = farm.properties.cluster.address
    for reported in sorted(node.interfaces, key=lambda interface: -interface.prefix):
        if reported.adapter and reported.prefix:
            subnet = ip_network(f"{reported.address.partition('%')[0]}/{reported.prefix}", strict=False)
            if address.address in subnet:
                return reported.adapter
    return f"the interface for {ip_network(address.text(), strict=False)}"

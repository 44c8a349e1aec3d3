"""Checks of multi-subnet groups: every address is in a subnet of some node, and every dependent uses "or"."""

from __future__ import annotations

from collections.abc import Iterator, Sequence, Set

from clussvc.groups.impact.values import Caution
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.dependency_expression import format_expression
from clussvc.model.resources.traits import Capability
from clussvc.state.hooks.views import ClusterView, ResourceView
from clussvc.state.resources.addresses import address_of, needs_subnet, subnet_around
from clussvc.state.resources.alternatives import dispensable, not_allowed_on
from clussvc.state.resources.dependency import is_optional
from clussvc.state.resources.known_types import has_capability


def subnet_cautions(before: Config, after: Config) -> Iterator[Caution]:
    """Warn if changed dependencies make a multi-subnet group need an address that some of its nodes cannot have."""
    choosing = (each for config in (before, after) for each in config.resources.values() if each.alternatives)
    for group in dict.fromkeys(each.group for each in choosing if each.instance_of is None):
        if group not in before.groups or group not in after.groups:
            continue
        old, new = list(before.resources_of(group)), list(after.resources_of(group))
        if _dependencies(old) == _dependencies(new):
            continue
        # An address that loses its dependents is still started.
        started = _providers(old) & {each.id for each in new if each.persistent_state}
        could, can = _usable_nodes(before, old, _providers(old)), _usable_nodes(after, new, _providers(new) | started)
        if lost := [node.name for key, node in after.nodes.items() if key in could - can]:
            where = f"could no longer run on {', '.join(lost)}" if can else "could not run on any node"
            text = f"Group {after.groups[group].name} {where}, because it would need an address of another subnet."
            expression = _either_address(before, old) or _either_address(after, new)
            remedy = f' Set the dependency to "{expression}".' if expression else ""
            yield Caution(code="subnet-dependency", text=text + remedy, risky=True)


def dependency_remedies(config: Config) -> dict[str, str]:
    """Return a remedy for each alternative address, by name, that another resource requires without "or"."""
    found = {}
    for group in {each.group for each in config.resources.values() if each.alternatives}:
        members = list(config.resources_of(group))
        for address in _alternative_addresses(config, members):
            strict = [one.name for one in members if address.id in one.depends_on and not is_optional(one, address.id)]
            if strict:
                expression = _either_address(config, members)
                found[address.name] = f'Use "{expression}" in the dependency of {", ".join(strict)}.'
    return found


def _is_outside_subnets_of(config: Config, resource: Resource, node: Node) -> bool:
    """Return whether the resource is an address that needs a subnet which only other nodes have reported."""
    view = ResourceView(ClusterView(config), resource)
    address = address_of(view) if has_capability(config, resource, Capability.FLOATING_ADDRESS) else None
    if address is None or not needs_subnet(view) or subnet_around(view.cluster, address) is None:
        return False
    own = view.cluster.node(node.name).subnets
    return bool(own) and not any(address in subnet for subnet in own)


def _dependencies(members: Sequence[Resource]) -> dict[ResourceId, object]:
    return {each.id: (each.depends_on, each.alternatives) for each in members if each.depends_on}


def _providers(members: Sequence[Resource]) -> set[ResourceId]:
    return {one for each in members for one in each.depends_on}


def _usable_nodes(config: Config, members: Sequence[Resource], used: Set[ResourceId]) -> set[NodeId]:
    """Return the nodes on which the group can do without those ``used`` addresses that are in other subnets."""
    found: set[NodeId] = set()
    for node in config.nodes.values():
        lacking = {each.id for each in members if each.id in used and _is_outside_subnets_of(config, each, node)}
        if lacking <= dispensable(lacking | not_allowed_on(node.id, members), members):
            found.add(node.id)
    return found


def _alternative_addresses(config: Config, members: Sequence[Resource]) -> list[Resource]:
    """Return the alternatives that are addresses which some node cannot have."""
    optional = {one for each in members for one in each.depends_on if is_optional(each, one)}
    return [
        each
        for each in members
        if each.id in optional and any(_is_outside_subnets_of(config, each, node) for node in config.nodes.values())
    ]


def _either_address(config: Config, members: Sequence[Resource]) -> str:
    names = sorted(each.name for each in _alternative_addresses(config, members))
    return format_expression([name] for name in names) if names[1:] else ""

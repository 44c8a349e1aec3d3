"""Preferences that follow from dependencies. Each narrows the candidates of a group, unless none would be left."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.constraints.availability import Availability
from clussvc.constraints.conditions import unmet_condition
from clussvc.constraints.dependencies import colocated_dependents, is_wanted, named
from clussvc.global_update.checks.eligibility import check_possible_owner
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.promotion import is_leadership, promotion_obstacle
from clussvc.model.config import Group
from clussvc.model.ids import NodeId

Avoided = dict[NodeId, str]


def avoided_nodes(outlook: Outlook, group: Group, nodes: Collection[NodeId]) -> Avoided:
    """Return those of the candidates that others are better than, each with the reason."""
    found: Avoided = {}
    for avoided in _criteria(outlook, group, nodes) if len(nodes) > 1 else ():
        if len(found.keys() | avoided.keys()) < len(nodes):
            found = avoided | found
    return found


def _criteria(outlook: Outlook, group: Group, nodes: Collection[NodeId]) -> Iterator[Avoided]:
    config = outlook.config
    for provider in named(config, group.firm_local_dependencies):
        yield _without(outlook, provider, nodes)
    companions: list[Group] = []
    bound = (each for each in colocated_dependents(config, group) if is_wanted(config, each))
    for dependent in sorted(bound, key=outlook.precedence.key):
        together = (group, *companions, dependent)
        unsuitable = [node for node in nodes if not _can_follow(outlook, together, node)]
        if len(unsuitable) < len(nodes):
            companions.append(dependent)
        yield {node: f"its dependent {dependent.name} cannot run on {config.node_name(node)}" for node in unsuitable}
    for provider in named(config, group.soft_local_dependencies):
        yield _without(outlook, provider, nodes)


def _without(outlook: Outlook, provider: Group, nodes: Collection[NodeId]) -> Avoided:
    """Return the nodes on which a parallel provider is not online, or on which another provider is not expected."""
    offers, needed = outlook.offers(provider), Availability.UNSETTLED if provider.parallel else Availability.MOVING
    return {
        node: f"{provider.name} is not online on {outlook.config.node_name(node)}"
        for node in nodes
        if offers.get(node, Availability.OFFLINE) < needed
    }


def _can_follow(outlook: Outlook, together: tuple[Group, ...], node: NodeId) -> bool:
    """Return whether the last of these groups could run on the node if the others went there too."""
    config, dependent = outlook.config, together[-1]
    if check_possible_owner(config, dependent, node) or unmet_condition(dependent, config.nodes[node]):
        return False
    if any(
        is_leadership(config, each) and promotion_obstacle(config, each, node)
        for each in config.resources_of(dependent.id)
    ):
        return False
    others = set(dependent.firm_local_dependencies).difference(each.name for each in together)
    for offers in map(outlook.offers, named(config, others)):
        if offers.get(node, Availability.OFFLINE) < Availability.MOVING and any(offers):
            return False
    return not outlook.reserved.excess(node, *together)

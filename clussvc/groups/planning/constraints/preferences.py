"""Preferences that follow from dependencies. Each narrows the candidates of a group, unless none would be left."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.promotion import is_leadership, promotion_obstacle
from clussvc.model.facts.groups.constraints import DependentCannotRun, ProviderNotOnNode
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.state.checks.eligibility import check_possible_owner
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.constraints.dependencies import colocated_dependents, is_wanted, named

Avoided = dict[NodeId, str]


def avoided_nodes(outlook: Outlook, group: Group, nodes: Collection[NodeId], *, for_dependents: bool = True) -> Avoided:
    """Return those of the candidates that others are better than, each with the reason."""
    found: Avoided = {}
    for avoided in _criteria(outlook, group, nodes, for_dependents) if len(nodes) > 1 else ():
        if len(found.keys() | avoided.keys()) < len(nodes):
            found = avoided | found
    return found


def _criteria(outlook: Outlook, group: Group, nodes: Collection[NodeId], for_dependents: bool) -> Iterator[Avoided]:
    config = outlook.config
    for provider in named(config, group.firm_local_dependencies):
        yield _without(outlook, provider, nodes)
    companions: list[Group] = []
    bound = (each for each in colocated_dependents(config, group) if for_dependents and is_wanted(config, each))
    for dependent in sorted(bound, key=outlook.precedence.key):
        together = (group, *companions, dependent)
        unsuitable = sorted(set(nodes).difference(_shared_nodes(outlook, together, nodes)))
        if len(unsuitable) < len(nodes):
            companions.append(dependent)
        yield {node: DependentCannotRun(dependent=dependent.name, node=config.node_name(node)) for node in unsuitable}
    for provider in named(config, group.soft_local_dependencies):
        yield _without(outlook, provider, nodes)


def _without(outlook: Outlook, provider: Group, nodes: Collection[NodeId]) -> Avoided:
    """Return the nodes on which a parallel provider is not online, or on which another provider is not expected."""
    offers, needed = outlook.offers(provider), Availability.UNSETTLED if provider.parallel else Availability.MOVING
    return {
        node: ProviderNotOnNode(provider=provider.name, node=outlook.config.node_name(node))
        for node in nodes
        if offers.get(node, Availability.OFFLINE) < needed
    }


def _shared_nodes(outlook: Outlook, together: tuple[Group, ...], nodes: Collection[NodeId]) -> Iterator[NodeId]:
    """Yield the nodes on which the last of these groups could run if the others went there too."""
    config, dependent = outlook.config, together[-1]
    primaries = [each for each in config.resources_of(dependent.id) if is_leadership(config, each)]
    others = set(dependent.firm_local_dependencies).difference(each.name for each in together)
    placed = [offers for offers in map(outlook.offers, named(config, others)) if offers.keys() - {None}]
    for node in nodes:
        if check_possible_owner(config, dependent, node) or unmet_condition(dependent, config.nodes[node]):
            continue
        if primaries and any(promotion_obstacle(config, each, node) for each in primaries):
            continue
        if placed and any(offers.get(node, Availability.OFFLINE) < Availability.MOVING for offers in placed):
            continue
        if not outlook.reserved.excess(node, *together):
            yield node

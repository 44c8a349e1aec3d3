"""Displacement (preemption): which groups of lower priority stop so that a node has room for another group."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.groups.planning.constraints.outlook import Outlook, is_tentative
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.capacity import Amounts
from clussvc.state.constraints.dependencies import all_firm_providers, firm_providers


def cheapest_displacements(outlook: Outlook, group: Group, nodes: Iterable[NodeId]) -> dict[NodeId, list[Group]]:
    """Return the nodes on which making room costs least, each with the groups that would give way.

    Nothing gives way to a group that could not use the room, because it has failed there or a provider is down.
    """
    config = outlook.config
    if any(outlook.best_offer(each) < Availability.MOVING for each in firm_providers(config, group)):
        return {}
    failed = {one.node for each in config.resources_of(group.id) for one in each.failures if not one.recovered}
    options = {node: victims for node in nodes if node not in failed and (victims := _victims(outlook, group, node))}

    def cost(node: NodeId) -> tuple[int, int, bool]:
        running = [outlook.precedence.priority(each) for each in options[node] if not is_tentative(each)]
        return max(running, default=0), len(running), node != group.owned

    lowest = min(map(cost, options), default=None)
    return {node: victims for node, victims in options.items() if cost(node) == lowest}


def _victims(outlook: Outlook, group: Group, node: NodeId) -> list[Group]:
    """Return groups whose removal makes room, and of which none can be spared. Empty if there are no such groups."""
    excess, users = outlook.reserved.excess(node, group), outlook.reserved.users[node]
    others = (outlook.config.groups[each] for each in users if each != group.id)
    candidates = [each for each in others if _gives_way(outlook, each, group)]
    spare = {name: sum(users[each.id].get(name, 0) for each in candidates) - excess[name] for name in excess}
    if min(spare.values(), default=-1) < 0:
        return []
    # Spare as many as possible: running groups before others, then higher priorities, then the smaller groups.
    candidates.sort(
        key=lambda each: (is_tentative(each), -outlook.precedence.priority(each), _share(users[each.id], excess))
    )
    victims = []
    for each in candidates:
        left = {name: amount - users[each.id].get(name, 0) for name, amount in spare.items()}
        if min(left.values()) >= 0:
            spare = left
        else:
            victims.append(each)
    return victims


def _share(used: Amounts, excess: Mapping[str, int]) -> float:
    return sum(used.get(name, 0) / amount for name, amount in excess.items())


def _gives_way(outlook: Outlook, other: Group, group: Group) -> bool:
    config = outlook.config
    if outlook.precedence.priority(other) < outlook.precedence.priority(group):
        return not maintenance_reason(config, other)
    # A waiting dependent must not hold the room without which its own provider cannot start.
    needed = all_firm_providers(config, other) if is_tentative(other) and other.provider_names else ()
    parent = config.groups[group.instance_of or group.id]
    elsewhere = (state for node, state in outlook.offers(parent).items() if node not in (None, outlook.node_of(group)))
    return any(each.id == parent.id for each in needed) and all(state < Availability.MOVING for state in elsewhere)

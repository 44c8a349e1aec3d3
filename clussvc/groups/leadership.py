"""Which copy of a service had best lead, and what the copies are told of who does."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable

from clussvc.global_update.forced_promotion import uses_scores
from clussvc.global_update.instances import copies_led_by, leader_of, possible_nodes
from clussvc.model.agents import describe_score
from clussvc.model.config import Config, Resource
from clussvc.model.copies import Leader
from clussvc.model.ids import NodeId
from clussvc.model.states import ResourceState


def is_leader(config: Config, resource: Resource) -> bool:
    """Whether the type of the resource promotes copies."""
    known = config.types.get(resource.type.casefold())
    return known is not None and bool(known.declaration.leads)


def leader_obstacle(config: Config, leader: Resource, node: NodeId) -> str | None:
    """Why ``leader`` could not promote a copy on that node; None if it could, or if the resource is no leader."""
    copies = copies_led_by(config, leader)
    if not copies or (leader.state is ResourceState.ONLINE and config.groups[leader.group].owned == node):
        return None
    assert copies[0].instance_of is not None
    pattern, name = config.resources[copies[0].instance_of], config.node_name(node)
    if node not in possible_nodes(config, pattern.group):
        return f"{name} is not a possible owner of {pattern.name}, which {leader.name} promotes"
    if not leader.persistent_state or node in leader.in_step:
        return None
    places = {config.groups[each.group].owned for each in copies}
    if None not in places and node not in places:
        return f"{name} has no instance of {pattern.name}, which {leader.name} promotes"
    return not_a_candidate(config, leader, node)


def not_a_candidate(config: Config, leader: Resource, node: NodeId) -> str | None:
    """The reason if the OCF agent on that node last reported a negative or missing promotion score.

    The fitness of a script only ranks its copies, and may be negative. A copy that has not reported yet is not ruled
    out here: the Leadership asks it before the promotion.
    """
    name = config.node_name(node)
    score = next((each.fitness for each in leader.standings if each.node == name), 0)
    if score >= 0 or not uses_scores(config, leader):
        return None
    return f"the copy on {name} is not a candidate for {leader.name}, because its agent has {describe_score(score)}"


def owner_obstacle(config: Config, resources: Iterable[Resource], owner: NodeId) -> str | None:
    """Why a leader among these resources, which is to be online but is not, cannot come online on its present owner."""
    waiting = (each for each in resources if each.state is not ResourceState.ONLINE and each.persistent_state)
    reasons = (leader_obstacle(config, each, owner) for each in waiting if is_leader(config, each))
    return next(filter(None, reasons), None)


def force_hint(config: Config, resources: Iterable[Resource]) -> str:
    """A clause that names the override if a promotion score keeps a leader from a node that is up; else nothing."""
    up = [node.id for node in config.nodes.values() if node.up]
    for leader in resources:
        if leader.state is not ResourceState.ONLINE and any(not_a_candidate(config, leader, node) for node in up):
            return f"; to promote stale data anyway, run: cluster res {shlex.quote(leader.name)} /forceleader:NODE"
    return ""


def less_fit(config: Config, resources: Iterable[Resource], able: Collection[NodeId]) -> dict[NodeId, str]:
    """Those of the able nodes whose copies are worse than another's, each with the reason; never all of them.

    A copy that runs is better than one that does not, and then one with a greater fitness.
    """
    reasons: dict[NodeId, str] = {}
    for leader in resources if config.types else ():
        copies = copies_led_by(config, leader)
        if not copies:
            continue
        running = {config.groups[each.group].owned for each in copies if each.state is ResourceState.ONLINE}
        fitness = {each.node: each.fitness for each in leader.standings}
        ranks = {
            node: (node in running, fitness.get(config.node_name(node), 0)) for node in able if node not in reasons
        }
        best = max(ranks.values())
        for node in sorted(node for node, rank in ranks.items() if rank < best):
            how = "is less fit to lead than another" if node in running else "does not run"
            reasons[node] = f"the copy on {config.node_name(node)} {how}"
    return reasons


def told_to_copy(config: Config, copy: Resource) -> tuple[int, Leader | None]:
    """How many copies there are, and who leads them at present; 0: nothing is there to lead this resource."""
    leader = leader_of(config, copy)
    if leader is None:
        return 0, None
    count, owner = len(copies_led_by(config, leader)), config.groups[leader.group].owned
    if owner is None or leader.state is not ResourceState.ONLINE:
        return count, None
    node = config.nodes[owner]
    return count, Leader(node=node.name, address=node.addresses[0], term=leader.term)

"""Which nodes may lead a service of which each has a copy (docs/decisions/copies-with-one-leader.md).

The leader's word counts only as long as it owns the group, and within its present *term*: what it said in an earlier
one may arrive late, when it is true no more.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.global_update.forced_promotion import force_promotion, uses_scores
from clussvc.global_update.instances import leader_of
from clussvc.global_update.outcome import ASKED, Done, Result, find_node, find_resource, note, with_resources
from clussvc.global_update.update import ForceLeader, ReportStandings, SetCopies
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report, Severity, bad_argument, stale

UNHEARD: Final = "has not caught up with the present leader"


def set_copies(config: Config, update: SetCopies) -> Result:
    """The leader begins a term, or says which copies are in step with it."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    group = config.groups[resource.group]
    if group.owned != update.node or group.epoch != update.epoch:
        return stale(f"{config.node_name(update.node)} does not own group {group.name!r} under epoch {update.epoch}")
    if update.nodes is None:
        unheard = tuple(replace(each, words=UNHEARD) if each.words else each for each in resource.standings)
        return Done(config=with_resources(config, [replace(resource, term=resource.term + 1, standings=unheard)]))
    if update.term != resource.term:
        return stale(f"term {update.term} of {resource.name!r} is over")
    if not update.nodes and config.level >= 2 and uses_scores(config, resource):
        return Done(config=with_resources(config, [replace(resource, in_step=())]))  # A forced promotion is used up.
    nodes = tuple(sorted(set(update.nodes) & config.nodes.keys()))
    if update.node not in nodes:
        return bad_argument(f"Who leads {resource.name!r} is in step with itself.")
    if nodes == resource.in_step:
        return Done(config=config)
    lost = [config.node_name(node) for node in resource.in_step if node not in nodes]
    message = f"In step with {resource.name}, and able to lead it: {_names(config, nodes)}."
    return Done(
        config=with_resources(config, [replace(resource, in_step=nodes)]),
        records=note(
            "copies.in-step",
            message,
            kind="resource",
            thing=resource.name,
            because=f"no commit waits for {', '.join(lost)} any more" if lost else "its copy has caught up",
            severity=Severity.WARNING if lost else Severity.INFORMATION,
            node=config.node_name(update.node),
        ),
    )


def report_standings(config: Config, update: ReportStandings) -> Result:
    """They are kept with what leads, so that they are known of nodes that are down, too."""
    teller = find_resource(config, update.resource)
    if isinstance(teller, Report):
        return teller
    leader = teller if teller.instance_of is None else leader_of(config, teller)
    if leader is None or config.groups[teller.group].owned != update.node:
        return stale(f"{config.node_name(update.node)} cannot speak for the copies of {teller.name!r}")
    known = {each.node: each for each in (*leader.standings, *update.standings)}
    standings = tuple(known[node.name] for node in config.nodes.values() if node.name in known)
    return Done(config=with_resources(config, [replace(leader, standings=standings)]))


def force_leader(config: Config, update: ForceLeader) -> Result:
    """An administrator takes a copy that may lack commits. Only while nobody leads, or two histories would begin."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if config.level >= 2 and uses_scores(config, resource):
        return force_promotion(config, resource, node)
    if not resource.in_step:
        return bad_argument(f"Nobody has led {resource.name!r} yet, so any node may.")
    leader = config.groups[resource.group].owned
    if leader is not None:
        return bad_argument(f"{resource.name!r} is on {config.node_name(leader)}: move the group to change its leader.")
    message = f"{node.name} may lead {resource.name}, though commits may be missing there."
    return Done(
        config=with_resources(config, [replace(resource, in_step=(node.id,), term=resource.term + 1)]),
        records=note(
            "copies.forced",
            message,
            kind="resource",
            thing=resource.name,
            because=ASKED,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )


def _names(config: Config, nodes: tuple[NodeId, ...]) -> str:
    return ", ".join(config.node_name(node) for node in nodes)

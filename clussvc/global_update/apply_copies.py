"""Which nodes may lead a service of which each has a copy (docs/decisions/copies-with-one-leader.md).

The leader's word counts only as long as it owns the group, and within its present *term*: what it said in an earlier
one may arrive late, when it is true no more.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.global_update.apply_ownership import wish_to_move
from clussvc.global_update.forced_promotion import force_promotion, uses_scores
from clussvc.global_update.instances import leader_of
from clussvc.global_update.outcome import (
    ASKED,
    Done,
    Result,
    find_node,
    find_resource,
    note,
    with_groups,
    with_resources,
)
from clussvc.global_update.outdated_copies import with_report, without_waiting
from clussvc.global_update.update import ForceLeader, ReportStandings, SetCopies
from clussvc.model.config import Config, Resource
from clussvc.model.copies import History
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report, Severity, bad_argument, stale
from clussvc.model.states import MoveCause, ResourceState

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
    if update.timeline and config.level >= 2:
        history = resource.history or History()
        resource = replace(resource, history=replace(history, allotted=max(history.allotted, update.timeline)))
        config = with_resources(config, [resource])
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
    if teller is leader:
        history = _advanced(leader, update) if config.level >= 2 else leader.history
    else:
        history = with_report(leader.history, config.node_name(update.node), update.position)
    return Done(config=with_resources(config, [replace(leader, standings=standings, history=history)]))


def _advanced(leader: Resource, update: ReportStandings) -> History | None:
    """The history with the reported position. A late report never moves the position back."""
    history, new = leader.history or History(), update.position
    if new is None or update.term != leader.term:
        return leader.history
    if (old := history.position) is not None and (new.timeline, new.offset) <= (old.timeline, old.offset):
        return leader.history
    return replace(
        history,
        awaited=(),
        position=new,
        allotted=max(history.allotted, new.timeline),
        started=max(history.started, new.timeline),
    )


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
    group = config.groups[resource.group]
    leader = group.owned
    if leader is not None and config.level < 2:
        return bad_argument(f"{resource.name!r} is on {config.node_name(leader)}: move the group to change its leader.")
    if leader is not None and not _is_idle(config, resource, node.id):
        return bad_argument(
            f"{resource.name!r} is on {config.node_name(leader)}: move the group to change its leader, or take it"
            " offline first to force one."
        )
    if leader not in (None, node.id):
        because = f"{node.name} was forced to lead"
        config = with_groups(config, [wish_to_move(group, node.id, MoveCause.ADMIN, because)])
    resource = replace(resource, history=without_waiting(resource.history))
    # An in-sync node that has not had its turn yet loses nothing unless its data went back, so it is still checked.
    if resource.history is not None and (leader is not None or node.id not in resource.in_step):
        resource = replace(resource, history=replace(resource.history, position=None))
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


def _is_idle(config: Config, resource: Resource, forced: NodeId) -> bool:
    """Whether the owner of the group is no primary, and is not about to become one in place of ``forced``."""
    group = config.groups[resource.group]
    if group.owned == forced:
        return resource.state is not ResourceState.ONLINE
    wanted = group.persistent_state and resource.persistent_state
    return not wanted and resource.state in (ResourceState.OFFLINE, ResourceState.FAILED)


def _names(config: Config, nodes: tuple[NodeId, ...]) -> str:
    return ", ".join(config.node_name(node) for node in nodes)

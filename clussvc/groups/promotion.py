"""Replica promotion: chooses the replica to promote to primary, and identifies the primary for the replicas.

The failover candidates are the replicas in the synchronous set, and the promotion score ranks them to find the
best replica.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import partial

from clussvc.groups.switchover import broken_replication, data_obstacle
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import PromotionWouldHelp
from clussvc.model.facts.groups.promotion import (
    BetterScoreElsewhere,
    NoReplicaOnNode,
    PromotionBanned,
    ReplicaCannotStart,
    ReplicaNotReady,
    ScoreTooLow,
)
from clussvc.model.facts.resources.failures import FailedOperation, failure_in
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.node_attributes import SCORE_PREFIX
from clussvc.model.resources.ocf_agents import (
    INFINITY,
    INSTANCE,
    RANKED_BY_POSITION,
    describe_score,
    parse_score,
)
from clussvc.model.resources.replicas import Primary
from clussvc.model.states import ResourceState
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import Availability, unmet_requirement
from clussvc.state.constraints.capacity import Usage, demand
from clussvc.state.instances import possible_nodes, primary_resource_of, replicas_of
from clussvc.state.nodes.connectivity import reported_interface
from clussvc.state.replication.exclusions import has_modes, node_options


def is_leadership(config: Config, resource: Resource) -> bool:
    """Return whether the resource's type promotes replicas, as the type Leadership does."""
    known = config.types.get(resource.type.casefold())
    return known is not None and bool(known.declaration.leads)


def promotion_obstacle(config: Config, leadership: Resource, node: NodeId) -> str | None:
    """Return why ``leadership`` cannot promote a replica on the node, or None if it can or promotes nothing."""
    replicas = replicas_of(config, leadership)
    if not replicas or (leadership.state is ResourceState.ONLINE and config.groups[leadership.group].owned == node):
        return None
    assert replicas[0].instance_of is not None
    base, name = config.resources[replicas[0].instance_of], config.node_name(node)
    if node not in possible_nodes(config, base.group):
        return NoReplicaOnNode(node=name, replica=base.name, primary=leadership.name, is_possible_owner=False)
    if ban := node_options(config, leadership, node).promotion_ban:
        return PromotionBanned(node=name, ban=ban)
    if leadership.persistent_state and (unmet := _blocked_replica(config, replicas, node)):
        return ReplicaCannotStart(node=name, because=unmet)
    if leadership.persistent_state and (lacking := lacking_data(config, leadership, node)):
        return lacking
    if not leadership.persistent_state or node in leadership.in_step:
        return None
    owners = {config.groups[each.group].owned for each in replicas}
    if None not in owners and node not in owners:
        return NoReplicaOnNode(node=name, replica=base.name, primary=leadership.name)
    return not_a_candidate(config, leadership, node)


def lacking_data(config: Config, leadership: Resource, node: NodeId) -> str | None:
    """Return why a promotion on the node could lose data."""
    return data_obstacle(config, leadership, node, partial(is_candidate, config, leadership))


def is_candidate(config: Config, leadership: Resource, node: NodeId) -> bool:
    """Return whether the promotion score permits a promotion on the node."""
    return not_a_candidate(config, leadership, node) is None


def _blocked_replica(config: Config, replicas: Collection[Resource], node: NodeId) -> str | None:
    """Return the dependency, condition or limit that holds back the node's replica while another one is online."""
    if all(each.state is not ResourceState.ONLINE for each in replicas):
        return None
    groups = [config.groups[each.group] for each in replicas]
    idle = [each for each in groups if each.waiting or each.released]
    if not idle or any(each.owned == node and not each.waiting for each in groups):
        return None
    there = replace(idle[0], owner=node)
    reason = unmet_requirement(config, there, Availability.STARTING)
    return Usage.running(config, node).shortage(there, node) if reason is None and demand(config, there) else reason


def not_a_candidate(config: Config, leadership: Resource, node: NodeId) -> str | None:
    """Return the reason if the OCF agent on the node last reported a negative or missing promotion score.

    A script's score only ranks the replicas, and may be negative. A replica that has not reported yet is not ruled out
    here: the Leadership resource queries it before the promotion.
    """
    name = config.node_name(node)
    score = _score(config, leadership, node)
    if score >= 0 or not uses_scores(config, leadership):
        return None
    return ScoreTooLow(node=name, primary=leadership.name, score=describe_score(score))


def owner_obstacle(config: Config, resources: Iterable[Resource], owner: NodeId) -> str | None:
    """Return why a Leadership resource that should be online, but is not, cannot promote on its current owner."""
    waiting = (each for each in resources if each.state is not ResourceState.ONLINE and each.persistent_state)
    reasons = (
        promotion_obstacle(config, each, owner) or _lost_election(config, each, owner)
        for each in waiting
        if is_leadership(config, each)
    )
    return next(filter(None, reasons), None)


def _score(config: Config, leadership: Resource, node: NodeId) -> int:
    """Return a replica's promotion score, or 0 if it has not reported one.

    An OCF agent's node attribute is newer than the report, especially if another node has set it. An adopted primary
    reports INFINITY, whatever its attribute is.
    """
    known = config.nodes[node]
    reported = next((each.fitness for each in leadership.standings if each.node == known.name), 0)
    replica = next(iter(replicas_of(config, leadership)), None)
    if replica is None or not uses_scores(config, leadership) or reported == INFINITY:
        return reported
    name = f"{SCORE_PREFIX}{replica.private.get(INSTANCE, '')}"
    text = known.transient_attributes.get(name) or known.attributes.get(name)
    by_position = re.split("[:/]", str(replica.private.get("Agent")))[-1] == RANKED_BY_POSITION
    return reported if text is None or by_position else parse_score(text)


def _lost_election(config: Config, leadership: Resource, owner: NodeId) -> str | None:
    """Return the reason if a promotion has just failed on the owner, and an eligible replica has a higher score.

    This is how pgsqlms hands the promotion to a more advanced standby.
    """
    latest = max(leadership.failures, key=lambda each: each.last_ms, default=None)
    if latest is None or latest.node != owner or latest.recovered or owner in leadership.in_step:
        return None
    if failure_in(latest.detail).operation is not FailedOperation.START or not uses_scores(config, leadership):
        return None
    failed, group = {each.node for each in leadership.failures if not each.recovered}, config.groups[leadership.group]
    for replica in replicas_of(config, leadership):
        node = config.groups[replica.group].owned
        if node is None or node in failed or replica.state is not ResourceState.ONLINE:
            continue
        is_better = _score(config, leadership, node) > _score(config, leadership, owner)
        if is_better and check_can_own(config, group, node) is None:
            return BetterScoreElsewhere(owner=config.node_name(owner), node=config.node_name(node))
    return None


def force_hint(config: Config, resources: Iterable[Resource]) -> str:
    """Return a clause that names ``/forceleader`` if its score or data rule out a node that is up, else nothing."""
    up = [node.id for node in config.nodes.values() if node.up]
    for leadership in resources:
        if leadership.state is not ResourceState.ONLINE and any(
            not_a_candidate(config, leadership, node) or lacking_data(config, leadership, node) for node in up
        ):
            return PromotionWouldHelp(resource=leadership.name)
    return ""


def worse_candidates(config: Config, resources: Iterable[Resource], able: Collection[NodeId]) -> dict[NodeId, str]:
    """Return the eligible nodes whose replicas rank below the best one, each with the reason. One node always remains.

    A running replica ranks above a stopped one. Working replication counts next, then being in sync, and then the
    promotion score.
    """
    reasons: dict[NodeId, str] = {}
    for leadership in resources:
        replicas = replicas_of(config, leadership)
        if not replicas:
            continue
        running = {config.groups[each.group].owned for each in replicas if each.state is ResourceState.ONLINE}
        broken = {node: broken_replication(config, leadership, node) for node in able if node not in reasons}
        ranks = {
            node: (node in running, not broken[node], node in leadership.in_step, _score(config, leadership, node))
            for node in broken
        }
        best = max(ranks.values())
        for node in sorted(node for node, rank in ranks.items() if rank < best):
            state = "lower-score" if node in running else "not-running"
            reasons[node] = broken[node] or ReplicaNotReady(node=config.node_name(node), state=state)
    return reasons


def primary_address(config: Config, replica: Resource, node: NodeId) -> str:
    """Return the node address at which the replica on ``node`` finds its primary; empty if there is none.

    It stands in for a floating address: it leads to the owner from the start of the promotion until the end of the
    shutdown, and never to a former owner. A network that works between the two nodes is preferred. A replica with
    a LeaderAddress gets it only while a changed floating address waits for its restart.
    """
    leadership = primary_resource_of(config, replica)
    if leadership is None or not has_modes(config, leadership):
        return ""
    is_pending = any(member.awaits_restart_for("Address") for member in config.resources_of(leadership.group))
    if replica.private.get("LeaderAddress") and not is_pending:
        return ""
    owner = config.groups[leadership.group].owned
    if owner is None or not (leadership.state is ResourceState.ONLINE or leadership.state.pending):
        return ""
    there, here = config.nodes[owner], config.nodes[node]
    for position in sorted(config.internal_positions):
        if position < min(len(there.addresses), len(here.addresses)):
            theirs, ours = reported_interface(there, position), reported_interface(here, position)
            if not (theirs.trouble or ours.trouble or owner in ours.silent or node in theirs.silent):
                return there.addresses[position]
    return there.addresses[0]


def replica_context(config: Config, replica: Resource) -> tuple[int, Primary | None]:
    """Return the number of replicas and their current primary. The number is 0 if nothing promotes this resource."""
    leadership = primary_resource_of(config, replica)
    if leadership is None:
        return 0, None
    count, owner = len(replicas_of(config, leadership)), config.groups[leadership.group].owned
    if owner is None or leadership.state is not ResourceState.ONLINE:
        return count, None
    node = config.nodes[owner]
    return count, Primary(node=node.name, address=node.addresses[0], term=leadership.term)

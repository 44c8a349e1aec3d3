"""Group placement: chooses the node for a group, and explains why others were skipped (Microsoft KB 299631).

A *candidate* is a node that is up, neither paused nor stopping, and a possible owner of every resource in the group. A
group's *node list* is its preferred owners in order, followed by all other nodes in order of installation. The choice
depends on why the group moves:

| cause | with preferred owners | without |
|---|---|---|
| resource or network failure | next candidate after the owner in the node list, wrapping around | the same |
| node failure or stop | next candidate after the owner in the node list, wrapping around | any candidate |
| best possible, first placement | first preferred candidate, else any | any candidate |

"Any" is a hash of the group and its epoch, so that every node makes the same choice. The candidates that are not
preferred are first ordered by their number of groups, nodes on which the group has just failed come last, and
``FailoverOrder=best`` starts every search at the top. Sites narrow the candidates before that order applies
(:mod:`clussvc.groups.planning.sites`).

Anti-affinity (AntiAffinityClassNames) is a soft constraint: the first candidate that hosts no group of the same class
is chosen. The rule is ignored only if every candidate hosts one, or if the group keeps failing on all that do not.
Likewise, a node is the last resort if a client network that the group needs has failed there, or if its readiness check
for the group has failed. An unstable node (:mod:`clussvc.groups.stability`) comes after the others in the order.

The other constraints are hard. A node that has an instance of a parallel group is not a candidate for another instance.
A Leadership resource goes only to a node whose replica may be promoted, and among those to one with the best promotion
score (:mod:`clussvc.groups.promotion`). A group that should be online needs its firm local providers, its node
conditions, and room. If only room is missing on every node, it may displace groups of lower priority.

In Pacemaker's terms, preferred and possible owners are location constraints, a group is a colocation, and stickiness is
the absence of failback.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from clussvc.groups.networks import failed_network_nodes
from clussvc.groups.planning.constraints.displacement import cheapest_displacements
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.planning.constraints.preferences import avoided_nodes
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.sites import manual_move_target, outside_best_site, site_obstacle, with_site
from clussvc.groups.promotion import force_hint, is_leadership, promotion_obstacle, worse_candidates
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.replica_users import is_reader, reads_delayed_replica
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import (
    AntiAffinityIgnored,
    CandidateHasInstance,
    CandidateHasRival,
    CandidateIsDelayed,
    CandidateIsDown,
    CandidateIsJoining,
    CandidateIsNoMember,
    CandidateIsPaused,
    CandidateIsStopping,
    CandidateLacksCopy,
    CandidateLacksType,
    CandidateOutOfSync,
    Displaces,
    FollowsGroup,
    LastResort,
    MoveWouldHelp,
    NoCandidate,
    NoCandidateHasNetwork,
    NodeChosen,
    NotPossibleOwner,
    limited,
    with_advice,
)
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.ids import NodeId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.capacity import demand, needs_permission
from clussvc.state.constraints.dependencies import is_wanted, named
from clussvc.state.replication.sync_set import out_of_sync_reason
from clussvc.state.resources.alternatives import permits_group
from clussvc.state.resources.data_risks import copy_status, has_file_copies, move_risks, stranded_data
from clussvc.state.resources.known_types import is_type_missing
from clussvc.state.result import declared_name, parent_name

RELATED_FAILURES_MS = 300_000
"""Failures this close to the latest one count as the same incident, even if the resource was online in between. A
resource may start on every node and fail its health check only later.
"""
_FAILED = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
_ORDERED = (*_FAILED, MoveCause.NODE_DOWN, MoveCause.NODE_STOPPING)


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The chosen node or None, the reason, and why each other node was skipped."""

    node: NodeId | None
    because: str
    rejected: tuple[tuple[NodeId, str], ...] = ()
    displaced: tuple[Group, ...] = ()
    """The groups that have to leave the chosen node first."""


def node_list(config: Config, group: Group) -> tuple[NodeId, ...]:
    """Return the preferred owners in order, followed by all other nodes in order of installation."""
    preferred = [node for node in group.preferred_owners if node in config.nodes]
    return (*preferred, *sorted(node for node in config.nodes if node not in preferred))


def rejection(config: Config, resources: Iterable[Resource], node: NodeId, *, allow_paused: bool = False) -> str | None:
    """Return why a node cannot take a group with these resources now, or None if it can.

    ``allow_paused`` is for returning a group to its last owner, because a paused node keeps its groups.
    """
    member = config.nodes.get(node)
    if member is None:
        return CandidateIsNoMember(node=config.node_name(node))
    if not member.up:
        return CandidateIsJoining(node=member.name) if member.joining else CandidateIsDown(node=member.name)
    if member.stopping:
        return CandidateIsStopping(node=member.name)
    if member.paused and not allow_paused:
        return CandidateIsPaused(node=member.name)
    for resource in resources:
        if resource.possible_owners is not None and not permits_group(config, resource, node):
            return NotPossibleOwner(node=member.name, resource=declared_name(config, resource))
        if (reason := stranded_data(config, resource, node)) is not None:
            return reason
        if out_of_sync_reason(config, resource, node) is not None:
            if has_file_copies(config, resource):
                return CandidateLacksCopy(
                    node=member.name, resource=resource.name, status=copy_status(resource, member.name)
                )
            return CandidateOutOfSync(node=member.name)
        if reads_delayed_replica(config, resource, node):
            return CandidateIsDelayed(node=member.name)
        if is_type_missing(config, node, resource):
            fault = member.type_faults.get(resource.type.casefold())
            name = declared_name(config, resource)
            return CandidateLacksType(
                node=member.name, resource=name, type=resource.type, fault=fault.reason if fault else ""
            )
        if is_leadership(config, resource) and (reason := promotion_obstacle(config, resource, node)) is not None:
            return reason
    return None


def constraining_resources(config: Config, resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources that cannot run on every node. Placement can ignore the others."""
    missing = {name for node in config.nodes.values() for name in node.lacking}
    return [
        each
        for each in resources
        if each.possible_owners is not None
        or each.in_step
        or (each.warnings and move_risks(config, each))
        or is_reader(config, each)
        or each.type.casefold() in missing
        or is_leadership(config, each)
    ]


def obstacle(
    config: Config,
    group: Group,
    node: NodeId,
    *,
    resources: Iterable[Resource],
    hosting: Hosting,
    allow_paused: bool = False,
) -> str | None:
    """Like :func:`ownership_obstacle`, but also apply the constraints of a group that should be online."""
    reason = ownership_obstacle(config, group, node, resources, hosting, allow_paused=allow_paused)
    if reason is None and _is_constrained(config, group):
        return constraint_obstacle(hosting.outlook, group, node)
    return reason


def _is_constrained(config: Config, group: Group) -> bool:
    return needs_permission(config, group) and is_wanted(config, group)


def constraint_obstacle(outlook: Outlook, group: Group, node: NodeId) -> str | None:
    """Describe the firm local dependency, node condition or limit that keeps the group from running on the node."""
    reason = outlook.local_obstacle(group, node)
    return outlook.reserved.shortage(group, node) if reason is None and demand(outlook.config, group) else reason


def ownership_obstacle(
    config: Config,
    group: Group,
    node: NodeId,
    resources: Iterable[Resource],
    hosting: Hosting,
    *,
    allow_paused: bool = False,
) -> str | None:
    """Like :func:`rejection`, but also reject unhealthy nodes and nodes with another instance of the parallel group."""
    other = hosting.occupied_by(group, node)
    reason = rejection(config, resources, node, allow_paused=allow_paused) or hosting.unhealthy.get(node)
    if reason is not None or other is None:
        return reason
    return CandidateHasInstance(node=config.node_name(node), group=parent_name(config, group))


def choose_target(
    config: Config,
    group: Group,
    cause: MoveCause,
    *,
    resources: Iterable[Resource],
    hosting: Hosting,
    exclude: frozenset[NodeId] = frozenset(),
) -> Choice:
    """Choose the group's next owner. Nodes in ``exclude`` are not considered."""
    resources = list(resources)
    needed = constraining_resources(config, resources)
    eligible, reasons, displaced = _eligible(config, group, needed, hosting, sorted(config.nodes.keys() - exclude))
    if not eligible:
        because = with_advice(
            NoCandidate(obstacles=explained(*limited(reasons.values())), besides_owner=bool(exclude)),
            force_hint(config, needed),
        )
        able = (node for node in node_list(config, group) if reasons.get(node) == site_obstacle(config, group, node))
        if target := manual_move_target(config, group, able):
            because = with_advice(because, MoveWouldHelp(group=group.name, node=target))
        return Choice(node=None, because=because, rejected=tuple(reasons.items()))
    network_failed, not_ready = failed_network_nodes(config, resources), unready_nodes(config, resources)
    failed = _failed_nodes(resources) if cause is MoveCause.RESOURCE_FAILURE else set()
    _narrow(eligible, reasons, network_failed)
    _narrow(eligible, reasons, not_ready)
    _narrow(eligible, reasons, worse_candidates(config, resources, eligible))
    if index_of(config.groups).dependents:
        avoided = avoided_nodes(hosting.outlook, group, eligible)
        if not failed.issuperset(eligible - avoided.keys()):
            _narrow(eligible, reasons, avoided)
    elsewhere = outside_best_site(config, group, cause, eligible, failed)
    _narrow(eligible, reasons, elsewhere)
    ranked = _ranked(hosting.outlook, group, cause, eligible, failed)
    order = _stable_first([node for node in ranked if node in eligible], hosting, failed)
    clauses: list[str]
    if (node := _followed_node(hosting.outlook, group, cause, eligible - failed)) is not None:
        clauses = [FollowsGroup(node=config.node_name(node), group=group.failover_follows)]
    else:
        node, avoided, remark = _with_anti_affinity(config, group, order, hosting, failed)
        reasons |= avoided | _passed_over(order, node, hosting)
        rule = _deciding_rule(hosting.outlook, group, cause, node, eligible)
        chosen = NodeChosen(node=config.node_name(node), rule=rule, besides_owner=bool(exclude))
        clauses = [with_site(config, group, node, chosen) if elsewhere else chosen, remark]
    if victims := tuple(displaced.get(node, ())):
        clauses.append(Displaces(groups=tuple(victim.name for victim in victims[:5])))
    if node in network_failed:
        clauses.append(NoCandidateHasNetwork(group=group.name))
    clauses += (LastResort(doubt=doubts[node]) for doubts in (not_ready, hosting.unstable) if node in doubts)
    earlier = ranked[: ranked.index(node)] if len(eligible) > 1 or node in group.preferred_owners else list(reasons)
    # Leave out the last owner and the requested target. The caller explains why the group does not go to those nodes.
    known = (group.owner, group.move.to if group.move is not None else None, *elsewhere)
    skipped = [reasons[other] for other in earlier if other in reasons and other not in known]
    because = explained(*clauses, *limited(skipped))
    return Choice(node=node, because=because, rejected=tuple(reasons.items()), displaced=victims)


def _eligible(
    config: Config, group: Group, resources: list[Resource], hosting: Hosting, nodes: list[NodeId]
) -> tuple[set[NodeId], dict[NodeId, str], dict[NodeId, list[Group]]]:
    """Return the candidates, why the other nodes are none, and the groups to displace if no node has room."""
    reasons = {
        node: reason
        for node in nodes
        if (reason := ownership_obstacle(config, group, node, resources, hosting) or site_obstacle(config, group, node))
    }
    displaced: dict[NodeId, list[Group]] = {}
    if _is_constrained(config, group):
        outlook = hosting.outlook
        if group.firm_local_dependencies or group.node_conditions:
            reasons = {
                node: reason for node in nodes if (reason := reasons.get(node) or outlook.local_obstacle(group, node))
            }
        left = [node for node in nodes if node not in reasons] if demand(config, group) else []
        full = {node: reason for node in left if (reason := outlook.reserved.shortage(group, node))}
        if full and len(full) == len(left):
            displaced = cheapest_displacements(outlook, group, left)
        reasons |= {node: reason for node, reason in full.items() if node not in displaced}
    return {node for node in nodes if node not in reasons}, reasons, displaced


def _narrow(eligible: set[NodeId], reasons: dict[NodeId, str], avoided: Mapping[NodeId, str]) -> None:
    """Remove the avoided nodes from the candidates, unless none would be left."""
    if avoided and eligible - avoided.keys():
        reasons.update((node, reason) for node, reason in avoided.items() if node in eligible)
        eligible.difference_update(avoided)


def _stable_first(order: list[NodeId], hosting: Hosting, failed: set[NodeId]) -> list[NodeId]:
    """Move the unstable nodes behind the others, except those on which the group has failed, which keep their turns."""
    if not hosting.unstable:
        return order
    untried = sorted((node for node in order if node not in failed), key=lambda node: node in hosting.unstable)
    return untried + [node for node in order if node in failed]


def _passed_over(order: list[NodeId], chosen: NodeId, hosting: Hosting) -> dict[NodeId, str]:
    """Return the unstable candidates to which a stable one was preferred, each with the reason."""
    if chosen in hosting.unstable:
        return {}
    return {node: reason for node, reason in hosting.unstable.items() if node in order}


def _followed_node(outlook: Outlook, group: Group, cause: MoveCause, eligible: set[NodeId]) -> NodeId | None:
    """Return the candidate on which the group in FailoverFollows is online, if this is a failover."""
    if not group.failover_follows or cause not in _ORDERED:
        return None
    (followed,) = named(outlook.config, [group.failover_follows])
    return next((node for node in sorted(eligible) if outlook.offers(followed).get(node) is Availability.ONLINE), None)


def _failed_nodes(resources: Iterable[Resource]) -> set[NodeId]:
    """Return the nodes on which one of the resources has failed since it was last online, or shortly before that."""
    failures = [failure for each in resources for failure in each.failures]
    since_ms = max((each.last_ms for each in failures), default=0) - RELATED_FAILURES_MS
    return {each.node for each in failures if not each.recovered or each.last_ms >= since_ms}


def _with_anti_affinity(
    config: Config, group: Group, order: list[NodeId], hosting: Hosting, failed: set[NodeId]
) -> tuple[NodeId, dict[NodeId, str], str]:
    """Return the best of the ranked candidates, why others were avoided, and a remark if the rule had to be ignored."""
    conflicts: dict[NodeId, str] = {
        node: CandidateHasRival(
            node=config.node_name(node),
            rival=declared_name(config, config.groups[other]),
            group=declared_name(config, group),
        )
        for node in (order if group.anti_affinity else ())
        if (other := hosting.anti_affinity_conflict(group, node)) is not None
    }
    free = [node for node in order if node not in conflicts]
    if not free:
        free = [node for node in order if hosting.anti_affinity_conflict(group, node, started_only=True) is None]
        conflicts = {node: reason for node, reason in conflicts.items() if node not in free}
    if not free:
        return order[0], {}, AntiAffinityIgnored(group=group.name)
    if not conflicts or not failed.issuperset(free):
        return free[0], conflicts, ""
    # Otherwise the group would alternate between the free nodes for ever, although another one may be able to run it.
    node = next((each for each in order if each not in failed), order[0])
    return node, {}, AntiAffinityIgnored(group=group.name, has_failed=True)


def _starts_after_owner(config: Config, group: Group, cause: MoveCause) -> bool:
    """Return whether the search starts after the owner in the node list, rather than at the top or at a hashed node."""
    if group.owner not in config.nodes or group.failover_order == "best":
        return False
    return cause in _FAILED or (bool(group.preferred_owners) and cause in _ORDERED)


def _ranked(
    outlook: Outlook, group: Group, cause: MoveCause, eligible: set[NodeId], failed: set[NodeId]
) -> list[NodeId]:
    """Return the nodes in the order in which they are considered. All eligible nodes are included."""
    config, listed = outlook.config, node_list(outlook.config, group)
    ring = list(listed)
    if group.owner in listed:
        position = listed.index(group.owner) + 1
        ring = ring[position:] + ring[:position]
    if _starts_after_owner(config, group, cause):
        order = ring
    else:
        rest = sorted(eligible.difference(group.preferred_owners))
        turn = _spread(group) % len(rest) if rest else 0
        order = [node for node in listed if node in group.preferred_owners] + rest[turn:] + rest[:turn]
    if cause is MoveCause.RESOURCE_FAILURE and failed - {group.owner}:
        # Try every node before any gets a second turn. Otherwise the group could alternate between the two best.
        order = [node for node in order if node not in failed] + [node for node in ring if node in failed]
    equal = eligible.difference(group.preferred_owners, failed)
    by_load = iter(sorted((node for node in order if node in equal), key=outlook.load.__getitem__))
    return [next(by_load) if node in equal else node for node in order]


def _spread(group: Group) -> int:
    digest = hashlib.sha256(f"{group.id} {group.epoch}".encode()).digest()
    return int.from_bytes(digest[:8], "big")


def _deciding_rule(outlook: Outlook, group: Group, cause: MoveCause, node: NodeId, eligible: set[NodeId]) -> str:
    """Return the value of ``NodeChosen.rule``."""
    walked = _starts_after_owner(outlook.config, group, cause)
    if node in group.preferred_owners:
        return "next-preferred" if walked else "first-preferred"
    if len(eligible) == 1:
        return "only"
    loads = {outlook.load[each][0] for each in eligible if each not in group.preferred_owners}
    if len(loads) > 1 and outlook.load[node][0] == min(loads):
        return "least-loaded"
    return "next" if walked else "any"

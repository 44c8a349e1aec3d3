"""Moves of running groups for soft constraints: following a parallel provider, and restoring anti-affinity."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from clussvc.groups.planning.constraints.colocation import is_held, with_followers
from clussvc.groups.planning.constraints.outlook import is_tentative
from clussvc.groups.planning.draft import Draft
from clussvc.groups.planning.failover_policy import scheduled_failback
from clussvc.groups.planning.optional_moves import Purpose
from clussvc.model.facts.groups.constraints import HasRival, ProviderNotOnNode
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.resources.traits import Capability
from clussvc.model.sites import nodes_preferred_to, same_site
from clussvc.model.states import MoveCause
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.dependencies import colocated_dependents, is_wanted, named
from clussvc.state.resources.known_types import has_capability

BGP_DOWN_MS: Final = 1_500
BGP_UP_MS: Final = 10_000
"""How long a check of BGP sessions must have failed on a group's owner, and passed on another node, for a move."""


def is_movable(draft: Draft, group: Group) -> bool:
    """Return whether the group should be online, and nothing else is moving it or holding it."""
    if is_tentative(group) or group.failover is not None or group.id in draft.moved:
        return False
    return not maintenance_reason(draft.config, group) and is_wanted(draft.config, group)


def voluntary_target(draft: Draft, group: Group, nodes: Iterable[NodeId], purpose: Purpose) -> NodeId | None:
    """Return the best of these nodes for an optional move of the group and its followers."""
    members = with_followers(draft.outlook, group)
    if any(is_held(draft.outlook, member) for member in members):
        return None
    return draft.optional_target(members, nodes, purpose)


def follow_soft_provider(draft: Draft, group: Group) -> bool:
    """Move a group whose soft local provider is down on its node and online on another. Return whether it moves."""
    owner = group.owned
    for provider in named(draft.config, group.soft_local_dependencies):
        if owner is None or not provider.parallel:
            continue
        offers = draft.outlook.offers(provider)
        if offers.get(owner, Availability.OFFLINE) >= Availability.STARTING:
            continue
        if group.moved_by_hand or not is_movable(draft, group):
            return False
        online = (node for node, state in offers.items() if node is not None and state is Availability.ONLINE)
        settled = (node for node in online if _sessions_have_settled(draft, provider, owner, node))
        if (target := voluntary_target(draft, group, settled, Purpose.SOFT_PROVIDER)) is not None:
            there, here = draft.config.node_name(target), draft.config.node_name(owner)
            because = ProviderNotOnNode(provider=provider.name, node=here, online_on=there)
            draft.move_together(with_followers(draft.outlook, group), target, MoveCause.DEPENDENCY, because)
            return True
    return False


def _sessions_have_settled(draft: Draft, provider: Group, owner: NodeId, target: NodeId) -> bool:
    """Return whether the provider's checks of BGP sessions, if it has any, differ for long enough on these nodes.

    When a router restarts, the sessions of all nodes end and return at slightly different times. A move in between
    would restart the service for nothing.
    """
    waits_ms = {owner: BGP_DOWN_MS, target: BGP_UP_MS}
    return not any(
        draft.waits(each.since_ms, waits_ms[instance.owned])
        for instance in draft.config.instances_of(provider.id)
        if instance.owned is not None and instance.owned in waits_ms
        for each in draft.resources[instance.id]
        if has_capability(draft.config, each, Capability.CHECK)
        and str(each.effective_private.get("Kind", "")).strip().lower() == "bgp"
    )


def restore_anti_affinity(draft: Draft, groups: Iterable[Group]) -> None:
    """Separate marked groups that share a node. The lower priority moves, or else the one that came last."""
    marked = (each for each in groups if each.separation_pending and not each.moved_by_hand)
    for group in sorted(marked, key=lambda each: (each.priority, -each.tenure)):
        if group.owned is None or draft.full:
            continue
        rivals = (draft.config.groups[each] for each in draft.hosting.anti_affinity_conflicts(group, group.owned))
        other = next((each for each in rivals if _yields_to(draft, group, each)), None)
        if other is None or not is_movable(draft, group):
            continue
        if (target := voluntary_target(draft, group, conflict_free_nodes(draft, group), Purpose.SEPARATE)) is None:
            continue
        because = HasRival(rival=other.name, free_node=draft.config.node_name(target))
        due = scheduled_failback(draft.config, group, target, because, draft.now_ms, draft.uptimes.get(target))
        if due.opens_ms is None:
            draft.move_together(with_followers(draft.outlook, group), target, MoveCause.FAILBACK, because)
        else:
            draft.wake_at(due.opens_ms)


def conflict_free_nodes(draft: Draft, group: Group) -> list[NodeId]:
    """Return the nodes that run no other group of this group's soft anti-affinity classes.

    Nodes in other sites are left out, unless the group prefers them to its owner.
    """
    config, conflict = draft.config, draft.hosting.anti_affinity_conflict
    near = {*(same_site(config, group.owned) or config.nodes), *nodes_preferred_to(config, group, group.owned)}
    return [node for node in config.nodes if node in near and conflict(group, node, started_only=True) is None]


def _yields_to(draft: Draft, group: Group, other: Group) -> bool:
    if not other.separation_pending or other.owned != group.owned or group.failover_follows == other.name:
        return False
    if other in colocated_dependents(draft.config, group):
        return False
    busy = (Availability.MOVING, Availability.STARTING, Availability.UNSETTLED)
    if not is_wanted(draft.config, other) or any(draft.outlook.state_of(each) in busy for each in (group, other)):
        return False
    if other.failover_follows == group.name:
        return draft.outlook.state_of(other) is Availability.ONLINE
    if other.moved_by_hand:
        return other.tenure < group.tenure
    return (group.priority, other.tenure) <= (other.priority, group.tenure)

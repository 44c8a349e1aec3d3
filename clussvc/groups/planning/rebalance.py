"""``cluster rebalance``: moves of running groups that improve their placement, and that nothing makes automatically.

A group moves at most once, displaces nothing, and takes its firm local dependents along.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final

from clussvc.groups.planning.constraints.colocation import with_followers
from clussvc.groups.planning.constraints.soft_moves import conflict_free_nodes, is_movable, voluntary_target
from clussvc.groups.planning.draft import Draft
from clussvc.groups.planning.failover_policy import better_owners
from clussvc.groups.planning.optional_moves import Purpose
from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import HasRival, PrefersToRunWith
from clussvc.model.facts.groups.reasons import NodeIsCrowded, NotOnPreferredNode, Rebalancing
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.constraints.dependencies import named
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.updates import MoveGroup

Improvement = tuple[str, Iterable[NodeId]]
"""Why a group should leave its owner, and the nodes that would be better."""


def rebalance(config: Config, *, now_ms: int) -> list[MoveGroup]:
    """Return the moves. Where one of several groups has to go, it is the lowest priority, then the latest arrival."""
    draft = Draft.of(config, now_ms=now_ms)
    groups = sorted(config.groups.values(), key=lambda each: (draft.outlook.precedence.priority(each), -each.tenure))
    count = -1
    while count < len(draft.updates):
        count = len(draft.updates)
        for rule in _RULES:
            for group in groups:
                _try_rule(draft, group, rule)
    moves = (update for update in draft.updates if isinstance(update, MoveGroup))
    return [replace(move, because=Rebalancing(because=move.because)) for move in moves]


def _try_rule(draft: Draft, group: Group, rule: Callable[[Draft, Group, NodeId], Improvement | None]) -> None:
    if group.owned is None or not is_movable(draft, group):
        return
    wanted = (each for each in draft.resources[group.id] if each.persistent_state and not is_idle(each))
    if any(each.state is not ResourceState.ONLINE for each in wanted):
        return
    if (found := rule(draft, group, group.owned)) is None:
        return
    if (target := voluntary_target(draft, group, found[1], Purpose.BALANCE)) is not None:
        members = with_followers(draft.outlook, group)
        draft.move_together(members, target, MoveCause.FAILBACK, found[0])


def _prefers_another_node(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    better = set(better_owners(draft.config, group)).intersection(conflict_free_nodes(draft, group))
    if not better:
        return None
    listed = not better.isdisjoint(group.preferred_owners)
    return NotOnPreferredNode(is_site=not listed), better


def _exceeds_limit(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    shortage = draft.outlook.reserved.shortage(group, owner)
    return None if shortage is None else (shortage, draft.config.nodes)


def _breaks_anti_affinity(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    other = draft.hosting.anti_affinity_conflict(group, owner, started_only=True)
    if other is None or draft.config.groups[other] in with_followers(draft.outlook, group):
        return None
    return HasRival(rival=draft.config.groups[other].name), conflict_free_nodes(draft, group)


def _misses_provider(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    for provider in named(draft.config, group.soft_local_dependencies):
        offers = draft.outlook.offers(provider)
        if provider.persistent_state and not provider.waiting and owner not in offers:
            nodes = [each for each in conflict_free_nodes(draft, group) if each in offers]
            return PrefersToRunWith(group=provider.name), nodes
    return None


def _is_crowded(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    if owner in group.preferred_owners or group.instance_of is not None:
        return None
    load, size = draft.outlook.load, len(with_followers(draft.outlook, group))
    lighter = [each for each in conflict_free_nodes(draft, group) if load[each][0] + size < load[owner][0]]
    return (NodeIsCrowded(node=draft.config.node_name(owner)), lighter) if lighter else None


def _has_unstable_owner(draft: Draft, group: Group, owner: NodeId) -> Improvement | None:
    unstable = draft.hosting.unstable
    if owner not in unstable:
        return None
    return unstable[owner], [node for node in conflict_free_nodes(draft, group) if node not in unstable]


_RULES: Final = (
    _has_unstable_owner,
    _prefers_another_node,
    _exceeds_limit,
    _breaks_anti_affinity,
    _misses_provider,
    _is_crowded,
)

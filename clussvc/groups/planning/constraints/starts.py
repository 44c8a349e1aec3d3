"""Decisions about groups that have an owner and wait for permission to start."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clussvc.groups.planning.constraints.displacement import cheapest_displacements
from clussvc.groups.planning.constraints.preferences import avoided_nodes
from clussvc.groups.planning.draft import Blocked, Draft
from clussvc.groups.planning.placement import Choice, constraint_obstacle
from clussvc.model.facts.groups.constraints import DisplacedBy, HasRival, Pinned, StartRequestedOn
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.facts.groups.waits import AwaitsAttribute, AwaitsRoom, AwaitsSoftProvider
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import MoveCause, StartWait
from clussvc.state.apply.constraints import is_stoppable, without_resume_partners
from clussvc.state.constraints.availability import Availability, describe_need, may_be_running
from clussvc.state.constraints.capacity import Usage, demand
from clussvc.state.constraints.conditions import missing_attribute
from clussvc.state.constraints.dependencies import all_firm_providers, dependents, instances_or_self, is_wanted, named
from clussvc.state.result import declared_name
from clussvc.state.updates import AllowStart

SOFT_WAIT_MS: Final = 300_000
"""How long a group waits for a soft provider that is starting."""
LOCAL_START_WAIT_MS: Final = 10_000
"""How long a group waits for a provider's instance or an attribute on its own node, although another node has it."""


def review_owner(draft: Draft, group: Group) -> None:
    """Keep a waiting group on its owner, or move it to a node on which its constraints are met."""
    owner = group.owned
    assert owner is not None
    reason = constraint_obstacle(draft.outlook, group, owner)
    missing = missing_attribute(group, draft.config.nodes[owner]) if owner in group.preferred_owners else None
    if missing and draft.waits(group.wait_since_ms, LOCAL_START_WAIT_MS):
        # The agent that sets it may have been started at the same time, and finish on another node first.
        draft.waiting[group.id] = AwaitsAttribute(node=draft.config.node_name(owner), attribute=missing)
        return
    if group.wait is StartWait.PINNED or maintenance_reason(draft.config, group):
        choice = _stay_pinned(draft, group, owner, reason)
    elif reason is not None:
        choice = draft.choose(group, MoveCause.FIRST_PLACEMENT)
    else:
        choice = _better_node(draft, group, owner) or Choice(node=owner, because="")
    if choice.node is None:
        block(draft, group, choice)
        return
    displace(draft, group, choice)
    if choice.node == owner:
        draft.hosting.put(group, owner)
        await_start(draft, group)
    else:
        because = explained(reason or "", choice.because)
        cause = MoveCause.FIRST_PLACEMENT if group.wait is StartWait.ANY_NODE else MoveCause.DEPENDENCY
        draft.move(group, choice.node, cause, because)


def _stay_pinned(draft: Draft, group: Group, owner: NodeId, reason: str | None) -> Choice:
    if reason is None:
        return Choice(node=owner, because="")
    only_room = draft.outlook.local_obstacle(group, owner) is None
    if only_room and (victims := cheapest_displacements(draft.outlook, group, [owner]).get(owner)):
        return Choice(node=owner, because="", displaced=tuple(victims))
    pin = maintenance_reason(draft.config, group) or StartRequestedOn(node=draft.config.node_name(owner))
    return Choice(node=None, because=Pinned(obstacle=reason, pin=pin))


def _better_node(draft: Draft, group: Group, owner: NodeId) -> Choice | None:
    """Return a node that is better than the owner, for a group that could also start there."""
    free = group.wait is StartWait.ANY_NODE and not group.moved_by_hand
    local = named(draft.config, group.firm_local_dependencies + group.soft_local_dependencies)
    late = [each for each in local if each.parallel and draft.outlook.offers(each).get(owner) is Availability.STARTING]
    if late and draft.waits(group.wait_since_ms, LOCAL_START_WAIT_MS):
        return None
    if not free and not any(each.name in group.firm_local_dependencies for each in late):
        return None
    choice = draft.choose(group, MoveCause.FIRST_PLACEMENT)
    if choice.node is None or choice.node == owner or choice.displaced:
        return None
    reason = avoided_nodes(draft.outlook, group, (owner, choice.node)).get(owner)
    other = draft.hosting.anti_affinity_conflict(group, owner, started_only=True) if free else None
    if other is not None and not draft.hosting.anti_affinity_conflict(group, choice.node, started_only=True):
        reason = HasRival(
            rival=declared_name(draft.config, draft.config.groups[other]), node=draft.config.node_name(owner)
        )
    return None if reason is None else replace(choice, because=explained(reason, choice.because))


def block(draft: Draft, group: Group, choice: Choice) -> None:
    """Record that no node can take the group. It only waits if a local provider has yet to get its next node."""
    for provider in named(draft.config, group.firm_local_dependencies):
        if draft.outlook.offers(provider) == {None: Availability.MOVING} and is_wanted(draft.config, group):
            draft.waiting[group.id] = describe_need(draft.config, provider, Availability.MOVING)
            return
    draft.blocked.append(Blocked(group=group.id, because=choice.because, rejected=choice.rejected))
    draft.outlook.stall(group, Availability.BLOCKED)


def stop_dependents(draft: Draft, provider: Group) -> None:
    """Stop the firm dependents of a blocked group, which kept running because it might have resumed."""
    parent = draft.config.groups[provider.instance_of or provider.id]
    if provider.may_resume and draft.outlook.best_offer(parent) < Availability.UNSETTLED:
        for each, kind in dependents(draft.config, provider):
            if kind.firm and each.id not in draft.moved and is_stoppable(draft.config, each):
                draft.move(each, None, MoveCause.DEPENDENCY, describe_need(draft.config, parent, Availability.BLOCKED))


def displace(draft: Draft, group: Group, choice: Choice) -> None:
    """Stop the groups that give way to this one. One that does not run yet only loses its reservation."""
    for victim in choice.displaced:
        draft.outlook.reserved.remove(victim)
        if victim.move is None and victim.id not in draft.moved and may_be_running(draft.config, victim):
            theirs, own = map(draft.outlook.precedence.priority, (group, victim))
            because = DisplacedBy(group=group.name, priority=theirs, own_priority=own)
            draft.move(victim, None, MoveCause.DISPLACED, because)


def await_start(draft: Draft, group: Group) -> None:
    """Queue a group that has found its node for :func:`allow_starts`, unless a firm provider is down."""
    for provider in named(draft.config, group.firm_dependencies):
        if (state := draft.outlook.best_offer(provider)) < Availability.MOVING:
            draft.blocked.append(
                Blocked(group=group.id, because=describe_need(draft.config, provider, state), rejected=())
            )
            # A failed provider is usually restarted, so its dependents keep their room.
            draft.outlook.stall(group, Availability.STALLED if state > Availability.BLOCKED else Availability.BLOCKED)
            return
    draft.startable.append(group)


def allow_starts(draft: Draft, limit: int | None) -> None:
    """Let up to ``limit`` of the queued groups start, and record what the others wait for."""
    running: Usage | None = None
    allowed = 0
    for group in draft.startable:
        node = draft.outlook.node_of(group)
        if node is None or allowed == limit or group.id in draft.moved:
            continue
        reason = _awaited_provider(draft, group, node) if group.provider_names else None
        if reason is None and demand(draft.config, group):
            running = running or draft.outlook.running.copy()
            if group.id not in draft.outlook.reserved.nodes or running.excess(node, group):
                reason = _awaited_room(draft, (draft.config.groups[each] for each in running.users[node]))
            else:
                running.add(group, node)
        if reason is None:
            allowed += 1
            draft.updates.append(AllowStart(group=group.id, epoch=group.epoch + group.released))
        else:
            draft.waiting[group.id] = reason


def _awaited_room(draft: Draft, users: Iterable[Group]) -> str:
    leaving = [each.name for each in users if draft.outlook.reserved.nodes.get(each.id) != each.owner]
    return AwaitsRoom(groups=tuple(leaving[:5]))


def _awaited_provider(draft: Draft, group: Group, node: NodeId) -> str | None:
    config, outlook = draft.config, draft.outlook
    resumes = group.may_resume and node == group.owner and group.move is None
    group = without_resume_partners(config, group) if resumes else group
    for provider in named(config, group.firm_local_dependencies):
        if (state := outlook.offers(provider).get(node)) is not Availability.ONLINE:
            return describe_need(draft.config, provider, state, config.node_name(node))
    for provider in named(config, group.firm_dependencies):
        if (state := outlook.best_offer(provider)) is not Availability.ONLINE:
            return describe_need(draft.config, provider, state)
    for provider in all_firm_providers(config, group) if draft.moved else ():
        if any(each.id in draft.moved and not each.waiting for each in instances_or_self(config, provider)):
            return describe_need(draft.config, provider, Availability.MOVING)
    since_ms = draft.now_ms if group.released else group.wait_since_ms
    for provider in () if resumes else named(config, group.soft_dependencies):
        # An instance counts as moving when this plan assigns it, and will then start.
        states = outlook.offers(provider).values()
        starts = Availability.STARTING in states or Availability.MOVING in states
        if starts and draft.waits(since_ms, SOFT_WAIT_MS):
            return AwaitsSoftProvider(provider=provider.name, limit_ms=SOFT_WAIT_MS)
    return None

"""Groups that keep serving although a planned move is recorded for them (docs/decisions/pacing.md).

If the owner of such a group loses its lease, the move is *postponed*: the group is suspended, awaited and resumed like
any other, and then gets its move back.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import DependentCannotRun, MakesRoom
from clussvc.model.ids import GroupId
from clussvc.model.levels import PACING_LEVEL
from clussvc.model.objects.groups import Group, Move
from clussvc.model.reports import Report, group_awaits_turn, group_is_moving
from clussvc.model.states import CONSTRAINT_CAUSES, PACED_CAUSES, MoveCause, ResourceState
from clussvc.state.constraints.dependencies import all_firm_providers, dependents, instances_or_self
from clussvc.state.resources.alternatives import without_spares


def is_serving(config: Config, group: Group) -> bool:
    """Return whether the group is online, and its owner has nothing to start or to stop apart from the move."""
    if group.owned is None or group.waiting or group.halted or group.failover is not None:
        return False
    resources = without_spares(config.resources_of(group.id))
    for resource in resources:
        wanted_state = ResourceState.ONLINE if resource.persistent_state else ResourceState.OFFLINE
        if resource.state is not wanted_state or resource.restarting:
            return False
    return any(resource.persistent_state for resource in resources)


def has_paced_move(config: Config, group: Group) -> bool:
    """Return whether the group's move is of a kind that is paced, or only follows such a move of a firm provider."""
    if group.move is None or group.autonomous:
        return False
    if group.move.cause is not MoveCause.DEPENDENCY or group.move.to is not None:
        return is_paced(group.move)
    below = all_firm_providers(config, group)
    return any(is_paced(instance.move) for provider in below for instance in instances_or_self(config, provider))


def is_paced(move: Move | None) -> bool:
    """Return whether the move is of a kind that may wait for its turn."""
    if move is None or move.cause not in PACED_CAUSES:
        return False
    # These moves let a group run that is down.
    return not isinstance(move.because, DependentCannotRun | MakesRoom)


def serves_before_move(config: Config, group: Group) -> bool:
    """Return whether the group has a paced move, for which its owner has not reported a stop yet."""
    return config.level >= PACING_LEVEL and has_paced_move(config, group) and is_serving(config, group)


def move_in_the_way(config: Config, group: Group) -> Report:
    """Return the refusal of a change that has to wait until the group has moved."""
    move = group.move
    to = f" to {config.node_name(move.to)}" if move is not None and move.to is not None else ""
    if move is not None and serves_before_move(config, group):
        return group_awaits_turn(group.name, to, move.because)
    return group_is_moving(group.name, to)


def can_postpone_move(config: Config, group: Group) -> bool:
    """Return whether the group's move to a named node should wait if its owner loses the lease now."""
    if group.move is None or group.move.to is None or group.instance_of is not None or not group.suspend_timeout_s:
        return False
    starts = (resource.start for resource in config.resources_of(group.id) if resource.persistent_state)
    return serves_before_move(config, group) and all(start is None or start.is_suspendable for start in starts)


def with_move_restored(config: Config, group: Group) -> Group:
    """Return the group with its postponed move pending again, unless that is obsolete or another has replaced it."""
    move = group.postponed_move
    if move is None:
        return group
    owner = config.nodes.get(group.owner) if group.owner is not None else None
    is_drain_over = move.cause is MoveCause.NODE_STOPPING and (owner is None or (owner.up and not owner.paused))
    is_replaced = group.move is not None and group.move.cause not in CONSTRAINT_CAUSES
    if is_drain_over or is_replaced or move.to not in config.nodes:
        return replace(group, postponed_move=None)
    return replace(group, move=move, postponed_move=None, failover=None)


def restored_moves(config: Config, groups: Iterable[GroupId], terminated: Container[GroupId]) -> Iterator[Group]:
    """Yield those of the groups whose postponement is over. The suspensions of ``terminated`` have failed."""
    for group_id in groups:
        group = config.groups[group_id]
        if group.postponed_move is None:
            continue
        if group.id in terminated or group.move is not None or not _is_resuming(config, group):
            yield with_move_restored(config, group)


def _is_resuming(config: Config, group: Group) -> bool:
    """Return whether the group has yet to resume, or a dependent has, which the move would terminate."""
    resources = without_spares(config.resources_of(group.id))
    states = {resource.state for resource in resources if resource.persistent_state}
    if not states or ResourceState.FAILED in states or group.halted or group.failover is not None:
        return False
    return states != {ResourceState.ONLINE} or _has_resuming_dependent(config, group)


def _has_resuming_dependent(config: Config, group: Group) -> bool:
    above = [group]
    seen = {group.id}
    for provider in above:
        for dependent, kind in dependents(config, provider):
            if kind.firm and dependent.id not in seen:
                seen.add(dependent.id)
                above.append(dependent)
    return any(dependent.may_resume and dependent.owner == group.owner for dependent in above[1:])

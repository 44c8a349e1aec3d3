"""Which moves may wait for their turn, and which have to be made together (docs/decisions/pacing.md).

A move waits only while that harms nobody: the group serves, and no group that is down or stopping needs it to go.
Everything here follows from the configuration, so all nodes agree.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.levels import PACING_LEVEL
from clussvc.model.objects.groups import Group
from clussvc.model.states import PACED_CAUSES, MoveCause, ResourceState
from clussvc.quorum.departure import is_shutting_down
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import Availability, availability, may_be_running
from clussvc.state.constraints.capacity import Usage
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.constraints.dependencies import (
    Kind,
    dependents,
    instances_or_self,
    is_wanted,
    providers,
)
from clussvc.state.constraints.paced_moves import has_paced_move, is_paced, is_serving

MOVE_LIMIT: Final = "MoveLimit"
AUTOMATIC_LIMIT: Final = 1
"""The moves at a time unless MoveLimit is set. Two would lengthen the outage of each, on a node with few cores."""


def move_limit(config: Config) -> int | None:
    """Return MoveLimit, or None if the limit is automatic."""
    text = config.setting(MOVE_LIMIT)
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else None


def is_pacing(config: Config) -> bool:
    """Return whether any move may wait.

    In a shutdown of the cluster, no group starts again. Below level 5, reports do not say when a group has stopped, so
    its wait would be recorded as an outage.
    """
    return config.level >= PACING_LEVEL and move_limit(config) != 0 and not is_shutting_down(config)


def can_wait(config: Config, group: Group) -> bool:
    """Return whether the group could wait if it had no providers and no dependents."""
    if not has_paced_move(config, group) or not is_serving(config, group):
        return False
    assert group.owner is not None
    return not _only_stops(config, group) and unmet_condition(group, config.nodes[group.owner]) is None


def _only_stops(config: Config, group: Group) -> bool:
    """Return whether the group leaves a node without another one to start on, so that no turn shortens its outage."""
    assert group.move is not None
    assert group.owner is not None
    if group.move.to is not None or group.move.cause is not MoveCause.NODE_STOPPING:
        return False
    if group.id in config.nodes[group.owner].withheld:
        return True
    return all(check_can_own(config, group, node) is not None for node in config.nodes if node != group.owner)


def companions(config: Config, group: Group) -> list[Group] | None:
    """Return the providers and dependents that have to move in the same turn, or None if the group cannot wait.

    A dependent stops before its provider and starts after it, so neither may wait once the other is under way.
    """
    if not can_wait(config, group):
        return None
    tied = []
    for neighbour, is_needed in _neighbours(config, group):
        if can_wait(config, neighbour):
            tied.append(neighbour)
        elif not _is_at_rest(config, neighbour, is_needed=is_needed):
            return None
    return tied


def _neighbours(config: Config, group: Group) -> Iterator[tuple[Group, bool]]:
    """Yield the groups whose stops and starts are ordered with this one's, and whether this one needs each to run."""
    for provider, kind in providers(config, group):
        for instance in instances_or_self(config, provider):
            if _relies_on(config, group, instance, kind):
                yield instance, kind.firm
    for dependent, kind in dependents(config, group):
        if not dependent.parallel and _relies_on(config, dependent, group, kind):
            yield dependent, False


def _relies_on(config: Config, dependent: Group, provider: Group, kind: Kind) -> bool:
    """Return whether the dependent needs this provider, rather than any instance of the same parallel group."""
    if provider.instance_of is None:
        return True
    if kind.local and provider.owner != dependent.owner:
        return False
    is_stopping = provider.move is not None and provider.move.to is None and is_paced(provider.move)
    if kind.local and not (is_stopping and is_serving(config, provider)):
        return True
    # An instance that stops outlasts its dependents by itself, and they start beside another one.
    siblings = config.instances_of(provider.instance_of)
    return not any(sibling.move is None and is_serving(config, sibling) for sibling in siblings)


def _is_at_rest(config: Config, group: Group, *, is_needed: bool) -> bool:
    if is_needed:
        return availability(config, group) >= Availability.UNSETTLED
    if is_wanted(config, group):
        return group.move is None and is_serving(config, group)
    return not may_be_running(config, group)


def related_groups(config: Config, group: Group) -> Iterator[Group]:
    """Yield the groups whose ``companions`` can change when this one does."""
    for provider, _ in providers(config, group):
        yield from instances_or_self(config, provider)
    for dependent, _ in dependents(config, group):
        yield dependent


def groups_in_the_way(config: Config, group: Group) -> Iterator[Group]:
    """Yield the groups that use the room for which this one waits on its owner."""
    assert group.owned is not None
    usage = Usage.running(config, group.owned)
    for name in usage.excess(group.owned, group):
        yield from usage.users_of(group.owned, name)


def is_in_paced_move(config: Config, group: Group) -> bool:
    """Return whether the group waits for a paced move, or is stopping or starting for one."""
    if group.move is not None:
        return group.move.cause in PACED_CAUSES
    return group.released_cause in PACED_CAUSES and not group.parallel and is_under_way(config, group)


def is_under_way(config: Config, group: Group) -> bool:
    """Return whether a group that has had its turn is still stopping or starting, rather than online or stuck."""
    if any(resource.state is ResourceState.FAILED for resource in config.resources_of(group.id)):
        return False
    if group.released:
        return is_wanted(config, group)
    return availability(config, group) in (Availability.MOVING, Availability.STARTING)

"""Flap damping for groups that follow a health check, another parallel provider, or a node attribute.

After a few such moves, an optional move waits until the target's providers have been online for a while. A group that
has to move prefers such a node, but never waits for one. Attributes carry no time, so for them the last move counts.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import ResourceState
from clussvc.state.constraints.dependencies import named

PERIOD_MS: Final = 600_000
STABLE_MS: Final = (0, 0, 0, 10_000, 20_000, 40_000, 60_000)
"""How long a target must have been stable, by the number of moves within the period. The last value repeats."""


def recent_moves(group: Group, now_ms: int) -> int:
    """Return how often the group has recently changed its node for a dependency or a condition."""
    return sum(abs(now_ms - each) < PERIOD_MS for each in group.dependency_moves)


def unstable_ms(config: Config, group: Group, node: NodeId, now_ms: int, *, at_least_ms: int = 0) -> int:
    """Return how much longer the group must stay away from the node."""
    needed_ms = max(at_least_ms, STABLE_MS[min(recent_moves(group, now_ms), len(STABLE_MS) - 1)])
    changes_ms = _changes_ms(config, group, node, now_ms) if needed_ms else ()
    # A time far in the future comes from a wrong clock, and is ignored.
    return max((each + needed_ms - now_ms for each in changes_ms if abs(now_ms - each) < needed_ms), default=0)


def _changes_ms(config: Config, group: Group, node: NodeId, now_ms: int) -> Iterator[int]:
    if group.node_conditions:
        yield from group.dependency_moves[-1:]
    for provider in named(config, group.firm_local_dependencies + group.soft_local_dependencies):
        for instance in (each for each in config.instances_of(provider.id) if each.owned == node):
            for each in config.resources_of(instance.id):
                if each.state is ResourceState.ONLINE:
                    yield each.since_ms
                elif each.persistent_state and provider.name in group.firm_local_dependencies:
                    yield now_ms

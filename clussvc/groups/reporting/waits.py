"""Why a constrained group does not run yet, in the planner's own words."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from clussvc.groups.planning.failover_delay import describe_wait
from clussvc.groups.planning.placement import rejection
from clussvc.groups.planning.planner import plan
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import NoNodeWithoutInstance, obstacles_of
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.resources.unprotected_disks import describe_fence_wait


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """What a group waits for."""

    because: str
    blocked: bool
    """False if it only waits for another group that is starting, moving or stopping."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialConfig(Config):
    """A configuration that lacks some groups. They may compete for nodes, so it cannot be planned itself."""

    planned_waits: Callable[[int], Mapping[GroupId, Wait]]
    """Returns the waits in the whole cluster at a time."""


_last: tuple[Config, int, dict[GroupId, Wait]] | None = None
"""The latest result, because callers ask about many groups of one configuration."""


def wait_of(config: Config, group: Group, now_ms: int = 0) -> Wait | None:
    """Return the constraint for which a group waits, if any. Without ``now_ms``, waits for a time are ignored."""
    if not (group.released or group.waiting) or not needs_permission(config, group) or not is_wanted(config, group):
        return None
    if group.released and (describe_wait(config, group) or all(_rejections(config, group))):
        return None
    return planned_waits(config, now_ms).get(group.id)


def _rejections(config: Config, group: Group) -> list[str | None]:
    resources = list(config.resources_of(group.id))
    return [rejection(config, resources, node, allow_paused=node == group.owner) for node in config.nodes]


def planned_waits(config: Config, now_ms: int) -> Mapping[GroupId, Wait]:
    """Return what each group that the planner does not start waits for."""
    global _last
    if isinstance(config, PartialConfig):
        return config.planned_waits(now_ms)
    known = _last
    if known is None or known[0] is not config or known[1] != now_ms:
        planned = plan(config, now_ms=now_ms)
        found = {key: Wait(because=text, blocked=False) for key, text in planned.waiting.items()}
        for each in planned.blocked:
            found.setdefault(each.group, Wait(because=obstacles_of(each.because), blocked=True))
        known = _last = config, now_ms, found
    return known[2]


def stranded_reason(config: Config, group: Group) -> str | None:
    """Return why no node may own a released group. A joining node, a missing score or a fence is only a delay."""
    if not group.released or group.parallel:
        return None
    if fence_wait := describe_fence_wait(config, group):
        assert group.owner is not None
        owner = config.nodes[group.owner]
        return None if owner.fence_pending and not owner.fence_failure else fence_wait
    for node in config.nodes.values():
        if node.joining or check_can_own(config, group, node.id, allow_paused=node.id == group.owner) is None:
            return None
    return explained(*filter(None, _rejections(config, group))) or NoNodeWithoutInstance()


def is_unplaceable(config: Config, group: Group) -> bool:
    """Return whether the planner finds no node for a released group, for whatever reason."""
    wait = planned_waits(config, 0).get(group.id) if group.released else None
    return wait is not None and wait.blocked


def is_blocked(config: Config, group: Group) -> bool:
    """Return whether the group cannot start on any node until something is fixed."""
    wait = wait_of(config, group)
    return stranded_reason(config, group) is not None if wait is None else wait.blocked

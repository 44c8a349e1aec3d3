"""The start time of a group: the longest path through the measured starts of its resources."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from graphlib import TopologicalSorter
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.state.paths.implied import (
    with_implied,
)
from clussvc.state.replication.exclusions import has_modes
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.known_types import has_capability

PROMOTION_MS: Final = 200
"""Assumed for a replicated database that has not changed its primary yet."""


def started_resources(config: Config, group: Group) -> list[Resource]:
    """Return the resources that a failover would start."""
    return [member for member in config.resources_of(group.id) if member.persistent_state and not is_idle(member)]


def longest_path_ms(config: Config, resources: Sequence[Resource], durations_ms: Mapping[ResourceId, int]) -> int:
    """Return when the last resource that clients need is online. Independent branches start in parallel."""
    providers = {resource.id: with_implied(config, resource).depends_on for resource in resources}
    online_ms: dict[ResourceId, int] = {}
    for key in TopologicalSorter(providers).static_order():
        begins_ms = max((online_ms[provider] for provider in providers.get(key, ())), default=0)
        online_ms[key] = begins_ms + durations_ms.get(key, 0)
    needed = (member for member in resources if not has_capability(config, member, Capability.PUBLISHES_ADDRESSES))
    return max((online_ms[resource.id] for resource in needed), default=0)


def expected_start_ms(config: Config, group: Group) -> int:
    """Return how long the group takes from its assignment until it serves, as far as that is known."""
    resources = started_resources(config, group)
    durations_ms = {resource.id: resource.start.expected_ms for resource in resources if resource.start}
    if not durations_ms:
        return group.start_ms
    for resource in resources:
        if resource.start and resource.start.latest_ms is None and has_modes(config, resource):
            durations_ms[resource.id] = PROMOTION_MS
    return longest_path_ms(config, resources, durations_ms)


def unmeasured_resources(config: Config, group: Group) -> Iterator[Resource]:
    """Yield the resources that have not yet started as they would in a failover."""
    for resource in started_resources(config, group):
        if resource.start is None or resource.start.latest_ms is None:
            yield resource


def unchecked_programs(config: Config, group: Group) -> Iterator[Resource]:
    """Yield the resources that may serve later than they come online, and for which no health check waits."""
    resources = started_resources(config, group)
    checks = [resource for resource in resources if has_capability(config, resource, Capability.CHECK)]
    checked = {provider for check in checks for provider in check.depends_on}
    for resource in resources:
        if resource.start and not resource.start.proves_readiness and resource.id not in checked:
            yield resource

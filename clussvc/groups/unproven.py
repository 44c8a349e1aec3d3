"""Keeps a new or just reconfigured resource that cannot start from making its running group fail over.

A typing error fails on every node, and each failover interrupts everything else in the group. So a resource is
*unproven* from its creation, and from each change of its private properties, until it has run with those values. If an
unproven resource cannot start while its group serves clients, it fails alone (docs/decisions/checking-changes.md).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from clussvc.model.config import Resource
from clussvc.model.ids import ResourceId
from clussvc.model.states import ResourceState
from clussvc.resources.dependency import above
from clussvc.resources.machine import PROOF_MS, LocalResource

CHANGED_ONLINE_MS: Final = 900_000
"""A resource that was changed while it ran, and runs on for this long, counts as proven without a restart."""

_INFRASTRUCTURE: Final = frozenset({"ip address", "ipv6 address", "network name", "physical disk"})
"""Types that serve no client by themselves."""

Locals = Mapping[ResourceId, LocalResource]


def follow(resource: Resource, local: LocalResource, now_ms: int, *, group_runs: bool) -> int | None:
    """Note a change or its proof. Returns the time at which the resource will be proven if it runs on."""
    if resource.unproven and resource.unproven != local.change:
        running = local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
        local.change, local.unproven, local.joined_running = resource.unproven, True, None
        local.changed_running_ms = now_ms if running else None
        local.was_changed_running = running
    if not local.unproven:
        return None
    if not resource.persistent_state:
        local.joined_running = None
    elif local.joined_running is None:
        local.joined_running = group_runs and local.changed_running_ms is None
    if local.state is not ResourceState.ONLINE:
        return None
    changed_ms = local.changed_running_ms
    due_ms = local.online_since_ms + PROOF_MS if changed_ms is None else changed_ms + CHANGED_ONLINE_MS
    local.unproven = now_ms < due_ms
    return due_ms if local.unproven else None


def others_would_suffer(failed: Resource, resources: Sequence[Resource], locals_: Locals) -> bool:
    """Whether a failover for this resource would interrupt something that serves without it.

    When a new group is started as a whole, nothing serves yet, and other nodes are tried as usual.
    """
    local = locals_[failed.id]
    lost = above({failed.id}, resources) | {failed.id}
    for each in resources:
        other = locals_.get(each.id)
        if other is None or each.id in lost or not each.persistent_state or other.stays_failed:
            continue
        if local.joined_running:
            return True
        serves = not other.unproven or other.changed_running_ms is not None or _ran_before(other, local)
        if serves and each.type.casefold() not in _INFRASTRUCTURE:
            return True
    return False


def _ran_before(other: LocalResource, local: LocalResource) -> bool:
    """Whether the other one is online, and the failed one had been online here as well before it was changed."""
    return other.state is ResourceState.ONLINE and local.was_changed_running

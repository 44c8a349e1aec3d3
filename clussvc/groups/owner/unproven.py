"""Unproven resources: prevents a failover of a running group when a new or reconfigured resource fails to start.

A mistyped property value fails on every node, and each failover interrupts the rest of the group. A resource is
therefore *unproven* from its creation, and from each change of its private properties, until it has run with those
values. If an unproven resource cannot start while its group serves clients, its failure does not move the group
(docs/decisions/groups.md).

``Resource.unproven`` in the configuration is the number of the change that has yet to be proven, or 0.
``LocalResource.unproven`` is the owner's flag for the same condition.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Final

from clussvc.groups.resources.state_machine import STABLE_AFTER_MS, LocalResource
from clussvc.model.ids import ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.state.resources.dependency import blocked_by

CHANGED_ONLINE_MS: Final = 900_000
"""How long a resource that was changed while running must keep running to count as proven without a restart."""

Locals = Mapping[ResourceId, LocalResource]
Capabilities = Callable[[Resource], Container[Capability]]
"""Returns the capabilities of a resource's type."""


def track(resource: Resource, local: LocalResource, now_ms: int, *, group_runs: bool) -> int | None:
    """Update whether a resource is unproven. Return the time at which it will be proven if it keeps running."""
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
    due_ms = local.online_since_ms + STABLE_AFTER_MS if changed_ms is None else changed_ms + CHANGED_ONLINE_MS
    local.unproven = now_ms < due_ms
    return due_ms if local.unproven else None


def failover_would_interrupt(
    failed: Resource, resources: Sequence[Resource], locals_: Locals, capabilities: Capabilities
) -> bool:
    """Return whether a failover for this resource would interrupt a service that works without it.

    When a new group is started as a whole, nothing serves clients yet, so other nodes are tried as usual.
    """
    local = locals_[failed.id]
    lost = {failed.id, *(key for key, each in locals_.items() if each.idle)}
    lost |= blocked_by(lost, resources)
    for each in resources:
        other = locals_.get(each.id)
        if other is None or each.id in lost or not each.persistent_state or other.stays_failed:
            continue
        if local.joined_running:
            return True
        serves = not other.unproven or other.changed_running_ms is not None or _ran_before(other, local)
        if serves and Capability.INFRASTRUCTURE not in capabilities(each):
            return True
    return False


def _ran_before(other: LocalResource, local: LocalResource) -> bool:
    """Return whether ``other`` is online, and the failed resource was online here too before it was changed."""
    return other.state is ResourceState.ONLINE and local.was_changed_running


def describe_unproven(resource: Resource) -> str:
    """Return the sentence that qualifies a predicted failover, if the resource has failed with unproven values."""
    if not resource.unproven or resource.state is not ResourceState.FAILED or not resource.failures:
        return ""
    return (
        f"{resource.name} is new or changed and has not yet run for {format_duration(STABLE_AFTER_MS)}, "
        f"so its failure causes "
        "no failover while other resources of its group serve clients."
    )

"""The part of ``apply`` that remembers the values with which a resource runs after an administrator has set others."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.instances import resource_instances
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import with_resources


def with_replaced_values(before: Config, after: Config, resource: Resource) -> Config:
    """Record the former values in each running form of a resource whose private properties were set."""
    declaration = type_of(before, resource)
    stored = after.resources[resource.id].private
    changed = []
    for holder in (before.resources[resource.id], *resource_instances(before, resource)):
        if holder.state not in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
            continue
        untouched = {name: old for name, old in holder.replaced.items() if holder.private.get(name) == stored.get(name)}
        in_use = {**holder.effective_private, **untouched, **unapplied_values(before, holder)}
        names = [name for name in sorted({*in_use, *stored}) if not declaration.state_of(name)]
        values = {name: in_use.get(name) for name in names if in_use.get(name) != stored.get(name)}
        changed.append(replace(after.resources[holder.id], replaced=values))
    return with_resources(after, changed)


def unapplied_values(config: Config, holder: Resource) -> dict[str, PropertyValue | None]:
    """Return the replaced values that the resource still uses, because it has not reloaded the stored ones."""
    declaration = type_of(config, holder)
    # The owner's report of a pending restart arrives a moment after the change.
    certain = declaration.needing_restart(holder.replaced) if declaration.declares_reloading else []
    return {name: old for name, old in holder.replaced.items() if name in certain or holder.awaits_restart_for(name)}

"""What the resources run with, which differs from the stored values until a restart or after a rejected reload."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from clussvc.admin.document.layout import PARAMETERS
from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.deployments import in_effect
from clussvc.model.states import ResourceState
from clussvc.model.user_input.file_digests import with_files
from clussvc.nlb.balancers import has_balancer
from clussvc.rollouts.deployment.handler import revisions
from clussvc.state.instances import resource_instances
from clussvc.state.replaced_values import unapplied_values
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import with_resources

Values = Mapping[str, PropertyValue | None]


def as_running(config: Config, resources: Iterable[Resource]) -> Config:
    """Return the configuration without the changes that these resources have not applied; itself if there are none.

    Among instances that differ, the one that has run longest decides, and the others' values appear as pinned.
    """
    changed = []
    for resource in resources:
        instances = resource_instances(config, resource)
        behind = [holder for holder in (resource, *instances) if _former_values(config, holder)]
        if not behind:
            continue
        oldest = min(behind, key=lambda holder: holder.since_ms)
        private = _overlaid(resource.private, _former_values(config, oldest))
        changed.append(replace(resource, private=private))
        for instance in instances:
            own = values_in_use(config, instance)
            pinned = {name: own.get(name) for name in {**own, **private} if own.get(name) != private.get(name)}
            changed.append(replace(instance, private=private, pinned=pinned))
    return with_resources(config, changed)


def values_in_use(config: Config, holder: Resource) -> dict[str, PropertyValue]:
    """Return the private properties with which a resource runs, or would start."""
    return _overlaid(holder.effective_private, _former_values(config, holder))


def _overlaid(values: Values, overrides: Values) -> dict[str, PropertyValue]:
    return {name: value for name, value in {**values, **overrides}.items() if value is not None}


def _former_values(config: Config, holder: Resource) -> Values:
    if holder.state is not ResourceState.ONLINE or not holder.persistent_state or has_balancer([holder]):
        return {}
    values = {**_pending_in_revision(config, holder), **unapplied_values(config, holder)}
    if holder.reload_failure is not None:
        values.update(holder.reload_failure.last_good)
    names = [name for name in values if name not in holder.pinned and not type_of(config, holder).state_of(name)]
    return {name: values[name] for name in names if values[name] != holder.private.get(name)}


def _pending_in_revision(config: Config, holder: Resource) -> Values:
    """Return the deployed values of what waits for a restart. A change from before an upgrade has no other record."""
    resource = config.resources[holder.instance_of or holder.id]
    group = config.groups[resource.group]
    revision = in_effect(group.revisions) if holder.restart_pending else None
    stored = revisions.unpack(revision.content).get(resource.id) if revision else None
    if stored is None:
        return {}
    plain = with_files(stored.entry.get(PARAMETERS, {}), group.revision_files)
    deployed = {name: tuple(value) if isinstance(value, list) else value for name, value in plain.items()}
    return {name: deployed.get(name) for name in {**deployed, **holder.private} if holder.awaits_restart_for(name)}

"""Repairs the side effects of a rollout on resources that it did not change."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.api.support.deployments import GroupPlan
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.operations import Operation
from clussvc.state.constraints.dependencies import all_firm_providers, instances_or_self
from clussvc.state.updates import ClearFailures, OnlineResource


def cleared_failures(config: Config, group: Group, operation: Operation) -> Iterator[ClearFailures]:
    """Clear what has failed during the operation in the instances that it touched, and in the groups that need them."""
    touched = {instance.id for instance in _touched(config, group, operation)}
    if not touched:
        return
    failed = {
        resource.group
        for resource in config.resources.values()
        if any(failure.last_ms >= operation.started_ms for failure in resource.failures)
    }
    for key in sorted(failed):
        parent = config.groups[config.groups[key].instance_of or key]
        if key in touched or any(provider.id == group.id for provider in all_firm_providers(config, parent)):
            yield ClearFailures(group=key)


def missed_starts(config: Config, group: Group, plan: GroupPlan, operation: Operation) -> Iterator[OnlineResource]:
    """Start what the deployment has stopped in instances that its revert did not reach, as on a node that is down."""
    for instance in _touched(config, group, operation):
        for member in config.resources_of(instance.id):
            name = config.resources[member.instance_of or member.id].name
            if instance.persistent_state and name in plan.start and not member.persistent_state:
                yield OnlineResource(resource=member.id)


def _touched(config: Config, group: Group, operation: Operation) -> Iterator[Group]:
    for instance in instances_or_self(config, group):
        if instance.rollout is not None and instance.rollout.operation == operation.number:
            yield instance

"""The result type of update handlers, and helpers that derive a new configuration.

A handler returns :class:`Accepted` or a refusal, and never modifies anything in place. The helpers copy only the
affected mapping and preserve the order of creation, which all listings use.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import ByAdministrator
from clussvc.model.hot_values import replace
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.index import derive_index
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Record
from clussvc.model.reports import (
    Report,
    Severity,
    group_not_found,
    node_not_found,
    resource_not_found,
)
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import ResourceState

BY_ADMINISTRATOR = ByAdministrator()
"""The default reason in the events of commands."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Accepted:
    """The update took effect or had nothing to do. ``records`` are its events."""

    config: Config
    records: tuple[Record, ...] = ()


Result = Accepted | Report


def find_node(config: Config, node: NodeId) -> Node | Report:
    """Return the node, or a not-found refusal."""
    return config.nodes.get(node) or node_not_found(str(node), [known.name for known in config.nodes.values()])


def find_group(config: Config, group: GroupId) -> Group | Report:
    """Return the group, or a not-found refusal."""
    return config.groups.get(group) or group_not_found(group)


def find_resource(config: Config, resource: ResourceId) -> Resource | Report:
    """Return the resource, or a not-found refusal."""
    return config.resources.get(resource) or resource_not_found(resource)


def parent_name(config: Config, obj: Group | Resource) -> str:
    """Return the name of the group or resource that this is an instance of, or else an empty string."""
    return declared_name(config, obj) if obj.instance_of is not None else ""


def declared_name(config: Config, obj: Group | Resource) -> str:
    """Return the name without the number of an instance, for a sentence that names its node."""
    if obj.instance_of is None:
        return obj.name
    if isinstance(obj, Group):
        return config.groups[GroupId(obj.instance_of)].name
    return config.resources[ResourceId(obj.instance_of)].name


def instance_node(config: Config, group: Group) -> str:
    """Return the name of an instance's owner. Empty for an instance without one, and for any other group."""
    return config.node_name(group.owned) if group.instance_of is not None and group.owned is not None else ""


def instance_label(config: Config, group: Group) -> str:
    """Return ``FARM on NODE2`` for an instance that has an owner, and otherwise the name."""
    node = instance_node(config, group)
    return f"{parent_name(config, group)} on {node}" if node else group.name


def with_node(config: Config, node: Node) -> Config:
    """Return the configuration with this node added or replaced."""
    return replace(config, nodes={**config.nodes, node.id: node})


def with_groups(config: Config, groups: Iterable[Group]) -> Config:
    """Return the configuration with these groups added or replaced."""
    changed = {group.id: group for group in groups}
    if not changed:
        return config
    after = {**config.groups, **changed}
    derive_index(config.groups, after, changed.values())
    return replace(config, groups=after)


def with_resources(config: Config, resources: Iterable[Resource]) -> Config:
    """Return the configuration with these resources added or replaced."""
    changed = {resource.id: resource for resource in resources}
    if not changed:
        return config
    after = {**config.resources, **changed}
    derive_index(config.resources, after, changed.values())
    return replace(config, resources=after)


def with_state(resource: Resource, state: ResourceState, detail: str, at_ms: int) -> Resource:
    """Return the resource in a new state, and note when it came online or ceased to be."""
    resource = resource if state is resource.state else without_ignored_failure(resource)
    crosses = (resource.state is ResourceState.ONLINE) != (state is ResourceState.ONLINE)
    since_ms = at_ms if crosses or not resource.since_ms else resource.since_ms
    restarting = resource.restarting and state not in (ResourceState.OFFLINE, ResourceState.FAILED)
    if resource.replaced and state not in (resource.state, ResourceState.ONLINE):
        resource = replace(resource, replaced={})
    return replace(resource, state=state, detail=detail, since_ms=since_ms, restarting=restarting)


def without_ignored_failure(resource: Resource) -> Resource:
    """Return the resource without the mark of a failure in maintenance mode, which ends with the resource's run."""
    if IGNORED_FAILURE not in resource.warnings:
        return resource
    return replace(resource, warnings={key: text for key, text in resource.warnings.items() if key != IGNORED_FAILURE})


def all_offline(config: Config, groups: Iterable[GroupId], at_ms: int = 0) -> Config:
    """Return the configuration with all resources of these groups offline, as after a release or a new assignment."""
    return with_resources(
        config,
        [
            with_state(resource, ResourceState.OFFLINE, "", at_ms)
            for group in groups
            for resource in config.resources_of(group)
            if resource.state is not ResourceState.OFFLINE or resource.detail
        ],
    )


def event_records(
    name: str,
    message: str,
    *,
    kind: str,
    subject: str,
    because: str = BY_ADMINISTRATOR,
    event_id: int = 0,
    severity: Severity = Severity.INFORMATION,
    node: str = "",
) -> tuple[Record, ...]:
    """Build one event, as the tuple that :class:`Accepted` takes."""
    return (
        Record(
            name=name,
            message=message,
            kind=kind,
            object=subject,
            because=because,
            event_id=event_id,
            severity=severity,
            node=node,
        ),
    )

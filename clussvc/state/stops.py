"""The part of ``apply`` that records kills during planned stops, and the tombstones of deleted resources."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.resources.events import ResourceKilled
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.resources.stops import KILLS_MAX, DeletedResource, Kill
from clussvc.model.states import ResourceState
from clussvc.state.constraints.dependencies import instances_or_self, providers
from clussvc.state.result import Accepted, Result
from clussvc.state.updates import ReportStops


def report_stops(config: Config, update: ReportStops) -> Result:
    """Record the kills, and remove the tombstones of the deleted resources that have stopped."""
    kills, records = [*config.kills], []
    for resource, reason in sorted(update.killed.items()):
        if (record := kill_record(config, resource, update.node, reason)) is not None:
            number = kills[-1].number + 1 if kills else 1
            kills.append(Kill(number=number, message=record.message, objects=(*_names(config, resource), record.node)))
            records.append(record)
    gone = set(update.gone)
    deleted = {key: each for key, each in config.deleted.items() if key not in gone or each.node != update.node}
    return Accepted(config=replace(config, kills=tuple(kills[-KILLS_MAX:]), deleted=deleted), records=tuple(records))


def kill_record(config: Config, resource: ResourceId, node: NodeId, reason: str) -> Record | None:
    """Return the event for a kill, or None if the resource is unknown."""
    if not (names := _names(config, resource)):
        return None
    node_name = config.node_name(node)
    return Record(
        name="resource.killed",
        message=ResourceKilled(resource=names[0], node=node_name, notice=reason.rstrip(".")),
        kind="resource",
        object=names[0],
        severity=Severity.ERROR,
        node=node_name,
        because=reason,
    )


def _names(config: Config, key: ResourceId) -> tuple[str, ...]:
    if (deleted := config.deleted.get(key)) is not None:
        return deleted.name, deleted.group_name
    if (resource := config.resources.get(key)) is None:
        return ()
    of_parent = () if resource.instance_of is None else _names(config, resource.instance_of)
    return resource.name, config.groups[resource.group].name, *of_parent


def with_tombstones(before: Config, after: Config) -> Config:
    """Add tombstones for the running resources that an update deleted, and drop those of ended incarnations."""
    has_fewer = len(after.resources) < len(before.resources)
    if not (has_fewer or after.deleted):
        return after
    deleted = dict(after.deleted)
    for key in sorted(before.resources.keys() - after.resources.keys()) if has_fewer else ():
        if (tombstone := _tombstone(before, before.resources[key])) is not None:
            deleted[key] = tombstone
    members = {(node.id, node.incarnation) for node in after.nodes.values() if node.up}
    deleted = {
        key: each
        for key, each in deleted.items()
        if (each.node, each.incarnation) in members and key not in after.resources
    }
    return after if deleted == after.deleted else replace(after, deleted=deleted)


def _tombstone(config: Config, resource: Resource) -> DeletedResource | None:
    group = config.groups[resource.group]
    if group.owned is None or (resource.state is ResourceState.OFFLINE and not resource.persistent_state):
        return None
    below = (member for provider, _ in providers(config, group) for member in instances_or_self(config, provider))
    return DeletedResource(
        name=resource.name,
        type=resource.type,
        group=group.id,
        group_name=config.groups[group.instance_of or group.id].name,
        node=group.owned,
        incarnation=config.nodes[group.owned].incarnation,
        change=config.changes + 1,
        pending_timeout_ms=resource.pending_timeout_ms,
        depends_on=tuple(sorted(resource.depends_on)),
        provider_groups=tuple(sorted(member.id for member in below)),
    )

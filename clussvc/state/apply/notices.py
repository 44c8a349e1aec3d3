"""Handlers for notices from running resources: warnings, events, failed reloads, and stable runs with new values."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import KeptRunning, StartedAlone
from clussvc.model.facts.groups.reasons import NeedsNoQuorum
from clussvc.model.facts.resources import events
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY, WARNINGS_MAX
from clussvc.model.objects.resources import ReloadFailure, Resource
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity
from clussvc.model.resources.conditions import (
    FAILED_ATTEMPT,
    RELOAD_DUE,
    RELOAD_DUE_LEVEL,
    code_in,
    reload_due_key,
)
from clussvc.model.resources.data.data_risks import DATA_LOST, DATA_LOST_LEVEL
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL, PROTECTED, PROTECTION_KEY, UNPROTECTED
from clussvc.model.resources.data.local_writes import LOCAL_WRITES, LOCAL_WRITES_LEVEL
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.model.user_input.programs import RELOAD_REQUEST
from clussvc.state.apply.replicas.data_risks import lasting_warnings, with_optional_move
from clussvc.state.apply.states import set_ignored_failure
from clussvc.state.instances import resource_instances
from clussvc.state.resources.data_risks import is_move_risk
from clussvc.state.resources.known_types import find_type
from clussvc.state.result import Accepted, Result, event_records, find_group, find_resource, parent_name, with_resources
from clussvc.state.rollouts import with_tested_revisions
from clussvc.state.updates import (
    ReportAutonomousRun,
    ReportReloadFailure,
    ReportResourceEvent,
    ResourcesStable,
    SetResourceWarning,
)


def set_resource_warning(config: Config, update: SetResourceWarning) -> Result:
    """Raise, reword or clear a warning. Only a loss of data is recorded if the node no longer owns the group."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if update.key == IGNORED_FAILURE:
        return set_ignored_failure(config, resource, update)
    if update.key == PROTECTION_KEY and config.level >= FENCE_WAIT_LEVEL:
        return _set_disk_protection(config, resource, update)
    node, parent = config.node_name(update.node), parent_name(config, resource)
    records: tuple[Record, ...] = ()
    has_events = code_in(update.key) != FAILED_ATTEMPT
    has_events = has_events and (code_in(update.key) != RELOAD_DUE or config.level < RELOAD_DUE_LEVEL)
    has_events = has_events and (update.key != LOCAL_WRITES or config.level < LOCAL_WRITES_LEVEL)
    if has_events and update.text and update.key not in resource.warnings:
        message = events.WarningRaised(resource=resource.name, instance_of=parent, node=node, notice=update.text)
        records = _record("resource.warning", message, update.text, Severity.WARNING)
    is_loss = config.level >= DATA_LOST_LEVEL and code_in(update.key) == DATA_LOST
    if config.groups[resource.group].owned != update.node and not is_loss:
        return Accepted(config=config, records=records)
    known = resource.warnings if update.key else lasting_warnings(config, resource)
    warnings = {key: text for key, text in known.items() if key != update.key}
    if update.text and len(warnings) < WARNINGS_MAX:
        warnings[update.key] = update.text
        if update.key not in resource.warnings and is_move_risk(config, update.key):
            config = with_optional_move(config, config.groups[resource.group])
    elif has_events and not update.text and update.key in resource.warnings:
        former = resource.warnings[update.key]
        records = _cleared(resource, parent, node, update.key, former)
    if RESTART_PENDING_KEY in resource.warnings and RESTART_PENDING_KEY not in warnings:
        resource = replace(resource, replaced={})
    changed = [replace(resource, warnings=warnings)] if warnings != resource.warnings else []
    return Accepted(config=with_resources(config, changed), records=records)


def _set_disk_protection(config: Config, resource: Resource, update: SetResourceWarning) -> Accepted:
    """Store the owner's report. It outlasts the run, so that it is known while the next owner starts."""
    protection = PROTECTED if update.text == PROTECTED else UNPROTECTED
    if config.groups[resource.group].owned != update.node or protection == resource.disk_protection:
        return Accepted(config=config)
    return Accepted(config=with_resources(config, [replace(resource, disk_protection=protection)]))


def _cleared(resource: Resource, parent: str, node: str, key: str, former: str) -> tuple[Record, ...]:
    message: events.ResourceEvent = events.WarningCleared(
        resource=resource.name, instance_of=parent, node=node, notice=former
    )
    if key == RESTART_PENDING_KEY and isinstance(former, RestartPending):
        message = events.RestartNoLongerNeeded(resource=resource.name, node=node, properties=former.properties)
    return _record("resource.warning_cleared", message, former, Severity.INFORMATION)


def report_resource_event(config: Config, update: ReportResourceEvent) -> Result:
    """Add an event to the history."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node, severity = config.node_name(update.node), Severity.ERROR if update.error else Severity.WARNING
    parent = parent_name(config, resource)
    message = events.EventRaised(resource=resource.name, instance_of=parent, node=node, notice=update.text)
    return Accepted(config=config, records=_record("resource.event", message, update.text, severity))


def report_reload_failure(config: Config, update: ReportReloadFailure) -> Result:
    """Keep the last good values in effect, unless the rejected ones have been replaced in the meantime."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node, info = config.node_name(update.node), find_type(config, resource.type)
    rejected = tuple(update.rejected)
    message = events.ReloadRejected(
        resource=resource.name,
        instance_of=parent_name(config, resource),
        node=node,
        properties=rejected,
        error=update.reason,
    )
    records = _record("resource.reload_failed", message, update.reason, Severity.ERROR)
    current = complete_private(info, resource.private) if info is not None else resource.private
    if any(current.get(name) != value for name, value in update.rejected.items()):
        return Accepted(config=config, records=records)
    failure = ReloadFailure(node=node, reason=update.reason, last_good=update.last_good)
    return Accepted(config=with_resources(config, [replace(resource, reload_failure=failure)]), records=records)


def without_reload_failures(config: Config, resource: Resource) -> Config:
    """Clear failed reloads, so that a resource and its instances try the configured values again."""
    failed = [each for each in (resource, *resource_instances(config, resource)) if each.reload_failure is not None]
    return with_resources(config, [replace(each, reload_failure=None) for each in failed])


def with_reload_due(config: Config, previous: Resource) -> Config:
    """Note on the running resource or its instances that a reload is due, if one was requested since ``previous``."""
    resource = config.resources[previous.id]
    request = resource.private.get(RELOAD_REQUEST)
    if config.level < RELOAD_DUE_LEVEL or request in (None, previous.private.get(RELOAD_REQUEST)):
        return config
    noted = []
    for member in resource_instances(config, resource) or (resource,):
        if member.state is ResourceState.ONLINE:
            warnings = {key: text for key, text in member.warnings.items() if code_in(key) != RELOAD_DUE}
            noted.append(replace(member, warnings={**warnings, reload_due_key(request): "a reload was requested"}))
    return with_resources(config, noted)


def as_unproven(config: Config, resources: Iterable[Resource]) -> list[Resource]:
    """Mark these resources as not having run with their current values (``unproven``)."""
    return [replace(each, unproven=config.changes + 1) for each in resources]


def resources_stable(config: Config, update: ResourcesStable) -> Result:
    """Clear ``unproven`` on the reported resources, except those that were changed again in the meantime."""
    known = (config.resources[each] for each in update.changes if each in config.resources)
    stable = [resource for resource in known if 0 != resource.unproven == update.changes[resource.id]]
    config = with_resources(config, [replace(resource, unproven=0) for resource in stable])
    return Accepted(config=with_tested_revisions(config, stable))


def _record(name: str, message: events.ResourceEvent, because: str, severity: Severity) -> tuple[Record, ...]:
    return event_records(
        name, message, kind="resource", subject=message.resource, because=because, severity=severity, node=message.node
    )


def report_autonomous_run(config: Config, update: ReportAutonomousRun) -> Result:
    """Add the event that corrects the history of an instance that has run without quorum."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    node = config.node_name(update.node)
    event = KeptRunning if update.throughout else StartedAlone
    message = event(group=group.name, instance_of=parent_name(config, group), node=node)
    because = NeedsNoQuorum(online_ms=0 if update.throughout else update.online_ms)
    records = event_records(event.code, message, kind="group", subject=group.name, because=because, node=node)
    return Accepted(config=config, records=records)

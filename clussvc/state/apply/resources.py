"""Handlers for administrators' resource updates: create, delete, properties, online, offline and fail."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.model.aliases import display_name
from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import ResourcePropertiesSet
from clussvc.model.facts.changes.resources import (
    FailureRequested,
    ResourceCreated,
    ResourceDeleted,
    ResourceWantedOffline,
    ResourceWantedOnline,
)
from clussvc.model.facts.groups.reasons import HaltedGroupRetried
from clussvc.model.messages import joined
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import RUNS
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.reports import (
    Report,
    bad_argument,
    bad_property,
    dependents_exist,
    limit_reached,
    node_is_paused,
    not_online,
    object_exists,
    type_not_found,
)
from clussvc.model.resources.resource_type import check_kinds
from clussvc.model.settings import RESOURCES_MAX
from clussvc.model.states import ResourceState
from clussvc.model.user_input.file_digests import with_digests
from clussvc.state.apply.checkpoints import without_checkpoints
from clussvc.state.apply.groups import check_expected_private
from clussvc.state.apply.notices import as_unproven, with_reload_due, without_reload_failures
from clussvc.state.apply.ownership import without_failures
from clussvc.state.apply.replicas.data_risks import with_newest_replicas
from clussvc.state.checks.claims import check_claims
from clussvc.state.checks.eligibility import check_possible_owner
from clussvc.state.checks.names import check_new_name
from clussvc.state.checks.prerequisites import check_prerequisites
from clussvc.state.instances import (
    check_instance_names_free,
    check_no_instance,
    check_not_reserved,
    resource_instances,
)
from clussvc.state.refusals import instance_required
from clussvc.state.replaced_values import with_replaced_values
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.dependency import (
    blocked_by,
    dependents_closure,
    disabled_resources,
    graph_of,
    providers_closure,
)
from clussvc.state.resources.known_types import check_private, find_type, type_names
from clussvc.state.resources.unprotected_disks import check_no_fence_awaited, declared_disks, needs_fence
from clussvc.state.result import (
    BY_ADMINISTRATOR,
    Accepted,
    Result,
    declared_name,
    event_records,
    find_group,
    find_resource,
    instance_node,
    parent_name,
    with_groups,
    with_resources,
)
from clussvc.state.rollouts import without_pins
from clussvc.state.secret_values import marked_names
from clussvc.state.updates import (
    CreateResource,
    DeleteResource,
    FailResource,
    OfflineResource,
    OnlineResource,
    SetResourceProperties,
)


def create_resource(config: Config, update: CreateResource) -> Result:
    """Create an offline resource. Required properties and dependencies may be missing until it is brought online."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if not update.resource:
        return bad_argument("A resource needs an identifier.")
    if update.resource in config.resources:
        return object_exists("resource", update.resource)
    bad = (
        check_new_name(config, "resource", update.name)
        or check_not_reserved(config, "resource", update.name, update.resource)
        or check_no_instance(config, group)
    )
    if bad is None and group.parallel:
        bad = check_instance_names_free(config, "resource", update.name, update.resource)
    if bad is not None:
        return bad
    info = find_type(config, update.type)
    if info is None:
        return type_not_found(update.type[:64], type_names(config))
    if len(config.resources) >= RESOURCES_MAX:
        return limit_reached("resources", RESOURCES_MAX)
    blank = Resource(
        id=update.resource,
        name=update.name,
        type=info.name,
        group=group.id,
        separate_monitor=update.separate_monitor,
    )
    resource = _with_properties(config, blank, update.common, update.private)
    if isinstance(resource, Report):
        return resource
    bad = check_claims(config, resource)
    if bad is not None:
        return bad
    bad = _check_online(config, group, [resource]) if resource.persistent_state else None
    if bad is not None:
        return bad
    message = ResourceCreated(resource=resource.name, type=display_name(info.name), group=group.name)
    return Accepted(
        config=with_resources(config, as_unproven(config, [resource])),
        records=event_records("resource.created", message, kind="resource", subject=resource.name),
    )


def _with_properties(
    config: Config,
    resource: Resource,
    common: Mapping[str, PropertyValue | None],
    private: Mapping[str, PropertyValue | None],
) -> Resource | Report:
    """Return the resource with these property values, or the first refusal."""
    owner = f"resource {resource.name!r}"
    changes = common_changes("resource", owner, common, level=config.level)
    if isinstance(changes, Report):
        return changes
    info = find_type(config, resource.type)
    if info is None:
        return type_not_found(resource.type, type_names(config))
    spelled: dict[str, PropertyValue | None] = {}
    for name, value in private.items():
        known = info.property_named(name)
        spelled[known.name if known else name] = value
    merged = private_changes(owner, resource.private, spelled, with_files=True)
    if isinstance(merged, Report):
        return merged
    complete = all(merged.get(known.name) not in (None, "", ()) for known in info.private if known.required)
    changed = replace(resource, private=merged, **changes)  # type: ignore[arg-type]  # the table pairs fields and types
    marked = marked_names(config, resource) | marked_names(config, changed)
    problems = check_private(info, merged, marked) if complete else check_kinds(info, merged, marked)
    if spelled and problems:
        return bad_property(owner, ", ".join(spelled)[:255], joined(problems))
    has_same_disks = declared_disks(config, changed) == declared_disks(config, resource)
    return changed if has_same_disks else replace(changed, disk_protection="")


def _check_expected(config: Config, resource: Resource, update: SetResourceProperties) -> Report | None:
    """Check the preconditions of an update. They name files by digest, or the log entry would be twice as large."""
    present, expected = resource.private, update.expected_private
    if expected:
        present, expected = with_digests(present), with_digests(expected)
    return check_expected_private(f"resource {resource.name!r}", present, expected, marked_names(config, resource))


def delete_resource(config: Config, update: DeleteResource) -> Result:
    """Delete a resource that has no dependents. Its owner stops it if it is running."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    bad = check_no_instance(config, resource)
    if bad is not None:
        return bad
    bad = check_no_fence_awaited(config, config.groups[resource.group]) if needs_fence(config, resource) else None
    if bad is not None:
        return bad
    dependents = [other.name for other in config.resources_of(resource.group) if resource.id in other.depends_on]
    if dependents:
        return dependents_exist(resource.name, dependents)
    config = with_newest_replicas(config, resource)
    left = replace(
        config, resources={known: other for known, other in config.resources.items() if known != resource.id}
    )
    left = without_checkpoints(left, resource.id)
    group = left.groups[resource.group]
    if group.failover is not None and group.failover.resource == resource.id:
        left = with_groups(left, [replace(group, failover=None)])
    message = ResourceDeleted(resource=resource.name, group=group.name)
    return Accepted(
        config=left, records=event_records("resource.deleted", message, kind="resource", subject=resource.name)
    )


def set_resource_properties(config: Config, update: SetResourceProperties) -> Result:
    """Set resource properties atomically. A value that an instance sets on itself applies to all instances."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if resource.instance_of is not None and update.because:
        resource = config.resources[resource.instance_of]
    bad = check_no_instance(config, resource) or _check_expected(config, resource, update)
    if bad is not None:
        return bad
    before = config
    if update.private and not update.because:
        config = without_pins(without_reload_failures(config, resource), resource, update.private)
        resource = config.resources[resource.id]
    changed = _with_properties(config, resource, update.common, update.private)
    if isinstance(changed, Report):
        return changed
    if update.private:
        bad = check_claims(config, changed, resource)
        if bad is not None:
            return bad
    if changed.persistent_state and not resource.persistent_state:
        # PersistentState=1 is equivalent to /online and must pass the same checks.
        bad = _check_online(config, config.groups[resource.group], [changed])
        if bad is not None:
            return bad
    if changed == resource:
        # Scripts set their values again at every start, which is not worth an event.
        return Accepted(config=config)
    everywhere = _with_instances(config, resource, changed, by_hand=not update.because)
    if update.because and update.private.keys() == {RUNS}:
        return Accepted(config=with_resources(config, everywhere))  # The events of LastRun already show each run.
    reconfigured = replace(changed, persistent_state=resource.persistent_state) != resource and not update.because
    if reconfigured:
        # Earlier failures happened with other property values.
        groups = [config.groups[resource.group], *config.instances_of(resource.group)]
        config = with_groups(config, [without_failures(each) for each in groups if without_failures(each) != each])
    message = ResourcePropertiesSet(object=resource.name, names=(*update.common, *update.private))
    because = update.because or BY_ADMINISTRATOR
    after = with_resources(config, everywhere)
    if reconfigured and update.private:
        after = with_replaced_values(before, after, resource)
        after = with_reload_due(after, resource)
    return Accepted(
        config=_with_enabled_state(config, after, changed),
        records=event_records("resource.properties", message, kind="resource", subject=resource.name, because=because),
    )


def _with_enabled_state(before: Config, after: Config, changed: Resource) -> Config:
    """Set newly disabled resources and their dependents to offline.

    Newly enabled ones stay offline and count as new, so that their absence stops no group that depends on theirs.
    """
    if changed.enabled == before.resources[changed.id].enabled:
        return after
    old, new = (disabled_resources(list(each.resources_of(changed.group))) for each in (before, after))
    own = [each for each in after.resources_of(changed.group) if each.id in old ^ new]
    affected = [*own, *(instance for each in own for instance in resource_instances(after, each))]
    if changed.enabled:
        return with_resources(after, as_unproven(after, (replace(each, since_ms=0) for each in affected)))
    return with_resources(after, (replace(each, persistent_state=False) for each in affected))


def _with_instances(config: Config, resource: Resource, changed: Resource, *, by_hand: bool) -> list[Resource]:
    """Return the changed resource, and those of its instances in which a value that is not inherited changes."""
    state_changed = changed.persistent_state != resource.persistent_state
    reconfigured = by_hand and changed.private != resource.private
    instances = resource_instances(config, resource) if state_changed or reconfigured else []
    if state_changed:
        instances = [replace(instance, persistent_state=changed.persistent_state) for instance in instances]
    return as_unproven(config, [changed, *instances]) if reconfigured else [changed, *instances]


def online_resource(config: Config, update: OnlineResource) -> Result:
    """Set the resource and its dependencies to online, retry each of them, and resume a halted group."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    group = config.groups[resource.group]
    if group.parallel:
        return _online_instances(config, group, resource)
    wanted = [
        config.resources[each] for each in providers_closure(graph_of(config.resources_of(group.id)), (resource.id,))
    ]
    bad = check_prerequisites(config, wanted) if update.resumes else _check_online(config, group, wanted)
    if bad is not None:
        return bad
    answered = group.failover is not None and group.failover.resource in {each.id for each in wanted}
    changed = with_resources(
        config,
        [replace(each, persistent_state=True, online_ticket=each.online_ticket + 1, failures=()) for each in wanted],
    )
    live = replace(group, persistent_state=True, halted=False, failover=None if answered else group.failover)
    message = ResourceWantedOnline(**_subject(config, resource), dependencies=_names(config, wanted[1:]))
    because = HaltedGroupRetried(group=group.name) if group.halted else BY_ADMINISTRATOR
    return Accepted(
        config=with_groups(changed, [live]),
        records=event_records(
            "resource.wanted_online", message, kind="resource", subject=resource.name, because=because
        ),
    )


def _online_instances(config: Config, group: Group, resource: Resource) -> Result:
    """Set the resource to online in all current and future instances of its parallel group."""
    wanted = [
        config.resources[each] for each in providers_closure(graph_of(config.resources_of(group.id)), (resource.id,))
    ]
    bad = check_prerequisites(config, wanted)
    if bad is not None:
        return bad
    changed, instances = config, resource_instances(config, resource)
    refusals: dict[str, Report] = {}
    for instance in instances:
        result = online_resource(changed, OnlineResource(resource=instance.id))
        if isinstance(result, Accepted):
            changed = result.config
        else:
            refusals[instance.name] = result
    if refusals and len(refusals) == len(instances):
        return refusals[instances[0].name]
    changed = with_resources(changed, [replace(each, persistent_state=True) for each in wanted])
    refused = (instance for instance in instances if instance.name in refusals)
    message = ResourceWantedOnline(
        resource=resource.name,
        dependencies=_names(config, wanted[1:]),
        instances=len(instances),
        excepted=tuple(refusals),
        excepted_nodes=tuple(
            instance_node(config, config.groups[instance.group]) or instance.name for instance in refused
        ),
    )
    return Accepted(
        config=with_groups(changed, [replace(group, persistent_state=True)]),
        records=event_records("resource.wanted_online", message, kind="resource", subject=resource.name),
    )


def _check_online(config: Config, group: Group, wanted: list[Resource]) -> Report | None:
    """Check that these resources may come online on the group's owner, if it has one."""
    if group.owned is not None and group.move is None:
        owner = config.nodes[group.owned]
        # As in MSCS, a paused node may stop resources but not start them.
        bad = node_is_paused(owner.name) if owner.paused else check_possible_owner(config, group, owner.id)
        if bad is not None:
            return bad
    return check_prerequisites(config, wanted)


def offline_resource(config: Config, update: OfflineResource) -> Result:
    """Set the resource and its dependents to offline. The group's desired state is unchanged."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    all_ = list(config.resources_of(resource.group))
    unused = (each.id for each in all_ if not each.persistent_state or is_idle(each))
    lost = blocked_by({resource.id, *unused}, all_) | {resource.id}
    own = [config.resources[each] for each in dependents_closure(graph_of(all_), (resource.id,)) if each in lost]
    unwanted = [*own, *(instance for each in own for instance in resource_instances(config, each))]
    changed = [replace(each, persistent_state=False) for each in unwanted if each.persistent_state]
    message = ResourceWantedOffline(**_subject(config, resource), dependents=_names(config, own[1:]))
    return Accepted(
        config=with_resources(config, changed),
        records=event_records("resource.wanted_offline", message, kind="resource", subject=resource.name),
    )


def _names(config: Config, resources: list[Resource]) -> tuple[str, ...]:
    return tuple(declared_name(config, resource) for resource in resources)


def _subject(config: Config, resource: Resource) -> dict[str, Any]:
    """Return the fields of a ``ResourceRequest``."""
    node = instance_node(config, config.groups[resource.group])
    return {"resource": resource.name, "instance_of": parent_name(config, resource), "node": node}


def fail_resource(config: Config, update: FailResource) -> Result:
    """Make the owner treat an online resource as failed."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if config.groups[resource.group].parallel:
        return instance_required(
            "resource", resource.name, [instance.name for instance in resource_instances(config, resource)]
        )
    if resource.state is not ResourceState.ONLINE:
        return not_online(resource.name, resource.state.value)
    message = FailureRequested(**_subject(config, resource))
    return Accepted(
        config=with_resources(config, [replace(resource, fail_ticket=resource.fail_ticket + 1)]),
        records=event_records("resource.fail_asked", message, kind="resource", subject=resource.name),
    )

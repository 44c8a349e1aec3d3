"""Handlers for administrators' group updates: create, delete, properties, online and offline."""

from __future__ import annotations

from collections.abc import Container, Mapping

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import GroupPropertiesSet
from clussvc.model.facts.groups.events import (
    FailuresCleared,
    GroupCreated,
    GroupDeleted,
    GroupWantedOffline,
    GroupWantedOnline,
    PreferredOwnersSet,
)
from clussvc.model.facts.groups.reasons import BecomingParallel, GroupIsNew, StartedForDependent, StartedOn
from clussvc.model.hot_values import replace
from clussvc.model.messages import Listed, Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group, Move
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.common import GROUP_PROPERTIES
from clussvc.model.properties.conversion import StoredValue, display_value
from clussvc.model.records import Record
from clussvc.model.reports import (
    Report,
    bad_argument,
    bad_property,
    group_not_empty,
    limit_reached,
    node_is_paused,
    object_exists,
)
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.security.secrets import MASK, looks_secret
from clussvc.model.settings import GROUPS_MAX
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.ownership import with_pending_move, without_failures
from clussvc.state.apply.sites import with_moves_to_new_site
from clussvc.state.checks.constraints import check_not_referenced, with_valid_constraints
from clussvc.state.checks.eligibility import check_can_own, check_possible_owner
from clussvc.state.checks.names import check_new_name
from clussvc.state.checks.prerequisites import check_prerequisites
from clussvc.state.constraints.availability import Availability, availability
from clussvc.state.constraints.dependencies import all_firm_providers, instances_or_self
from clussvc.state.constraints.paced_moves import move_in_the_way, serves_before_move
from clussvc.state.instances import (
    check_instance_names_free,
    check_no_instance,
    check_not_reserved,
    resource_instances,
)
from clussvc.state.refusals import (
    core_group,
    core_group_not_parallel,
    group_type_in_use,
    instance_required,
    instances_left,
    property_changed,
)
from clussvc.state.resources.dependency import disabled_resources
from clussvc.state.result import (
    Accepted,
    Result,
    event_records,
    find_group,
    find_node,
    instance_node,
    parent_name,
    with_groups,
    with_resources,
)
from clussvc.state.secret_values import marked_names
from clussvc.state.updates import (
    ClearFailures,
    CreateGroup,
    DeleteGroup,
    OfflineGroup,
    OnlineGroup,
    SetGroupProperties,
    SetPreferredOwners,
)

QUOTED_LENGTH_MAX = 64
"""The maximum length of a property value quoted in a refusal, which every node stores for a while."""


def create_group(config: Config, update: CreateGroup) -> Result:
    """Create an empty group without an owner. The coordinator places it on ``on`` if possible."""
    if not update.group:
        return bad_argument("A group needs an identifier.")
    if update.group in config.groups:
        return object_exists("group", update.group)
    bad = check_new_name(config, "group", update.name) or check_not_reserved(config, "group", update.name, update.group)
    if bad is not None:
        return bad
    if len(config.groups) >= GROUPS_MAX:
        return limit_reached("groups", GROUPS_MAX)
    move = None
    if update.on is not None:
        node = find_node(config, update.on)
        if isinstance(node, Report):
            return node
        because = GroupIsNew(node=node.name)
        move = Move(to=node.id, cause=MoveCause.FIRST_PLACEMENT, because=because)
    group = Group(
        id=update.group,
        name=update.name,
        move=move,
        released_because=GroupIsNew(),
        failover_delay_s=MEASURED_DELAY,
    )
    return Accepted(
        config=with_groups(config, [group]),
        records=event_records("group.created", GroupCreated(group=group.name), kind="group", subject=group.name),
    )


def delete_group(config: Config, update: DeleteGroup) -> Result:
    """Delete a group. It must be empty and must not be the built-in cluster group."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if group.id == config.default_group:
        return core_group(group.name)
    bad = check_no_instance(config, group) or check_not_referenced(config, group)
    if bad is not None:
        return bad
    left = [instance.name for instance in config.instances_of(group.id)]
    if left and not any(config.resources_of(group.id)):
        return instances_left(group.name, left)
    held = [resource.name for resource in config.resources_of(group.id)]
    if held:
        return group_not_empty(group.name, held)
    return Accepted(
        config=replace(config, groups={known: other for known, other in config.groups.items() if known != group.id}),
        records=event_records("group.deleted", GroupDeleted(group=group.name), kind="group", subject=group.name),
    )


def set_group_properties(config: Config, update: SetGroupProperties) -> Result:
    """Set group properties atomically. Nothing is set if a property differs from its expected value."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    bad = check_no_instance(config, group)
    if bad is not None:
        return bad
    owner = f"group {group.name!r}"
    unexpected = _check_expected(config, owner, group, update)
    if unexpected is not None:
        return unexpected
    common = common_changes("group", owner, update.common, level=config.level)
    if isinstance(common, Report):
        return common
    later = sorted({"group_type", "max_instances"} & common.keys())
    if later and not update.instances:
        reason = Message(
            "a release without parallel groups cannot set it; run the command on a node of a later release",
        )
        return bad_property(owner, next(each.name for each in GROUP_PROPERTIES if each.attribute == later[0]), reason)
    private = private_changes(owner, group.private, update.private)
    if isinstance(private, Report):
        return private
    given = replace(group, private=private, **common)  # type: ignore[arg-type]  # the table pairs fields and types
    if "failover_delay_s" in common:
        given = replace(given, failover_delay_was_set=True)
    changed = with_valid_constraints(config, given)
    if isinstance(changed, Report):
        return changed
    if changed.group_type != group.group_type:
        bad = _check_type_change(config, group, changed)
        if bad is not None:
            return bad
        if changed.owned is not None:
            # The owner must release the group before instances are created (rule R1).
            because = BecomingParallel(group=group.name)
            changed = replace(changed, move=Move(to=None, cause=MoveCause.OWNERS_CHANGED, because=because))
    instances = config.instances_of(group.id) if "persistent_state" in common else []
    updated_instances = [replace(each, persistent_state=changed.persistent_state) for each in instances]
    message = GroupPropertiesSet(object=group.name, names=(*update.common, *update.private))
    return Accepted(
        config=with_moves_to_new_site(config, with_groups(config, [changed, *updated_instances]), [group.id]),
        records=event_records("group.properties", message, kind="group", subject=group.name),
    )


def _check_type_change(config: Config, group: Group, changed: Group) -> Report | None:
    """Check that the GroupType may change: no resource of the group may be running or requested online."""
    wanted = "parallel" if changed.parallel else "a failover group"
    if group.id == config.default_group:
        return core_group_not_parallel(group.name)
    if group.move is not None or any(each.move is not None for each in config.instances_of(group.id)):
        return group_type_in_use(
            group.name, wanted, "it is waiting to move" if serves_before_move(config, group) else "it is moving"
        )
    resources = [*config.resources_of(group.id)]
    resources += [
        instance_resource for resource in resources for instance_resource in resource_instances(config, resource)
    ]
    for resource in resources:
        if resource.state is not ResourceState.OFFLINE or resource.persistent_state:
            state = "wanted online" if resource.persistent_state else resource.state.value
            return group_type_in_use(group.name, wanted, f"resource {resource.name!r} is {state}")
    if not changed.parallel:
        return None
    left = [instance.name for instance in config.instances_of(group.id)]
    if left:
        return instances_left(group.name, left)
    bad = check_instance_names_free(config, "group", group.name, group.id)
    for resource in resources:
        bad = bad or check_instance_names_free(config, "resource", resource.name, resource.id)
    return bad


def _check_expected(config: Config, owner: str, group: Group, update: SetGroupProperties) -> Report | None:
    """Return the refusal for the first property that differs from its expected value, or whose expected value is
    invalid.
    """
    fields = common_changes("group", owner, update.expected_common, level=config.level)
    if isinstance(fields, Report):
        return fields
    for field, stored in fields.items():
        present: StoredValue = getattr(group, field)
        if present != stored:
            known = next(each for each in GROUP_PROPERTIES if each.attribute == field)
            return property_changed(
                owner, known.name, _quoted(display_value(known, present)), _quoted(display_value(known, stored))
            )
    return check_expected_private(owner, group.private, update.expected_private, marked_names(config, group))


def check_expected_private(
    owner: str,
    private: Mapping[str, PropertyValue],
    expected_private: Mapping[str, PropertyValue | None],
    marked: Container[str],
) -> Report | None:
    """Return the refusal for the first private property that differs from its expected value, or None.

    It quotes no secret. ``marked`` has the case-folded names of the properties that are marked as secret.
    """
    spelling = {name.casefold(): name for name in private}
    for name, expected in expected_private.items():
        held = private.get(spelling.get(name.casefold(), name))
        if held != expected:
            if name.casefold() in marked or looks_secret(name):
                held, expected = (None if value is None else MASK for value in (held, expected))
            return property_changed(owner, name, _quoted(held), _quoted(expected))
    return None


def _quoted(value: PropertyValue | None) -> str:
    """Format a value for a refusal, truncated to QUOTED_LENGTH_MAX characters."""
    if value is None:
        return "not set"
    text = repr(value)
    return text if len(text) <= QUOTED_LENGTH_MAX else f"{text[:QUOTED_LENGTH_MAX]}..."


def set_preferred_owners(config: Config, update: SetPreferredOwners) -> Result:
    """Replace the ordered list of preferred owners. No node may appear twice."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    bad = check_no_instance(config, group)
    if bad is not None:
        return bad
    names = []
    for wanted in update.nodes:
        node = find_node(config, wanted)
        if isinstance(node, Report):
            return node
        names.append(node.name)
    if len(set(update.nodes)) != len(update.nodes):
        return bad_argument("The preferred owners {names} name a node twice; name each once.", names=Listed(names))
    message = PreferredOwnersSet(group=group.name, nodes=tuple(names))
    return Accepted(
        config=with_groups(config, [replace(group, preferred_owners=update.nodes)]),
        records=event_records("group.owners", message, kind="group", subject=group.name),
    )


def online_group(config: Config, update: OnlineGroup) -> Result:
    """Bring a group online, together with those of its firm providers that are set to offline."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    records: tuple[Record, ...] = ()
    for provider in reversed(all_firm_providers(config, group)):
        if any(availability(config, each) is not Availability.OFFLINE for each in instances_or_self(config, provider)):
            continue
        result = _online_alone(config, provider, OnlineGroup(group=provider.id))
        if isinstance(result, Report):
            message = Message(
                "Group {dependent!r} depends on {provider!r}. {refusal}",
                dependent=group.name,
                provider=provider.name,
                refusal=result.message,
            )
            return replace(result, message=message)
        config = result.config
        records += tuple(replace(each, because=StartedForDependent(dependent=group.name)) for each in result.records)
    result = _online_alone(config, group, update)
    return result if isinstance(result, Report) else replace(result, records=(*result.records, *records))


def _enabled_resources(config: Config, group: Group) -> list[Resource]:
    members = list(config.resources_of(group.id))
    skipped = disabled_resources(members)
    return [each for each in members if each.id not in skipped]


def _online_alone(config: Config, group: Group, update: OnlineGroup) -> Result:
    """Set the desired state of all enabled resources to online, retry failed ones, and resume a halted group.

    A group without an owner comes online when a node takes it.
    """
    if group.parallel:
        return _online_instances(config, group, update)
    enabled = _enabled_resources(config, group)
    bad = _check_target_node(config, group, update) or check_prerequisites(config, enabled)
    if bad is not None:
        return bad
    wanted = replace(group, persistent_state=True, halted=False, failover=None)
    if update.to is not None and update.to != group.owned:
        because = StartedOn(node=config.node_name(update.to))
        wanted = with_pending_move(wanted, update.to, MoveCause.ADMIN, because, bring_online=True)
    resources = [
        replace(resource, persistent_state=True, online_ticket=resource.online_ticket + 1, failures=())
        for resource in enabled
    ]
    node = config.node_name(update.to) if update.to is not None else instance_node(config, group)
    message = GroupWantedOnline(group=group.name, instance_of=parent_name(config, group), node=node)
    return Accepted(
        config=with_resources(with_groups(config, [wanted]), resources),
        records=event_records("group.wanted_online", message, kind="group", subject=group.name, event_id=1200),
    )


def _online_instances(config: Config, group: Group, update: OnlineGroup) -> Result:
    """Set all current and future instances to online.

    An instance that cannot start on its node does not block the others. If none can start, the first refusal is
    returned.
    """
    instances = config.instances_of(group.id)
    if update.to is not None:
        return instance_required("group", group.name, [each.name for each in instances])
    bad = check_prerequisites(config, _enabled_resources(config, group))
    if bad is not None:
        return bad
    refusals: dict[str, Report] = {}
    wanted = config
    for instance in instances:
        result = _online_alone(wanted, instance, OnlineGroup(group=instance.id))
        if isinstance(result, Accepted):
            wanted = result.config
        else:
            refusals[instance.name] = result
    if refusals and len(refusals) == len(instances):
        return refusals[instances[0].name]
    excepted_nodes = tuple(
        instance_node(config, instance) or instance.name for instance in instances if instance.name in refusals
    )
    message = GroupWantedOnline(
        group=group.name, instances=len(instances), excepted=tuple(refusals), excepted_nodes=excepted_nodes
    )
    return Accepted(
        config=_with_desired_state(wanted, group, online=True),
        records=event_records("group.wanted_online", message, kind="group", subject=group.name, event_id=1200),
    )


def _with_desired_state(config: Config, group: Group, *, online: bool) -> Config:
    """Set the desired state on a parallel group and its resources. Future instances start with that state."""
    resources = [replace(resource, persistent_state=online) for resource in _enabled_resources(config, group)]
    return with_resources(with_groups(config, [replace(group, persistent_state=online)]), resources)


def _check_target_node(config: Config, group: Group, update: OnlineGroup) -> Report | None:
    """Check that the group may come online on its owner or on the requested node. As in MSCS, a paused node
    is refused.
    """
    if update.to is not None and update.to != group.owned:
        if group.owned is not None and group.move is not None:
            return move_in_the_way(config, group)
        return check_can_own(config, group, update.to)
    if group.owned is None or group.move is not None:
        return None
    owner = config.nodes[group.owned]
    return node_is_paused(owner.name) if owner.paused else check_possible_owner(config, group, owner.id)


def clear_failures(config: Config, update: ClearFailures) -> Result:
    """Reset the fail counts of a group and its instances. Only resources that should be online are retried."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    groups = [group, *config.instances_of(group.id)]
    if update.overlaps:
        groups = [replace(each, overlap="") for each in groups]
    tried = [
        replace(resource, online_ticket=resource.online_ticket + 1, failures=())
        for each in groups
        for resource in config.resources_of(each.id)
        if resource.persistent_state
    ]
    return Accepted(
        config=with_resources(with_groups(config, map(without_failures, groups)), tried),
        records=event_records(
            "group.failures_cleared",
            FailuresCleared(
                group=group.name, instance_of=parent_name(config, group), node=instance_node(config, group)
            ),
            kind="group",
            subject=group.name,
        ),
    )


def offline_group(config: Config, update: OfflineGroup) -> Result:
    """Set the desired state of all resources to offline, on whichever node owns the group."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    unwanted = [group, *config.instances_of(group.id)]
    resources = [
        replace(resource, persistent_state=False)
        for each in unwanted
        for resource in config.resources_of(each.id)
        if resource.persistent_state
    ]
    groups = [replace(each, persistent_state=False) for each in unwanted]
    return Accepted(
        config=with_resources(with_groups(config, groups), resources),
        records=event_records(
            "group.wanted_offline",
            GroupWantedOffline(
                group=group.name, instance_of=parent_name(config, group), node=instance_node(config, group)
            ),
            kind="group",
            subject=group.name,
            event_id=1203,
        ),
    )

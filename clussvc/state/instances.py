"""Instances of parallel groups (clones): keeps their number and properties consistent with the parent group.

A parallel group has no owner. Each of its instances is an ordinary group with its own owner, epoch, fail count and
resources, so the same code enforces rule R1 for both (docs/decisions/groups.md). After every update that may
affect a parallel group, this module restores these invariants:

* There is one instance for each possible owner, up to MaxInstances. There are none while the parent has no resources,
  or is still owned from when it was a failover group.
* An instance inherits the parent's properties, resources and dependencies. Its owner, desired state and resource states
  are its own.
* A surplus instance is removed after its owner has released it. Its epochs are never reused: the parent stores the
  highest one, and new instances continue from there.

The name and id of an instance are the parent's, followed by ``#`` and the number. These names are reserved.

Parallel groups are how a service runs active-active.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import InstanceAdded, InstanceRemoved
from clussvc.model.facts.groups.reasons import InstanceIsNew, InstancesRaised, InstancesReduced, IsParallel
from clussvc.model.ids import NAME_LENGTH_MAX, GroupId, NodeId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import INSTANCE_SIGN, Group, Move
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import inherited_fields
from clussvc.model.properties.constants import INSTANCES_MAX
from clussvc.model.records import Record
from clussvc.model.reports import Report
from clussvc.model.settings import GROUPS_MAX, RESOURCES_MAX
from clussvc.model.states import MoveCause
from clussvc.state.refusals import instance_read_only, name_reserved_for_instance, too_long_for_instances
from clussvc.state.resources.known_types import find_type, is_type_missing
from clussvc.state.result import event_records, with_groups, with_resources

_GROUP_FIELDS = (*inherited_fields("group"), "preferred_owners", "private")
"""The fields that an instance inherits from its parent group, apart from the name."""

_RESOURCE_FIELDS = (*inherited_fields("resource"), "possible_owners", "private")
"""The fields that a resource of an instance inherits, apart from the name and the dependencies."""


_NUMBERED = re.compile(rf"(.+){INSTANCE_SIGN}([1-9][0-9]?)", re.DOTALL)


def with_instances(config: Config, before: Config | None = None) -> tuple[Config, tuple[Record, ...]]:
    """Return the configuration with all instances reconciled, and the events for added and removed instances.

    ``before`` is the previous, already reconciled configuration. Parallel groups that have not changed since are
    skipped.
    """
    index = index_of(config.groups)
    records: tuple[Record, ...] = ()
    for parent in dict.fromkeys((*index.parallel, *index.members)):
        config, events = _reconcile(config, parent, before)
        records += events
    return config, records


def possible_nodes(config: Config, parent: GroupId) -> list[NodeId]:
    """Return the members that may run every resource of the group, whether they are up or down."""
    resources = list(config.resources_of(parent))
    limits = [each.possible_owners for each in resources if each.possible_owners is not None]
    return [
        node.id
        for node in config.nodes.values()
        if all(node.id in limit for limit in limits)
        and not (node.lacking and any(is_type_missing(config, node.id, each) for each in resources))
    ]


def resource_instances(config: Config, resource: Resource) -> list[Resource]:
    """Return the resource's counterpart in each instance of its parallel group, by number. Empty for other groups."""
    found = []
    for instance in config.instances_of(resource.group):
        counterpart = config.resources.get(ResourceId(f"{resource.id}{INSTANCE_SIGN}{instance.instance}"))
        if counterpart is not None:
            found.append(counterpart)
    return found


def replicas_of(config: Config, primary: Resource) -> list[Resource]:
    """Return the replicas that a primary resource manages. Empty if it is not a primary resource."""
    info = find_type(config, primary.type)
    if info is None or not info.leads:
        return []
    parent = config.resource_named(str(primary.private.get(info.leads, "")))
    return resource_instances(config, parent) if parent is not None else []


def with_replica_groups(config: Config, groups: Sequence[GroupId]) -> list[GroupId]:
    """Return these groups, and the parallel groups of the replicas that their resources manage."""
    found = list(groups)
    for resource in config.resources.values():
        if resource.group in groups and (info := find_type(config, resource.type)) is not None and info.leads:
            parent = config.resource_named(str(resource.private.get(info.leads, "")))
            if parent is not None and parent.group not in found:
                found.append(parent.group)
    return found


def primary_resources_of(config: Config, parent: Resource) -> Iterator[tuple[Resource, str]]:
    """Yield the primary resources that manage the replicas of a resource, each with the property that names it."""
    replica_types = {known.name: known.declaration.leads for known in config.types.values() if known.declaration.leads}
    for each in config.resources.values() if replica_types else ():
        if each.type in replica_types:
            named = config.resource_named(str(each.private.get(replica_types[each.type], "")))
            if named is not None and named.id == parent.id:
                yield each, replica_types[each.type]


def primary_resource_of(config: Config, counterpart: Resource) -> Resource | None:
    """Return the primary resource that manages this replica, or None if there is none or this is not a replica."""
    if counterpart.instance_of is None:
        return None
    return next((each for each, _ in primary_resources_of(config, config.resources[counterpart.instance_of])), None)


def check_no_instance(config: Config, obj: Group | Resource) -> Report | None:
    """Return the refusal to change an instance directly, or None if the object is not an instance."""
    if obj.instance_of is None:
        return None
    if isinstance(obj, Group):
        return instance_read_only("group", obj.name, config.groups[GroupId(obj.instance_of)].name)
    return instance_read_only("resource", obj.name, config.resources[ResourceId(obj.instance_of)].name)


def check_not_reserved(config: Config, kind: str, name: str, identifier: str = "") -> Report | None:
    """Check that a new name or id is not reserved for an instance. ``kind`` is group or resource."""
    for text, by_name in ((name, True), (identifier, False)):
        numbered = _NUMBERED.fullmatch(text)
        if numbered is None:
            continue
        base = numbered[1]
        found: Group | Resource | None
        if kind == "group":
            found = config.group_named(base) if by_name else config.groups.get(GroupId(base))
            parent = found
        else:
            found = config.resource_named(base) if by_name else config.resources.get(ResourceId(base))
            parent = config.groups[found.group] if found is not None else None
        if parent is not None and (parent.parallel or config.instances_of(parent.id)):
            assert found is not None
            return name_reserved_for_instance(kind, name, found.name)
    return None


def check_instance_names_free(config: Config, kind: str, name: str, identifier: str) -> Report | None:
    """Check that the names and ids that the object's instances would get are free. ``kind`` is group or resource."""
    if len(name) + len(f"{INSTANCE_SIGN}{INSTANCES_MAX}") > NAME_LENGTH_MAX:
        return too_long_for_instances(kind, name)
    for number in range(1, INSTANCES_MAX + 1):
        numbered, known = f"{name}{INSTANCE_SIGN}{number}", f"{identifier}{INSTANCE_SIGN}{number}"
        taken: Group | Resource | None
        if kind == "group":
            taken = config.groups.get(GroupId(known)) or config.group_named(numbered)
        else:
            taken = config.resources.get(ResourceId(known)) or config.resource_named(numbered)
        if taken is not None and taken.instance_of != identifier:
            return name_reserved_for_instance(kind, taken.name, name)
    return None


# --- Reconciling one parallel group -----------------------------------------------------------------------------------


def _reconcile(config: Config, parent_id: GroupId, before: Config | None) -> tuple[Config, tuple[Record, ...]]:
    parent = config.groups[parent_id]
    same = before is not None and _parent_unchanged(before, config, parent)
    if parent.parallel and parent.released and (parent.move is not None or parent.halted):
        # The group was owned until now. Its pending move and halted flag no longer apply, because only instances are
        # owned.
        parent = replace(parent, move=None, halted=False, released_because=IsParallel())
        config = with_groups(config, [parent])
    resources = list(config.resources_of(parent_id))
    wanted = _count(config, parent, resources)
    present = config.instances_of(parent_id)
    records: tuple[Record, ...] = ()
    if len(present) > wanted:
        config, events = _remove(config, parent, present, len(present) - wanted)
        records += events
    elif len(present) < wanted:
        config, events = _add(config, parent, present, wanted - len(present))
        records += events
        same = False
    return config if same else _inherit(config, config.groups[parent_id], resources), records


def _parent_unchanged(before: Config, config: Config, parent: Group) -> bool:
    """Return whether everything that instances inherit is unchanged."""
    if before.nodes is not config.nodes or before.groups.get(parent.id) is not parent:
        return False
    if before.resources is config.resources:
        return True
    held, had = list(config.resources_of(parent.id)), list(before.resources_of(parent.id))
    return len(held) == len(had) and all(one is other for one, other in zip(held, had, strict=True))


def _count(config: Config, parent: Group, resources: list[Resource]) -> int:
    """Return the number of instances there should be, within the limits on groups and resources."""
    if not parent.parallel or not parent.released or not resources:
        return 0
    present = len(config.instances_of(parent.id))
    room = min(GROUPS_MAX - len(config.groups), (RESOURCES_MAX - len(config.resources)) // len(resources))
    limit = parent.max_instances or INSTANCES_MAX
    return min(len(possible_nodes(config, parent.id)), limit, present + max(0, room))


def _add(config: Config, parent: Group, present: list[Group], count: int) -> tuple[Config, tuple[Record, ...]]:
    taken = {instance.instance for instance in present}
    free = [number for number in range(1, INSTANCES_MAX + 1) if number not in taken][:count]
    added = [
        Group(
            id=GroupId(f"{parent.id}{INSTANCE_SIGN}{number}"),
            name=f"{parent.name}{INSTANCE_SIGN}{number}",
            instance_of=parent.id,
            instance=number,
            persistent_state=parent.persistent_state,
            epoch=parent.epoch,
            released_because=InstanceIsNew(),
        )
        for number in free
    ]
    records: tuple[Record, ...] = ()
    for instance in added:
        message = InstanceAdded(group=instance.name, instance_of=parent.name)
        because = InstancesRaised(group=parent.name, instances=len(present) + count)
        records += event_records("group.instance_added", message, kind="group", subject=instance.name, because=because)
    return with_groups(config, added), records


def _remove(config: Config, parent: Group, present: list[Group], count: int) -> tuple[Config, tuple[Record, ...]]:
    """Remove instances. Unowned ones are removed immediately; the others must be released by their owners first."""
    possible = set(possible_nodes(config, parent.id))
    chosen = sorted(
        present,
        key=lambda each: (
            each.owned is not None,
            each.owned in possible,
            each.move is None or each.move.to is not None,
            -each.instance,
        ),
    )[:count]
    because = InstancesReduced(group=parent.name, instances=len(present) - count)
    leaving = [
        replace(each, move=Move(to=None, cause=MoveCause.OWNERS_CHANGED, because=because), failover=None)
        for each in chosen
        if each.owned is not None and each.move is None
    ]
    config = with_groups(config, leaving)
    gone = {each.id for each in chosen if each.owned is None}
    if not gone:
        return config, ()
    newest = _newest_epoch(parent, chosen)
    records: tuple[Record, ...] = ()
    for each in chosen:
        if each.id in gone:
            node = config.node_name(each.owner) if each.owner in config.nodes else ""
            message = InstanceRemoved(group=each.name, instance_of=parent.name, node=node)
            records += event_records(
                "group.instance_removed", message, kind="group", subject=each.name, because=because
            )
    config = replace(
        config,
        groups={known: each for known, each in config.groups.items() if known not in gone},
        resources={known: each for known, each in config.resources.items() if each.group not in gone},
    )
    return with_groups(config, [replace(parent, epoch=newest)]), records


def _newest_epoch(parent: Group, gone: list[Group]) -> int:
    """Return the highest epoch used so far. Nothing runs under the epochs of removed instances, and none is reused."""
    return max(parent.epoch, *(each.epoch for each in gone))


def _inherit(config: Config, parent: Group, resources: list[Resource]) -> Config:
    """Copy the parent's properties and resources to every instance, and remove resources that the parent no
    longer has.
    """
    groups: list[Group] = []
    inherited: list[Resource] = []
    lost: set[ResourceId] = set()
    for instance in config.instances_of(parent.id):
        number = instance.instance
        values = {name: getattr(parent, name) for name in _GROUP_FIELDS}
        copied = replace(instance, name=f"{parent.name}{INSTANCE_SIGN}{number}", **values)
        created = [_instance_of(config, resource, instance.id, number) for resource in resources]
        known = {each.id for each in created}
        left = [each.id for each in config.resources_of(instance.id) if each.id not in known]
        lost.update(left)
        if copied.failover is not None and copied.failover.resource in left:
            copied = replace(copied, failover=None)
        if copied != instance:
            groups.append(copied)
        inherited += [each for each in created if each != config.resources.get(each.id)]
    config = with_resources(with_groups(config, groups), inherited)
    if not lost:
        return config
    return replace(config, resources={known: each for known, each in config.resources.items() if known not in lost})


def _instance_of(config: Config, resource: Resource, group: GroupId, number: int) -> Resource:
    known = ResourceId(f"{resource.id}{INSTANCE_SIGN}{number}")
    present = config.resources.get(known) or Resource(
        id=known,
        name="",
        type=resource.type,
        group=group,
        instance_of=resource.id,
        persistent_state=resource.persistent_state,
        unproven=resource.unproven,
    )
    return replace(
        present,
        name=f"{resource.name}{INSTANCE_SIGN}{number}",
        depends_on=_numbered(resource.depends_on, number),
        alternatives=tuple(_numbered(each, number) for each in resource.alternatives),
        **{name: getattr(resource, name) for name in _RESOURCE_FIELDS},
    )


def _numbered(resources: Iterable[ResourceId], number: int) -> tuple[ResourceId, ...]:
    return tuple(ResourceId(f"{each}{INSTANCE_SIGN}{number}") for each in resources)


def possible_owners(config: Config, resource: Resource) -> list[NodeId]:
    """Return the possible owners of a resource. For a primary, only those that may also run its replicas."""
    nodes = sorted(config.nodes) if resource.possible_owners is None else list(resource.possible_owners)
    for replica in replicas_of(config, resource)[:1]:
        return [node for node in nodes if node in possible_nodes(config, replica.group)]
    return nodes

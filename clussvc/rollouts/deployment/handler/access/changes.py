"""Compares the configuration before and after a deployment with what a deploy token may change.

Only the outcome counts, so a file, a property, a rollback and a pruning all have the same limits.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.admin.checks.deploy_tokens import Avoidable
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.cluster_address import ADDRESS_RESOURCE, NAME_RESOURCE
from clussvc.nlb.balancers import has_balancer
from clussvc.rollouts.deployment.handler.access import allow_list, programs
from clussvc.state.object_values import DEPENDENCIES, PRIVATE, Values, config_objects, values_of
from clussvc.state.sharing.ports import groups_with_port, local_ports


def denied_changes(before: Config, after: Config, groups: Collection[str]) -> Iterator[str | Avoidable]:
    """Yield each action that a token for the groups with these ids may not take, as in "change User of 'app'"."""
    old_objects = config_objects(before)
    new_objects = config_objects(after)
    for key, item in {**new_objects, **old_objects}.items():
        old = old_objects.get(key)
        new = new_objects.get(key)
        if old == new and before.checkpoints is after.checkpoints:
            continue
        names = _differing(values_of(before, old) if old else {}, values_of(after, new) if new else {})
        if not names:
            continue
        if isinstance(item, Resource) and item.group in groups:
            yield from _of_resource(before, after, item, names)
        elif isinstance(item, Group) and item.id in groups:
            yield from (f"change {name} of group {item.name!r}" for name in names if name not in allow_list.OF_GROUP)
        else:
            yield f"{'change' if old else 'create'} the {key[0]} {item.name!r}: it is limited to other groups"
    yield from _taken_ports(before, after, groups)


def _taken_ports(before: Config, after: Config, groups: Collection[str]) -> Iterator[str]:
    """Deny the local port of another group, which could then be displaced or kept off a node."""
    for group in map(GroupId, groups):
        for port in sorted(local_ports(after, group) - local_ports(before, group)):
            if not groups_with_port(after, port).issubset(groups):
                yield f"use the local port {port}: another group has it"


def _of_resource(before: Config, after: Config, resource: Resource, names: list[str]) -> Iterator[str | Avoidable]:
    old = before.resources.get(resource.id)
    new = after.resources.get(resource.id)
    if old and new and has_balancer([old]) and names == [DEPENDENCIES]:
        yield from _of_providers(before, after, {*old.depends_on} ^ {*new.depends_on}, new)
        return
    privilege = programs.privilege_of(resource)
    if privilege:
        verb = f"change {names[0].removeprefix(PRIVATE)} of" if old and new else "delete" if old else "create"
        yield f"{verb} {resource.name!r}: {privilege}"
    elif old is None:
        yield from _of_new(before, after, resource)
    elif new is not None:
        yield from _of_program(before, after, old, new, names)


def _of_new(before: Config, after: Config, new: Resource) -> list[str | Avoidable]:
    """Allow a new program that has no more than one of the group's programs already has."""
    namesake = before.group_named(new.name)
    is_reserved = new.name.casefold().startswith((ADDRESS_RESOURCE.casefold(), NAME_RESOURCE.casefold()))
    if is_reserved or (namesake is not None and namesake.id != new.group):
        return [f"create {new.name!r}: that name belongs to the cluster or to another group"]
    values = values_of(after, new)
    blank = Resource(id=ResourceId(""), name=new.name, type=new.type, group=new.group)
    given = _differing(values_of(after, blank), values)
    verdicts = []
    for model in before.resources_of(new.group):
        if not programs.privilege_of(model) and programs.has_same_rights(model, new):
            names = [name for name in _differing(values_of(before, model), values) if name in given]
            verdicts.append(list(_of_program(before, after, model, new, names)))
    unknown = f"create {new.name!r}: no program of its group has that User and Group, or those Options of a container"
    return min(verdicts, key=len, default=[unknown])


def _of_program(
    before: Config, after: Config, old: Resource, new: Resource, names: list[str]
) -> Iterator[str | Avoidable]:
    allowed = {*allow_list.OF_RESOURCE, *(PRIVATE + name for name in allow_list.PARAMETERS[new.type])}
    for name in names:
        if name not in allowed:
            yield f"change {name.removeprefix(PRIVATE)} of {new.name!r}"
    if new.type == allow_list.CONTAINER:  # Its volumes are on the disk on which it depends.
        is_new = old.id != new.id
        changed = {*new.depends_on} - {*old.depends_on} if is_new else {*new.depends_on} ^ {*old.depends_on}
        yield from _of_providers(before, after, changed, new)
    yield from programs.denied_values(old, new, is_new=old.id != new.id)


def _of_providers(before: Config, after: Config, changed: set[ResourceId], dependent: Resource) -> Iterator[str]:
    for key in sorted(changed):
        provider = before.resources.get(key) or after.resources[key]
        if programs.privilege_of(provider):
            yield f"change the dependency of {dependent.name!r} on {provider.name!r}"


def _differing(old: Values, new: Values) -> list[str]:
    return [name for name in old | new if old.get(name) != new.get(name)]

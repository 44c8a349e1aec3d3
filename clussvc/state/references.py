"""References by name in the configuration: the objects that they mean, and how they follow a rename.

A common or private property is a reference if its declaration has ``refers_to``. Dependencies and owners are ids.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final, assert_never

from clussvc.model.config import Config
from clussvc.model.levels import REFERENCES_LEVEL
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import GROUP_PROPERTIES, PROPERTIES
from clussvc.model.resources.references import Reference, references_of_type, renamed, substituted
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.resources.traits import ObjectKind
from clussvc.state.instances import primary_resources_of, resource_instances
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import with_groups, with_resources

Referent = Network | Node | Group | Resource

GROUP_REFERENCES: Final = {
    known.attribute: Reference(known.name, known.refers_to) for known in GROUP_PROPERTIES if known.refers_to
}
"""The references among the common properties, by the field that stores them."""
assert len(GROUP_REFERENCES) == sum(bool(known.refers_to) for table in PROPERTIES.values() for known in table), (
    "only the common properties of groups follow renames"
)


def find_referent(config: Config, kind: ObjectKind, name: str) -> Referent | None:
    """Find the object of that kind by its name or id."""
    match kind:
        case "network":
            return config.network_named(name)
        case "node":
            return config.node_named(name) if name.isascii() and len(name) < 100 else None  # int() has a limit.
        case "group":
            return config.group_named(name)
        case "resource":
            return config.resource_named(name)
        case "":
            return None
        case _:
            assert_never(kind)


def reference_ids(
    config: Config, info: TypeDeclaration, values: Mapping[str, PropertyValue]
) -> dict[str, PropertyValue]:
    """Return the values of a type's references with ids in place of the names. A rename does not change the result."""
    return {
        reference.name: substituted(values[reference.name], reference, partial(_id_of, config, reference.refers_to))
        for reference in references_of_type(info)
        if values.get(reference.name)
    }


def _id_of(config: Config, kind: ObjectKind, name: str) -> str:
    referent = find_referent(config, kind, name)
    return name if referent is None else str(referent.id)


def new_names_of(config: Config, referent: Referent, name: str) -> dict[str, str]:
    """Return the new names of an object and its instances, by their case-folded present names."""
    holders: list[Referent] = [referent]
    if isinstance(referent, Group):
        holders += config.instances_of(referent.id)
    elif isinstance(referent, Resource):
        holders += resource_instances(config, referent)
    return {holder.name.casefold(): name + holder.name.removeprefix(referent.name) for holder in holders}


def with_renamed_references(config: Config, kind: str, referent: Referent, name: str) -> Config:
    """Return the configuration in which all references have the name that an object is about to get."""
    new_names = new_names_of(config, referent, name)
    groups = list(_changed_groups(config, kind, new_names))
    if config.level >= REFERENCES_LEVEL:
        resources = list(_changed_resources(config, kind, new_names))
    else:  # Of the private properties, the frozen level follows only the one that names a primary's replicas.
        primaries = primary_resources_of(config, referent) if isinstance(referent, Resource) else ()
        resources = [replace(primary, private={**primary.private, key: name}) for primary, key in primaries]
    return with_resources(with_groups(config, groups), resources)


def _changed_groups(config: Config, kind: str, new_names: Mapping[str, str]) -> Iterator[Group]:
    references = {field: reference for field, reference in GROUP_REFERENCES.items() if reference.refers_to == kind}
    for group in config.groups.values():
        fields: dict[str, Any] = {
            field: renamed(getattr(group, field), reference, new_names) for field, reference in references.items()
        }
        if any(value != getattr(group, field) for field, value in fields.items()):
            yield replace(group, **fields)


def _changed_resources(config: Config, kind: str, new_names: Mapping[str, str]) -> Iterator[Resource]:
    """Yield the resources that have an old name in their stored values, or in those with which they still run."""
    for resource in config.resources.values():
        references = [one for one in references_of_type(type_of(config, resource)) if one.refers_to == kind]
        if not references:
            continue
        follow = partial(_renamed_values, references, new_names)
        failure = resource.reload_failure
        changed = replace(
            resource,
            private=follow(resource.private),
            pinned=follow(resource.pinned),
            replaced=follow(resource.replaced),
            reload_failure=failure and replace(failure, last_good=follow(failure.last_good)),
        )
        if changed != resource:
            yield changed


def _renamed_values(
    references: list[Reference], new_names: Mapping[str, str], values: Mapping[str, Any]
) -> dict[str, Any]:
    by_name = {reference.name.casefold(): reference for reference in references}
    changed = dict(values)
    for name, value in values.items():
        if value is not None and name.casefold() in by_name:
            changed[name] = renamed(value, by_name[name.casefold()], new_names)
    return changed

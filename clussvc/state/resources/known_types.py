"""Lookup of the resource types in the configuration."""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import (
    RegisteredType,
    TypeDeclaration,
    check_kinds,
    missing_values,
    stands_for,
)
from clussvc.model.resources.traits import DISK_KIND, Capability
from clussvc.model.settings import RESOURCE_TYPES_MAX

_effective: Final[dict[int, tuple[RegisteredType, TypeDeclaration]]] = {}
"""The results of ``find_type`` by the identity of the registered type, which the entry keeps alive."""


def find_type(config: Config, name: str) -> TypeDeclaration | None:
    """Return the declaration of a type by case-insensitive name, or None."""
    known = config.types.get(name.casefold())
    if known is None:
        return None
    cached = _effective.get(id(known))
    if cached is None:
        if len(_effective) >= 2 * RESOURCE_TYPES_MAX:
            _effective.clear()
        cached = _effective[id(known)] = known, known.effective
    return cached[1]


def type_of(config: Config, resource: Resource) -> TypeDeclaration:
    """Return the declaration of a resource's type, or one without properties if the type is not registered."""
    return find_type(config, resource.type) or TypeDeclaration(name=resource.type, description="")


def has_capability(config: Config, resource: Resource, capability: Capability) -> bool:
    """Return whether the type of the resource declares the capability."""
    return capability in type_of(config, resource).capabilities


def is_disk(config: Config, resource: Resource) -> bool:
    """Return whether the resource mounts a file system at its MountPoint."""
    return stands_for(type_of(config, resource), DISK_KIND)


def type_names(config: Config) -> list[str]:
    """Return the names of all types in alphabetical order."""
    return sorted((known.name for known in config.types.values()), key=str.casefold)


def check_private(
    info: TypeDeclaration, values: Mapping[str, PropertyValue], marked: Container[str] = ()
) -> tuple[str, ...]:
    """Validate private properties against the declaration, as every node can. Returns one sentence per problem.

    A missing or empty required property is a problem, so call this only for a resource that is to go online: an
    administrator may create a resource first and set its properties later. Checks that need the type's own code have
    run before the values arrive here, and run again before the resource comes online.
    """
    return (*check_kinds(info, values, marked), *missing_values(info, values))


def is_type_missing(config: Config, node: NodeId, resource: Resource) -> bool:
    """Return whether the node has reported that the resource's type is not installed there."""
    member = config.nodes.get(node)
    return member is not None and bool(member.lacking) and resource.type.casefold() in member.lacking

"""Lookup of resource types: those in the configuration, or the level 0 types while it has none."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.compat.level0_types import LEVEL0_TYPES, check_level0
from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import RegisteredType, TypeDeclaration, check_kinds, missing_values


def known_types(config: Config) -> Mapping[str, RegisteredType]:
    """Return all types by case-folded name."""
    return config.types or LEVEL0_TYPES


def find_type(config: Config, name: str) -> TypeDeclaration | None:
    """Return the declaration of a type by case-insensitive name, or None."""
    known = known_types(config).get(name.casefold())
    return known.effective if known is not None else None


def type_names(config: Config) -> list[str]:
    """Return the names of all types in alphabetical order."""
    return sorted((known.name for known in known_types(config).values()), key=str.casefold)


def check_private(config: Config, info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Validate private properties against the declaration, as every node can. Returns one sentence per problem.

    A missing or empty required property is a problem, so call this only for a resource that is to go online: an
    administrator may create a resource first and set its properties later. Checks that need the type's own code have
    run before the values arrive here, and run again before the resource comes online.
    """
    if not config.types:
        return check_level0(info, values)
    return (*check_kinds(info, values), *missing_values(info, values))


def is_type_missing(config: Config, node: NodeId, resource: Resource) -> bool:
    """Return whether the node has reported that the resource's type is not installed there."""
    member = config.nodes.get(node)
    return member is not None and bool(member.lacking) and resource.type.casefold() in member.lacking

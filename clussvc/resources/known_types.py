"""What resource types the cluster knows: those of its configuration, or the first ones while it holds none."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.resource_type import RegisteredType, TypeDeclaration, check_kinds, missing_values
from clussvc.resources.first_types import FIRST_TYPES, check_first


def known_types(config: Config) -> Mapping[str, RegisteredType]:
    """All of them, by their names in folded case."""
    return config.types or FIRST_TYPES


def find_type(config: Config, name: str) -> TypeDeclaration | None:
    """What the type of that name declares, whatever the case of its letters; None: there is none."""
    known = known_types(config).get(name.casefold())
    return known.effective if known is not None else None


def type_names(config: Config) -> list[str]:
    """The names of all types, in the order of the alphabet."""
    return sorted((known.name for known in known_types(config).values()), key=str.casefold)


def check_private(config: Config, info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """All that every node can say against these private properties, in sentences; empty: they may go online.

    A required property that is missing or empty is a problem, so call this for a resource that is to go online; an
    administrator may create the resource first and set the properties afterwards. What only the type itself can judge
    was asked of it before the values came here, and is asked again before the resource comes online.
    """
    if not config.types:
        return check_first(info, values)
    return (*check_kinds(info, values), *missing_values(info, values))


def lacks_type(config: Config, node: NodeId, resource: Resource) -> bool:
    """Whether the node is known not to have the type of a resource installed."""
    member = config.nodes.get(node)
    return member is not None and bool(member.lacking) and resource.type.casefold() in member.lacking

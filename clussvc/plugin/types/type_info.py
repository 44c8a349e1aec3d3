"""Resource type declarations, as written in the class of a built-in or third-party type.

::

    info = ResourceTypeInfo(name="Marker File", description="...", private=(PropertyInfo(name="Path", kind="S"),))
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import (
    ExclusiveClaim,
    PropertyInfo,
    TypeDeclaration,
    check_kinds,
    complete_private,
    missing_values,
)

__all__ = [
    "ExclusiveClaim",
    "PropertyInfo",
    "ResourceTypeInfo",
    "check_private",
    "complete_private",
    "declaration_of",
]


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceTypeInfo(TypeDeclaration):
    """A type declaration with an optional validation rule. Larger rules belong in ``ResourceType.check``."""

    check: Callable[[Mapping[str, PropertyValue]], tuple[str, ...]] | None = None
    """Validates complete values of the right kinds, and returns one sentence per problem."""


def declaration_of(info: TypeDeclaration, *, package: str = "") -> TypeDeclaration:
    """Return the part of a declaration that is stored in the replicated log. ``package`` is empty for built-in
    types, whose API version shows that they were stored with their traits.
    """
    values_by_field = {field.name: getattr(info, field.name) for field in fields(TypeDeclaration)}
    api_version = info.api_version if package else max(info.api_version, 1)
    return TypeDeclaration(**{**values_by_field, "package": package, "api_version": api_version})


def check_private(info: ResourceTypeInfo, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Validate private properties against the declaration. Returns one sentence per problem."""
    problems = (*check_kinds(info, values), *missing_values(info, values))
    if not problems and info.check is not None:
        problems = info.check(complete_private(info, values)) or ()
    return tuple(problems)

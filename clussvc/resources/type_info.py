"""What the class of a resource type says of it: its declaration, as programs and packages write it.

::

    info = ResourceTypeInfo(name="Marker File", description="...", private=(PropertyInfo(name="Path", kind="S"),))
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields

from clussvc.model.monitoring import PropertyValue
from clussvc.model.resource_type import (
    Claim,
    PropertyInfo,
    TypeDeclaration,
    check_kinds,
    complete_private,
    missing_values,
)

__all__ = ["Claim", "PropertyInfo", "ResourceTypeInfo", "check_private", "complete_private", "declaration_of"]


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceTypeInfo(TypeDeclaration):
    """A declaration, with a rule that may stand beside it; ``ResourceType.check`` is the place for larger ones."""

    check: Callable[[Mapping[str, PropertyValue]], tuple[str, ...]] | None = None
    """Further rules over complete values of the right kinds, in words."""


def declaration_of(info: TypeDeclaration, *, package: str = "") -> TypeDeclaration:
    """What goes into the log of it; ``package`` is the one that brings the type, empty for the product itself."""
    said = {field.name: getattr(info, field.name) for field in fields(TypeDeclaration)}
    return TypeDeclaration(**{**said, "package": package})


def check_private(info: ResourceTypeInfo, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """All that is wrong with these private properties by the declaration, in sentences."""
    problems = (*check_kinds(info, values), *missing_values(info, values))
    return problems or (info.check(complete_private(info, values)) if info.check is not None else ())

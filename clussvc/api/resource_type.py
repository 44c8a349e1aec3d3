"""The API object ResourceType. Resource types."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.objects import PropertyRow, TypeRow

OBJECT: Final = ApiObject("ResourceType")


@OBJECT.query()
def types(name: str | None = None) -> list[TypeRow]:
    """Return one type or all. A single type that this node has also comes with its ``suspension``."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the private properties of one type or of all."""


@OBJECT.query()
def owners(name: str) -> list[str]:
    """Return the nodes that have not reported the type as missing."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def create(name: str, looks_alive_ms: int | None = None, is_alive_ms: int | None = None, type: str = "") -> None:
    """Register a type that a package has installed on this node. ``type``, if given, is its name in the package."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def delete(name: str) -> None:
    """Unregister a type that no resource uses."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_properties(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties. They apply to resources that do not override them."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set private properties. The cluster stores them but does not use them."""

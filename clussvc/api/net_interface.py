"""The API object NetInterface. The network interfaces of the nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.objects import InterfaceRow, PropertyRow

OBJECT: Final = ApiObject("NetInterface")


@OBJECT.query()
def status(node: str | None = None, network: str | None = None) -> list[InterfaceRow]:
    """Return the interfaces of one node, of one network, or all, ordered by node."""


@OBJECT.query()
def properties(node: str | None = None, network: str | None = None) -> list[PropertyRow]:
    """Return the common properties of the selected interfaces."""


@OBJECT.query()
def private(node: str | None = None, network: str | None = None) -> list[PropertyRow]:
    """Return the private properties of the selected interfaces."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_properties(node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]) -> None:
    """Set the Description of one interface."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]) -> None:
    """Set private properties of one interface."""

"""The API object Network. The networks that connect the nodes with each other and with clients."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.objects import InterfaceRow, NetworkRow, PropertyRow

OBJECT: Final = ApiObject("Network")


@OBJECT.query()
def status(name: str | None = None) -> list[NetworkRow]:
    """Return one network or all, in the order of the nodes' addresses."""


@OBJECT.query()
def interfaces(name: str | None = None) -> list[InterfaceRow]:
    """Return the interfaces on one network or on all."""


@OBJECT.query()
def properties(name: str | None = None) -> list[PropertyRow]:
    """Return the common properties of one network or of all."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the private properties of one network or of all."""


@OBJECT.query()
def priorities() -> list[str]:
    """Return the internal networks in order of priority. The first carries the Raft log."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_priorities(names: list[str]) -> None:
    """Set the priority order of the internal networks. All of them must be listed."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def rename(name: str, new_name: str) -> None:
    """Rename the network."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_properties(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties, including the role."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set private properties, such as the ping targets."""

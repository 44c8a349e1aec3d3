"""The API object Fence. Fence devices, which power nodes off."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import DISCLOSURE, HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.objects import FenceAgent, FenceDeviceRow, FenceTest, PropertyRow

OBJECT: Final = ApiObject("Fence")


@OBJECT.query()
def status(name: str | None = None) -> list[FenceDeviceRow]:
    """Return one device or all, in the order in which they are tried."""


@OBJECT.query()
def properties(name: str | None = None) -> list[PropertyRow]:
    """Return the common properties of one device or of all."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the agent parameters, with secrets masked."""


@OBJECT.query()
def order_warnings() -> list[str]:
    """Return warnings about devices that share an Order and are not named in their node's ``FenceTogether``."""


@OBJECT.query(Role.ADMINISTRATOR)
def agents() -> list[str]:
    """Return the names of the fence agents that are installed on this node."""


@OBJECT.query(Role.ADMINISTRATOR)
def agent(name: str) -> FenceAgent:
    """Return the ``description`` and the ``parameters`` of an installed agent, from its metadata."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def create(
    name: str, node: str, agent: str, common: list[Assigned] | None = None, private: list[Assigned] | None = None
) -> None:
    """Create a fence device for a node. The agent must be installed on this node and accept the parameters."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def delete(name: str) -> None:
    """Delete the device."""


@OBJECT.change(Role.ADMINISTRATOR, risks=DISCLOSURE)
def set_properties(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set agent parameters, which must be listed in the agent's metadata."""


@OBJECT.query(Role.OPERATOR, nature="action", risks=HARMLESS)
def test(name: str) -> FenceTest:
    """Check that the device answers this node and knows the machine. Nothing is powered off."""

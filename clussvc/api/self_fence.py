"""The API object SelfFence. Self-fencing of all nodes, by sysrq and watchdogs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.self_fence import SelfFenceNode, SelfFenceStatus

OBJECT: Final = ApiObject("SelfFence")


@OBJECT.query()
def status() -> SelfFenceStatus:
    """Return the cluster's setting, and the methods that each node has armed."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def test(method: str = "auto") -> list[SelfFenceNode]:  # noqa: PT028 -- not a test of pytest
    """Return the methods that would work on each node. Nothing is reset or stays armed."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def enable(method: str = "auto") -> None:
    """Test every node, and turn self-fencing on if all pass. ``method`` is ``sysrq``, ``watchdog`` or ``auto``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def disable() -> None:
    """Turn self-fencing off. The methods in node configuration files stay in use."""

"""The packages of a node. Field names are JSON keys, on the wire and in a job's files."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.patching.jobs import HostQuestion


@dataclass(frozen=True, kw_only=True)
class Updates:
    """The versions that an upgrade would install, and the packages whose newest version it would leave out."""

    versions: Mapping[str, str] = field(default_factory=dict)
    kept_back: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class InventoryQuestion(HostQuestion):
    """Asks for the inventory."""

    pending: bool = False
    inventory: bool = True


@dataclass(frozen=True, kw_only=True)
class Inventory:
    """The installed versions, and what the check of the present run has found."""

    platform: str = ""
    """The distribution, its major release and the architecture. Only nodes of one platform are comparable."""
    installed: Mapping[str, str] = field(default_factory=dict)
    updates: Updates | None = None

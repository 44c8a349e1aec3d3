"""What the configuration records about planned stops."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.tags import tagged

KILLS_MAX: Final = 50
"""How many kills the configuration keeps for the commands that are waiting. The event history has all of them."""


@tagged("DeletedResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeletedResource:
    """Tombstone of a resource that was deleted while it ran. It lasts until its node has stopped it, or is down."""

    name: str
    type: str
    group: GroupId
    group_name: str
    node: NodeId
    incarnation: int
    change: int
    """The number of the deletion, comparable with ``Resource.unproven``."""
    pending_timeout_ms: int
    depends_on: tuple[ResourceId, ...] = ()
    provider_groups: tuple[GroupId, ...] = ()


@tagged("Kill")
@dataclass(frozen=True, slots=True, kw_only=True)
class Kill:
    """A resource was killed during a planned stop. Kills are numbered in ascending order."""

    number: int
    message: Text
    objects: tuple[str, ...]
    """The names of the resource, its group and its node. An instance also has the names without its number."""


def with_time_advice(reason: str, limit: str = "PendingTimeout") -> str:
    """Add the remedy to the reason for a kill. Use it only if the stop ran out of the time that ``limit`` sets."""
    return f"{reason}. If it only needs longer, raise {limit}"

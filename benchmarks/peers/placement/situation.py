"""The values that both sides of the comparison share."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

PROMOTED: Final = ":promoted"
Placement = frozenset[tuple[str, str]]
"""Pairs of a resource and a node on which it is active. A promoted one appears again with the suffix PROMOTED."""


@dataclass(frozen=True, slots=True)
class Situation:
    """The state of a cluster before the scheduler runs."""

    active: Placement
    down: str | None
    attributes: Mapping[str, Mapping[str, str]]
    """The transient attributes of each node."""


def nodes_of(placement: Placement, resource: str) -> list[str]:
    """Return the nodes on which a resource is active."""
    return sorted(node for name, node in placement if name == resource)

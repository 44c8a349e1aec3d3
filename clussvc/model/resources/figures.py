"""Figures: measurements of a replica, such as its lag. They are queried on demand and never enter the Raft log."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from clussvc.model.ids import NodeId, ResourceId

Figures = Mapping[str, int]
"""The measurements of one replica, by name. One that is unknown is absent."""
ClusterFigures = Mapping[tuple[NodeId, ResourceId], Figures]
"""The current figures of each replica, by its node and its instance of the resource."""

NO_FIGURES: Final[ClusterFigures] = MappingProxyType({})
FIGURES_TOPIC: Final = "figures"
FIGURES_AGE_MAX_MS: Final = 5_000
"""Older figures count as unknown."""

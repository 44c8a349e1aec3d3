"""What a member's core leaves to the next process of the same life (docs/decisions/restart-in-place.md).

It holds no more than the core had: the next one goes on as if it had stood still meanwhile.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.tags import tagged
from clussvc.resources.machine import LocalResource
from clussvc.resources.monitors import KeptMonitors

LEASE_LEFT_MS: Final = 5_300
"""With less no restart begins. Only the profile wan has so much."""


@tagged("RestartState")
@dataclass(frozen=True, slots=True, kw_only=True)
class Estate:
    """Times are those of the machine's boot-time clock, which goes on."""

    index: int
    incarnation: int
    questions: int
    proposals: int
    leases_until_ms: Mapping[NodeId, int]
    monitors: KeptMonitors
    resources: Mapping[GroupId, Mapping[ResourceId, LocalResource]]


def why_never(config: Config) -> str:
    """Why no node of this cluster can restart in place; empty: they can."""
    if not config.quorum.replicated or config.witness.chosen:
        return "what a node has won on a quorum disk or a witness does not outlive its process"
    return ""

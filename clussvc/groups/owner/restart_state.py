"""State handed to the re-executed service in an in-place restart (docs/decisions/restart-in-place.md).

It holds only what the core already knew. The new process continues as if the old one had been paused meanwhile.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.tags import tagged
from clussvc.resources.monitor_pool import SavedMonitors
from clussvc.resources.state_machine import LocalResource

LEASE_LEFT_MS: Final = 5_300
"""Minimum remaining lease time for starting an in-place restart. It takes a lease of 6 s to have this much."""


@tagged("RestartState")
@dataclass(frozen=True, slots=True, kw_only=True)
class RestartState:
    """The core's state across an in-place restart. Times use the boot-time clock, which keeps running."""

    index: int
    incarnation: int
    questions: int
    proposals: int
    leases_until_ms: Mapping[NodeId, int]
    monitors: SavedMonitors
    resources: Mapping[GroupId, Mapping[ResourceId, LocalResource]]


def unsupported_reason(config: Config) -> str:
    """Return why no node of this cluster can restart in place, or an empty string if they can."""
    if config.fencing_breaks_ties:
        return "the fencing tie-breaker does not survive the restart of the process"
    if not config.quorum.replicated or config.witness.configured:
        return "a lease on a quorum disk or a witness does not survive the restart of the process"
    return ""

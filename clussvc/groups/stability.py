"""Unstable nodes: those that placement avoids, because they keep pausing or losing their lease.

A node is avoided until a log entry ends its series, so every prediction agrees with the planner, whatever its clock.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateIsUnstable
from clussvc.model.ids import NodeId
from clussvc.model.outages.interruptions import SERIES_GAP_MS, avoided_series, describe_series
from clussvc.state.updates import ClearInterruptions


def unstable_nodes(config: Config) -> dict[NodeId, str]:
    """Return the nodes to avoid, each with the reason."""
    reasons: dict[NodeId, str] = {}
    for node in config.nodes.values():
        series = avoided_series(node.interruptions) if node.interruptions else []
        if series:
            until_ms = series[-1].ended_ms + SERIES_GAP_MS
            reasons[node.id] = CandidateIsUnstable(node=node.name, series=describe_series(series), until_ms=until_ms)
    return reasons


def expired_series(config: Config, wall_ms: int) -> list[ClearInterruptions]:
    """Return an update for each series that has ended. One far in the future comes from a wrong clock, and ends too."""
    return [
        ClearInterruptions(node=node, expired_ms=last_ms)
        for node, last_ms in _last_interruptions(config).items()
        if abs(wall_ms - last_ms) >= SERIES_GAP_MS
    ]


def next_review_ms(config: Config, planned_ms: int | None) -> int | None:
    """Return the wall-clock time at which the next series ends, or the planner's next time if that is earlier."""
    times_ms = [last_ms + SERIES_GAP_MS for last_ms in _last_interruptions(config).values()]
    if planned_ms is not None:
        times_ms.append(planned_ms)
    return min(times_ms, default=None)


def _last_interruptions(config: Config) -> dict[NodeId, int]:
    by_node = {node.id: avoided_series(node.interruptions) for node in config.nodes.values() if node.interruptions}
    return {node: series[-1].ended_ms for node, series in by_node.items() if series}

"""Decides when the coordinator runs the planner again."""

from __future__ import annotations

from collections.abc import Collection

from clussvc.model.config import Config
from clussvc.model.ids import NodeId

REPLAN_MS_MAX = 60_000
"""Longest wait before planning again while a group has a wall-clock deadline. The wait is limited because the clock may
be changed meanwhile.
"""


class ReplanTrigger:
    """Triggers a plan for each new configuration, each change of the unhealthy nodes, and each expired deadline."""

    def __init__(self) -> None:
        self._planned: Config | None = None
        self._again_ms: int | None = None
        self._unhealthy: frozenset[NodeId] = frozenset()

    def due(self, config: Config, unfit: Collection[NodeId], now_ms: int) -> bool:
        """Return whether to plan now. ``unfit`` are the unhealthy nodes."""
        if self._unhealthy != frozenset(unfit):
            self._unhealthy, self._planned = frozenset(unfit), None
        return config is not self._planned or (self._again_ms is not None and now_ms >= self._again_ms)

    def planned(self, config: Config, *, wait_ms: int | None, now_ms: int) -> None:
        """Record a completed plan. ``wait_ms`` is the time until the planner must run again, or None if it has no
        deadline.
        """
        self._planned = config
        self._again_ms = now_ms + min(wait_ms, REPLAN_MS_MAX) if wait_ms is not None else None

    def reset(self) -> None:
        """Force a new plan, because the last one may not have been applied."""
        self._planned = None

"""When the coordinator plans the groups again."""

from __future__ import annotations

from collections.abc import Collection

from clussvc.model.config import Config
from clussvc.model.ids import NodeId

AGAIN_MS_MAX = 60_000
"""How long it waits at most before it looks again whether a moment has come for which a group waits. Time of day may be
set meanwhile; so nobody waits by it for long without another look."""


class Replanning:
    """For each configuration once, when other nodes can act than before, and when a group has waited long enough."""

    def __init__(self) -> None:
        self._planned: Config | None = None
        self._again_ms: int | None = None
        self._unfit: frozenset[NodeId] = frozenset()

    def due(self, config: Config, unfit: Collection[NodeId], now_ms: int) -> bool:
        """Whether to plan now. ``unfit`` are the nodes that cannot act."""
        if self._unfit != frozenset(unfit):
            self._unfit, self._planned = frozenset(unfit), None
        return config is not self._planned or (self._again_ms is not None and now_ms >= self._again_ms)

    def planned(self, config: Config, *, wait_ms: int | None, now_ms: int) -> None:
        """It was done; the next group waits for a moment that comes in ``wait_ms``."""
        self._planned = config
        self._again_ms = now_ms + min(wait_ms, AGAIN_MS_MAX) if wait_ms is not None else None

    def forget(self) -> None:
        """What was planned may not have come about."""
        self._planned = None

"""Reports this node's pauses, lease losses and crashes; see :mod:`clussvc.model.outages.interruptions`."""

from __future__ import annotations

from typing import Final

from clussvc.core.context import NodeContext
from clussvc.model.config import Config
from clussvc.model.facts.nodes.outages import StallTolerated
from clussvc.model.ids import RequestId
from clussvc.model.outages.interruptions import INTERRUPTIONS_MAX, Interruption, InterruptionKind
from clussvc.model.states import NodePhase
from clussvc.state.updates import ReportInterruption

PAUSE_MS_MIN: Final = 1_000
"""A shorter pause is reported only if it costs the lease."""


class InterruptionReporter:
    """The interruptions that the log does not have yet. Unlike outage reports, they outlast an incarnation."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._pending: list[ReportInterruption] = []
        self._request: RequestId | None = None
        self.has_served = False
        """False until the first step as a member, so that a restart in place is not taken for a pause."""

    def woke_up(self, late_ms: int) -> None:
        """Note a delay of the core. If it has ended the incarnation, it is reported with that outage instead."""
        if late_ms >= PAUSE_MS_MIN and self.has_served and self._context.phase is NodePhase.MEMBER:
            self.add(InterruptionKind.TOLERATED_PAUSE, late_ms, StallTolerated())

    def add(self, kind: InterruptionKind, duration_ms: int, because: str, *, whole_cluster: bool = False) -> None:
        """Queue an interruption that has just ended, unless enough are waiting to fill the record."""
        context = self._context
        interruption = Interruption(
            kind=kind, ended_ms=context.wall_ms, duration_ms=duration_ms, because=because, whole_cluster=whole_cluster
        )
        if len(self._pending) < INTERRUPTIONS_MAX:
            self._pending.append(ReportInterruption(node=context.node, interruption=interruption))

    def report(self, config: Config) -> None:
        """Propose the oldest one until the log has answered it. The node must be a member."""
        self.has_served = True
        if self._pending and self._request in config.recent:
            del self._pending[0]
            self._request = None
        if self._pending:
            self._request = self._context.propose("interruption", self._pending[0], request=self._request) or None

"""The isolation of a sole voter. It needs nobody's heartbeats, so only the witness shows whether its network works.

This affects status and availability only. Nothing is stopped, because no other node could take over.
"""

from __future__ import annotations

from clussvc.core.actions import PingWitness
from clussvc.core.context import NodeContext
from clussvc.core.events import WitnessChecked, WitnessPinged
from clussvc.core.serving.gaps import Moment
from clussvc.model.voting.witness import Witness


class IsolationWatch:
    """Uses the witness as the ping target of a node that is alone. One that answers no ping is judged by its checks."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._pinged: Witness | None = None
        self._answers_pings = False
        self._answered_ms = context.now_ms
        """When the witness last answered, or when the node became alone."""
        self.since: Moment | None = None
        """When the isolation began; None if there is none."""

    def step(self) -> None:
        """Start or stop the pings."""
        context, witness = self._context, self._ping_target()
        if (witness and witness.path) != (self._pinged and self._pinged.path):
            self._pinged, self._answers_pings, self._answered_ms, self.since = witness, False, context.now_ms, None
            context.actions.append(PingWitness(witness=witness))

    def _ping_target(self) -> Witness | None:
        context, config = self._context, self._context.config
        if config is None or len(context.voters) != 1 or context.node not in context.voters:
            return None
        if not config.witness.configured or context.table.recent(context.timing.lease_ms, context.now_ms):
            return None
        has_own_targets = any(network.client and network.ping_targets for network in config.all_networks)
        return None if has_own_targets else config.witness

    def pinged(self, event: WitnessPinged) -> None:
        """Record that the witness has begun or ceased to answer pings."""
        if self._pinged is None:
            return
        self._answers_pings = True
        if event.unanswered_ms is None:
            self.since = None
        else:
            self.since = Moment.between(event.answered_ms, event.unanswered_ms)

    def checked(self, event: WitnessChecked) -> None:
        """Record a check. A witness that refuses this node has been reached."""
        now_ms = self._context.now_ms
        if self._pinged is None:
            return
        if not event.problem:
            self._answered_ms = max(self._answered_ms, now_ms - event.response_ms)
            if self.since is not None and self._answered_ms > self.since.latest_ms:
                self.since = None
        elif event.silent_ms and not self._answers_pings and self.since is None:
            self.since = Moment.between(self._answered_ms, max(self._answered_ms, now_ms - event.silent_ms))

"""The isolation of a sole voter. It needs nobody's heartbeats, so only the witness shows whether its network works.

This affects status and availability only. Nothing is stopped, because no other node could take over.
"""

from __future__ import annotations

from clussvc.core.actions import PingWitness
from clussvc.core.context import NodeContext
from clussvc.core.events import WitnessChecked, WitnessPinged
from clussvc.core.serving.gaps import Moment
from clussvc.model.voting.witness import Witness
from clussvc.quorum.membership.heartbeat_sender import returned_after_ms


class IsolationWatch:
    """Uses the witness as the ping target of a node that is alone. One that answers no ping is judged by its checks."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._pinged: Witness | None = None
        self._answers_pings = False
        self._reached_ms = context.now_ms
        """When this node last knew that its network worked."""
        self._silence: Moment | None = None

    @property
    def since(self) -> Moment | None:
        """When the isolation began; None if there is none. A node that needs other votes has an outage of its own."""
        return self._silence if self._silence and self._context.voters == {self._context.node} else None

    def step(self) -> None:
        """Start the pings as soon as all peers are silent, so that the witness has answered one when it decides."""
        context, witness = self._context, self._ping_target()
        if (witness and witness.path) != (self._pinged and self._pinged.path):
            self._pinged, self._answers_pings, self._silence = witness, False, None
            self._reached_ms = context.now_ms - returned_after_ms(context.timing)
            context.actions.append(PingWitness(witness=witness))

    def _ping_target(self) -> Witness | None:
        context, config = self._context, self._context.config
        if config is None or not config.witness.configured:
            return None
        if context.table.recent(returned_after_ms(context.timing), context.now_ms):
            return None
        has_own_targets = any(network.client and network.ping_targets for network in config.all_networks)
        return None if has_own_targets else config.witness

    def pinged(self, event: WitnessPinged) -> None:
        """Record that the witness has begun or ceased to answer pings."""
        if self._pinged is None:
            return
        self._answers_pings = True
        if event.unanswered_ms is None:
            self._silence = None
        else:
            self._silence = Moment.between(event.answered_ms, event.unanswered_ms)

    def checked(self, event: WitnessChecked) -> None:
        """Record a check. A witness that refuses this node has been reached."""
        now_ms = self._context.now_ms
        if self._pinged is None:
            return
        if not event.problem:
            self._reached_ms = max(self._reached_ms, now_ms - event.response_ms)
            if self._silence is not None and self._reached_ms > self._silence.latest_ms:
                self._silence = None
        elif event.silent_ms and not self._answers_pings and self._silence is None:
            self._silence = Moment.between(self._reached_ms, max(self._reached_ms, now_ms - event.silent_ms))

"""Times within its lease in which a node heard no peer, although at least one of them was sending."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.core.context import NodeContext
from clussvc.core.serving.gaps import Moment
from clussvc.core.serving.pauses import PAUSE_MS_MIN
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat
from clussvc.quorum.membership.heartbeat_sender import returned_after_ms


@dataclass(slots=True)
class _Silence:
    began_ms: int
    ended_ms: int
    senders: set[NodeId] = field(default_factory=set)
    """The peers whose sequence numbers show that their heartbeats were lost in it."""


class SilenceWatch:
    """Notices such a silence when it has ended."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._heard_ms: int | None = None
        self._silence: _Silence | None = None

    @property
    def is_pending(self) -> bool:
        """Whether a silence has yet to be taken."""
        return self._silence is not None

    def heartbeat_received(self, received: ReceivedHeartbeat) -> None:
        """Note a heartbeat that the table has not recorded yet."""
        heard_ms, self._heard_ms = self._heard_ms, received.received_ms
        timing = self._context.timing
        silent_ms = 0 if heard_ms is None else received.received_ms - heard_ms
        # A node that outlasts a longer silence has a tie-breaker on its side.
        if PAUSE_MS_MIN + timing.heartbeat_interval_ms < silent_ms <= timing.lease_ms:
            self._silence = _Silence(received.received_ms - silent_ms, received.received_ms)
        if self._silence is None:
            return
        heartbeat = received.heartbeat
        previous = self._context.table.last(heartbeat.sender)
        if previous is not None and previous.boot == heartbeat.boot and heartbeat.seq > previous.seq + 2:
            self._silence.senders.add(heartbeat.sender)

    def take(self) -> list[tuple[Moment, Moment]]:
        """Return the start and the end of a silence once, when all peers have had time to return."""
        silence, timing = self._silence, self._context.timing
        if silence is None or self._context.now_ms < silence.ended_ms + returned_after_ms(timing):
            return []
        self._silence = None
        if not silence.senders:
            return []
        began = Moment.between(silence.began_ms, silence.began_ms + timing.heartbeat_interval_ms)
        if len(silence.senders) == 1:  # It is just as likely that the peer was cut off, so half the time counts.
            began = Moment.between(silence.began_ms, silence.ended_ms)
        return [(began, Moment.between(silence.ended_ms - timing.heartbeat_interval_ms, silence.ended_ms))]

    def clear(self) -> None:
        """Forget the silence, because the node's own outage covers it."""
        self._heard_ms = self._silence = None

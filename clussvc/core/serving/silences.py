"""Times within its lease in which a node heard none of several peers, although at least one of them was sending."""

from __future__ import annotations

from clussvc.core.context import NodeContext
from clussvc.core.serving.gaps import Moment
from clussvc.core.serving.pauses import PAUSE_MS_MIN
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat
from clussvc.quorum.membership.heartbeat_sender import returned_after_ms


class SilenceWatch:
    """Notices such a silence when it ends, by the gap in a peer's sequence numbers.

    With a single peer, a silence says nothing about which of the two was cut off.
    """

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._heard_ms: int | None = None
        self._unexplained: tuple[int, int] | None = None
        """The start and the end of the last silence, until a peer shows that its heartbeats were lost in it."""
        self._silences: list[tuple[Moment, Moment]] = []

    def heartbeat_received(self, received: ReceivedHeartbeat) -> None:
        """Note a heartbeat that the table has not recorded yet."""
        heard_ms, now_ms = self._heard_ms, received.received_ms
        self._heard_ms = now_ms
        if heard_ms is not None and now_ms - heard_ms > PAUSE_MS_MIN and self._is_notable(now_ms - heard_ms):
            self._unexplained = heard_ms, now_ms
        if self._unexplained is None:
            return
        began_ms, ended_ms = self._unexplained
        timing = self._context.timing
        if now_ms - ended_ms > returned_after_ms(timing):
            self._unexplained = None
        elif self._follows_lost_heartbeats(received):
            self._unexplained = None
            began = Moment.between(began_ms, began_ms + timing.heartbeat_interval_ms)
            ended = Moment.between(ended_ms - timing.heartbeat_interval_ms, ended_ms)
            self._silences.append((began, ended))

    def _is_notable(self, silent_ms: int) -> bool:
        config = self._context.config
        if config is None or silent_ms <= returned_after_ms(self._context.timing):
            return False
        return sum(node.up and node.id != self._context.node for node in config.nodes.values()) > 1

    def _follows_lost_heartbeats(self, received: ReceivedHeartbeat) -> bool:
        heartbeat = received.heartbeat
        previous = self._context.table.last(heartbeat.sender)
        return previous is not None and previous.boot == heartbeat.boot and heartbeat.seq > previous.seq + 2

    def take(self) -> list[tuple[Moment, Moment]]:
        """Return the starts and the ends of the silences, once."""
        silences, self._silences = self._silences, []
        return silences

    def clear(self) -> None:
        """Forget the silences, and the one that lasts. The node's own outage covers them."""
        self._heard_ms = self._unexplained = None
        self._silences.clear()

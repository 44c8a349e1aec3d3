"""Common time: a clock that advances only while the heartbeats of all members arrive.

A short timeout for another node can run on this clock, so that a tolerated pause does not use it up. A reading lags by
up to one heartbeat interval, and a pause counts as one interval.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.quorum.membership.heartbeat import HeartbeatTable


class CommonTime:
    """The common time as one node observes it. Its origin is arbitrary."""

    def __init__(self) -> None:
        self._elapsed_ms = 0
        self._heard_until_ms = 0
        """The local time up to which every member has been heard."""

    def read_ms(self, config: Config, table: HeartbeatTable, now_ms: int) -> int:
        """Count the heartbeats that have arrived since the last reading, and return the common time."""
        silences_ms = [table.unheard_ms(node.id, now_ms) for node in config.nodes.values() if node.up]
        heard_until_ms = now_ms - max(silences_ms, default=0)
        if heard_until_ms > self._heard_until_ms:
            self._elapsed_ms += min(heard_until_ms - self._heard_until_ms, config.timing.heartbeat_interval_ms)
            self._heard_until_ms = heard_until_ms
        return self._elapsed_ms

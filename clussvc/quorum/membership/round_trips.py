"""Round-trip times between nodes, measured from the heartbeats that they exchange anyway.

The round-trip time (RTT) is the measure of network latency.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat

SAMPLES: Final = 15
"""Number of samples for the median, which hides a single delayed heartbeat."""
VALID_MS: Final = 10_000
"""The measurements of a node that has been silent for longer are not reported."""


def round_trip_ms(received: ReceivedHeartbeat, node: NodeId) -> int | None:
    """Return the time that ``node`` waited for this acknowledgement, minus the time for which the sender held it."""
    held_ms = next((each.silent_ms for each in received.heartbeat.reports if each.node == node), None)
    if received.acknowledged_ms is None or held_ms is None:
        return None
    return max(0, received.received_ms - received.acknowledged_ms - held_ms)


class RoundTrips:
    """Round-trip measurements of one node. One thread records them; any thread may read."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._samples: dict[NodeId, deque[int]] = {}
        self._received_ms: dict[NodeId, int] = {}

    def record(self, received: ReceivedHeartbeat) -> None:
        """Take a sample from a heartbeat."""
        trip_ms = round_trip_ms(received, self._node)
        if trip_ms is None:
            return
        sender = received.heartbeat.sender
        samples = self._samples.setdefault(sender, deque(maxlen=SAMPLES))
        samples.append(trip_ms)
        self._received_ms[sender] = received.received_ms

    def medians_ms(self, now_ms: int) -> dict[NodeId, int]:
        """Return the median round-trip time to each recently reachable node."""
        recent = [node for node, received_ms in self._received_ms.copy().items() if now_ms - received_ms <= VALID_MS]
        ordered = {node: sorted(self._samples[node].copy()) for node in recent}
        return {node: samples[len(samples) // 2] for node, samples in ordered.items()}

"""Round-trip times between nodes, measured from the heartbeats that they exchange anyway."""

from __future__ import annotations

from collections import deque
from typing import Final

from clussvc.membership.heartbeat import Heard
from clussvc.model.ids import NodeId

SAMPLES: Final = 15
"""The median of so many counts, so that one delayed heartbeat does not."""
VALID_MS: Final = 10_000
"""The measurements of a node that has been silent for longer are not reported."""


class RoundTrips:
    """The measurements of one node. One thread adds to them; any thread may read."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._samples: dict[NodeId, deque[int]] = {}
        self._heard_ms: dict[NodeId, int] = {}

    def hear(self, heard: Heard) -> None:
        """A heartbeat acknowledges one of this node, and says how long its sender had held that one."""
        held_ms = next((each.silent_ms for each in heard.heartbeat.heard if each.node == self._node), None)
        if heard.acknowledged_ms is None or held_ms is None:
            return
        sender = heard.heartbeat.sender
        samples = self._samples.setdefault(sender, deque(maxlen=SAMPLES))
        samples.append(max(0, heard.received_ms - heard.acknowledged_ms - held_ms))
        self._heard_ms[sender] = heard.received_ms

    def medians_ms(self, now_ms: int) -> dict[NodeId, int]:
        """The typical round trip to each node that was heard recently."""
        recent = [node for node, heard_ms in self._heard_ms.copy().items() if now_ms - heard_ms <= VALID_MS]
        ordered = {node: sorted(self._samples[node].copy()) for node in recent}
        return {node: samples[len(samples) // 2] for node, samples in ordered.items()}

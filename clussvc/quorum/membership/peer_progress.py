"""Highest log index seen from each peer, used to detect nodes reverted to a snapshot or backup.

Every heartbeat carries the sender's applied index, and a node applies only entries that are on its disk. If a new
process reports a lower index than before, it either has not replayed its log yet or was reverted. The node can tell
which once a peer reminds it of its earlier index (docs/decisions/replicated-log.md).
"""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import Heartbeat

PAUSE_MS: Final = 300
"""Minimum interval between reminders to one node."""


class PeerProgress:
    """The peers' highest indexes as seen by this service process."""

    def __init__(self) -> None:
        self._known: dict[NodeId, tuple[int, int]] = {}
        """The newest boot of each node and the highest applied index that it has reported."""
        self._next_ms: dict[NodeId, int] = {}

    def record(self, heartbeat: Heartbeat, now_ms: int) -> int:
        """Record a heartbeat. Return the index to remind its sender of, or 0."""
        node = heartbeat.sender
        boot, index = self._known.get(node, (heartbeat.boot, 0))
        self._known[node] = heartbeat.boot, max(index, heartbeat.index)
        if heartbeat.index >= index:
            self._next_ms.pop(node, None)
            return 0
        if boot == heartbeat.boot and node not in self._next_ms:
            # The index never decreases within one boot. A last will carries no index.
            return 0
        if now_ms < self._next_ms.get(node, now_ms):
            return 0
        self._next_ms[node] = now_ms + PAUSE_MS
        return index


def was_reverted_to_single_node(config: Config, *, caller: int, highest_known: int) -> bool:
    """Return whether a connection from ``caller`` proves that this node was reverted to a time when it was alone.

    No node can join a single-node cluster without that node, so this node should know the caller. However, every log
    starts with one node, so a node that is replaying the start of its log looks the same. Such a node is recognized by
    knowing a later node: ``highest_known`` is the highest node number that it knows, including its own.
    """
    return len(config.nodes) == 1 and highest_known < config.next_node_id <= caller

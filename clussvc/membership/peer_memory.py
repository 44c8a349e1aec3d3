"""What this node remembers of how far the others had gone, to remind those that have forgotten it.

Every heartbeat says which entry its sender has applied, and a node applies only what it has on its disk. So one that
begins a new life with less than it had said before may just not have read its log again yet, or it was put back to an
earlier moment. It can tell which, once it is reminded (docs/decisions/nodes-put-back.md).
"""

from __future__ import annotations

from typing import Final

from clussvc.membership.heartbeat import Heartbeat
from clussvc.model.config import Config
from clussvc.model.ids import NodeId

PAUSE_MS: Final = 300
"""A node is reminded no more often."""


class PeerMemory:
    """Of one life of this node."""

    def __init__(self) -> None:
        self._known: dict[NodeId, tuple[int, int]] = {}
        """The newest boot of each node, and the highest entry that it has said it had applied."""
        self._next_ms: dict[NodeId, int] = {}

    def hear(self, heartbeat: Heartbeat, now_ms: int) -> int:
        """Take in what a node says. The entry of which it has to be reminded; 0: of none."""
        node = heartbeat.sender
        boot, index = self._known.get(node, (heartbeat.boot, 0))
        self._known[node] = heartbeat.boot, max(index, heartbeat.index)
        if heartbeat.index >= index:
            self._next_ms.pop(node, None)
            return 0
        if boot == heartbeat.boot and node not in self._next_ms:
            # Within one life nobody forgets anything; a last will says nothing of the log.
            return 0
        if now_ms < self._next_ms.get(node, now_ms):
            return 0
        self._next_ms[node] = now_ms + PAUSE_MS
        return index


def has_forgotten_others(config: Config, *, caller: int, highest_known: int) -> bool:
    """Whether the call of a node proves that this one was put back to a moment at which it was alone.

    Nobody joins a cluster of one node without that node, so it would know the caller. But every log begins with one
    node: who knows of a later one (``highest_known``, its own number included) is only reading that beginning.
    """
    return len(config.nodes) == 1 and highest_known < config.next_node_id <= caller

"""Test helper: one end of a heartbeat exchange, combining the C extension with a HeartbeatTable."""

from __future__ import annotations

from collections.abc import Collection

from clussvc.consensus.transport.heartbeats import PHASES, parse_heartbeat
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.settings import LAN
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.system.native import Heartbeats

KEY = b"k" * 16


class HeartbeatPeer(HeartbeatTable):
    """A HeartbeatTable with its own sender and receiver."""

    def __init__(
        self, node: NodeId, peers: Collection[NodeId], *, boot: int = 1, now_ms: int = 0, level: int = LEVEL_MAX
    ) -> None:
        super().__init__(node=node, timing=LAN)
        self.native = Heartbeats(node, boot, KEY, level=level)
        self.track(peers, now_ms)

    def track(self, peers: Collection[NodeId], now_ms: int) -> None:
        """Track these peers from now on."""
        others = tuple(sorted(peer for peer in peers if peer != self._node))
        self.native.set_peers(others, now_ms)
        self.set_peers(others, now_ms)

    def send(
        self,
        now_ms: int,
        *,
        phase: NodePhase = NodePhase.MEMBER,
        attempt: int = 0,
        voters_version: int = 1,
        grants: bool = False,
    ) -> bytes:
        """Return the next heartbeat, sent at ``now_ms``."""
        self.native.vouch(
            until_ms=now_ms + 1,
            grants_until_ms=now_ms + 1 if grants else 0,
            interval_ms=100,
            phase=PHASES.index(phase),
            attempt=attempt,
            incarnation=1,
            index=1,
            voters_version=voters_version,
            marks=0,
            at_once=False,
            probe=False,
        )
        return self.native.compose(now_ms)

    def receive(self, data: bytes, received_ms: int) -> bool:
        """Deliver a heartbeat, and return whether the table accepted it."""
        self.native.receive(data, received_ms)
        fresh = [self.record(parse_heartbeat(entry)) for entry in self.native.take()]
        return any(fresh)

"""Estimates how long each replica needs to replay what it has received, which delays its promotion."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

PERIOD_MS: Final = 1_000
"""The time over which one rate is measured."""
SMOOTHING: Final = 0.3
"""The weight of the latest rate."""
STANDSTILL_BYTES_MIN: Final = 65_536
"""A smaller backlog that does not shrink may be the start of a record whose end an idle primary has not sent."""


@dataclass(slots=True, kw_only=True)
class _Replica:
    received: int
    replayed: int
    sampled_ms: int
    bytes_per_ms: float = 0.0
    """Its rate while it was behind, and so replayed as fast as it could."""
    backlog_ms: int = 0


class Backlogs:
    """The replay rates and backlogs of the replicas of one primary."""

    def __init__(self) -> None:
        self._replicas: dict[str, _Replica] = {}

    def sample(self, positions: Mapping[str, tuple[int, int]], now_ms: int) -> None:
        """Record the received and the replayed position of each connected replica."""
        self._replicas = {node: replica for node, replica in self._replicas.items() if node in positions}
        for node, (received, replayed) in positions.items():
            first = _Replica(received=received, replayed=replayed, sampled_ms=now_ms)
            replica = self._replicas.setdefault(node, first)
            if now_ms - replica.sampled_ms >= PERIOD_MS:
                _advance(replica, received, replayed, now_ms)

    def of(self, node: str) -> int:
        """Return the backlog in milliseconds; 0 for a replica that is less than PERIOD_MS behind."""
        return self._replicas[node].backlog_ms if node in self._replicas else 0


def _advance(replica: _Replica, received: int, replayed: int, now_ms: int) -> None:
    rate = max(0, replayed - replica.replayed) / (now_ms - replica.sampled_ms)
    is_idle = not rate and not replica.backlog_ms and received - replayed < STANDSTILL_BYTES_MIN
    if replayed >= min(replica.received, received) or is_idle:
        replica.backlog_ms = 0
    elif rate or replica.bytes_per_ms:
        if rate:
            replica.bytes_per_ms = SMOOTHING * rate + (1 - SMOOTHING) * (replica.bytes_per_ms or rate)
        replica.backlog_ms = round((received - replayed) / replica.bytes_per_ms)
    elif received > replica.received or not replica.backlog_ms:
        # Without a rate, assume that the replay takes as long as the writing took.
        replica.backlog_ms += now_ms - replica.sampled_ms
    replica.received = received
    replica.replayed = replayed
    replica.sampled_ms = now_ms

"""Timeouts for other nodes and for the replicated log, derived from the stall that the timing profile tolerates.

Each is the time that its step may take on a busy machine, plus that pause. A machine that stalls without losing its
lease therefore only delays the step. Use one of these, and no constant, wherever a timeout would make something fail.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from clussvc.model.properties.constants import LEASE_MS_RANGE

_PEER_REPLY_MS: Final = 3_000
_COMMIT_MS: Final = 8_000
_RELAY_MS: Final = 2_000
_CONNECT_MS: Final = 400
_REPLICA_REPLY_MS: Final = 450
_REPLICA_MS_MIN: Final = 700


class Waits(NamedTuple):  # Every command imports this, and a dataclass would slow its start.
    """Timeouts that outlast every stall of a node that the timing profile tolerates."""

    pause_ms: int = 0
    """The longest stall of a machine that does not cost its lease."""
    heartbeat_ms: int = 0
    """The interval of heartbeats."""

    @property
    def peer_reply_ms(self) -> int:
        """How long another node may take to answer."""
        return self.outlasting_ms(_PEER_REPLY_MS)

    @property
    def commit_ms(self) -> int:
        """How long the replicated log may take to commit a change, including an election."""
        return self.outlasting_ms(_COMMIT_MS)

    @property
    def outcome_ms(self) -> int:
        """How long another thread or process waits for the outcome of a change. It exceeds ``commit_ms``."""
        return self.commit_ms + _RELAY_MS

    @property
    def replica_ms(self) -> int:
        """The default of ``ReplicaTimeout``: how long a connected replica may leave writes unacknowledged."""
        return max(self.outlasting_ms(_REPLICA_REPLY_MS), _REPLICA_MS_MIN)

    @property
    def connect_ms(self) -> int:
        """How long a replica may take to connect to a new primary, by ``Resource.common_time_ms``."""
        return _CONNECT_MS + 2 * self.heartbeat_ms

    def outlasting_ms(self, usual_ms: int) -> int:
        """Return the timeout for a step that takes at most ``usual_ms`` while no node stalls."""
        return usual_ms + self.pause_ms

    def outlasting_s(self, usual_s: float) -> float:
        """Return ``outlasting_ms`` in seconds."""
        return usual_s + self.pause_ms / 1000


LONGEST_WAITS: Final = Waits(pause_ms=LEASE_MS_RANGE[1])
"""The waits of a client that does not know the cluster's profile. They outlast those of every profile."""

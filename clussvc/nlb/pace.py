"""When a load-balancing host speaks: at once what is new, and otherwise at the pace of the cluster."""

from __future__ import annotations

FAREWELLS = 3
"""Heartbeats in which a host that leaves says so; two may be lost."""
SEND_GAP_PARTS = 20
"""What is sent at once is sent at least a twentieth of a period after the last heartbeat, so that a host sends at most
twenty times as many in a storm of changes as at rest."""


class Pace:
    """Of one host."""

    def __init__(self) -> None:
        self.sent_ms: int | None = None
        """When the last heartbeat was sent in this life."""
        self.next_ms: int | None = None
        """When the next one is due; None: not before something happens."""
        self._farewells = 0
        self._said: tuple[object, ...] | None = None

    def begin(self, now_ms: int) -> None:
        """The host begins to take part."""
        self._farewells = 0
        self.next_ms = now_ms

    def take_leave(self, now_ms: int) -> None:
        """It ends, and says so a few times."""
        self._farewells = FAREWELLS
        self.next_ms = now_ms

    @property
    def silent(self) -> bool:
        """Whether every farewell is said."""
        return self._farewells == 0

    def is_due(self, content: tuple[object, ...], now_ms: int, *, running: bool, period_ms: int) -> bool:
        """Whether to speak now; ``content`` is what there is to say."""
        if content != self._said and running:
            earliest = now_ms if self.sent_ms is None else max(now_ms, self.sent_ms + _gap_ms(period_ms))
            self.next_ms = earliest if self.next_ms is None else min(earliest, self.next_ms)
        if self.next_ms is None or now_ms < self.next_ms:
            return False
        self._said = content
        return True

    def sent(self, now_ms: int, *, running: bool, settled: bool, period_ms: int) -> None:
        """It has spoken; it does so twice as often while hosts converge."""
        self.sent_ms = now_ms
        if running:
            self.next_ms = now_ms + (period_ms if settled else max(1, period_ms // 2))
        else:
            self._farewells -= 1
            self.next_ms = now_ms + _gap_ms(period_ms) if self._farewells else None


def _gap_ms(period_ms: int) -> int:
    return max(1, period_ms // SEND_GAP_PARTS)

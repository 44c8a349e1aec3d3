"""Delays the news of a commit during a burst of commands, so that a later append carries it.

A message of its own costs the leader a send and each follower a step, and a follower applies several entries at once in
less time than one by one. The delay affects only when the followers apply an entry: it is already durable on a
majority. The few entries of a move or a failover do not make a burst.
"""

from __future__ import annotations

BURST_COMMITS = 16
BURST_GAP_S = 0.02
"""A burst begins after this many commits, each within this time of the previous one."""
DELAY_S = 0.01
"""How long an append without entries waits for one with entries."""
ANNOUNCE_GAP_S = 0.02
"""How often appends with new entries carry a new commit index."""


class CommitDelay:
    """Decides until when a leader holds back appends without entries, and which commit index the others carry."""

    def __init__(self) -> None:
        self.until_s: float | None = None
        """When the messages that are being held back are due; None if there are none."""
        self._committed = self._streak = self._announced = 0
        self._committed_s = self._announced_s = float("-inf")

    def holds(self, committed: int, now_s: float, *, only_news: bool) -> bool:
        """Return whether to keep the queued messages. ``only_news`` means that all are appends without entries."""
        if committed > self._committed:
            self._streak = self._streak + 1 if now_s - self._committed_s < BURST_GAP_S else 0
            self._committed, self._committed_s = committed, now_s
            if self._streak >= BURST_COMMITS and self.until_s is None:
                self.until_s = now_s + DELAY_S
        if self.until_s is not None and not (only_news and now_s < self.until_s):
            self.until_s = None
        return self.until_s is not None

    def announced(self, now_s: float) -> int:
        """Return the commit index for an append with new entries. The news of their own commit makes up for a lag."""
        in_burst = self._streak >= BURST_COMMITS and now_s - self._committed_s < BURST_GAP_S
        if not in_burst or now_s - self._announced_s >= ANNOUNCE_GAP_S:
            self._announced, self._announced_s = self._committed, now_s
        return self._announced

"""Sync times of the members' disks, which extend the timeouts of Raft (docs/decisions/partial-faults.md).

A node neither sends nor answers while it syncs its journal. Each node therefore measures its syncs and reports slow
ones to the others. On fast disks, nothing is sent and every allowance is zero.
"""

from __future__ import annotations

from collections.abc import Callable

from clussvc.consensus.raft import wire

HARMLESS_SHARE = 0.25
"""The fraction of the minimum election timeout that a sync may take without any allowance."""
ALLOWED_SYNCS = 2
"""An answer may wait for the sync in progress and then for its own."""
SYNC_MS_MAX = 30_000
REMEMBER_S = 10.0
"""How long a measurement or a report counts, in addition to its allowance."""
REPEAT_S = 2.0

_FAST = wire.SyncTime(0, 0)


class SyncTimes:
    """The recent sync times of this node and of its peers."""

    def __init__(self, node_id: int, now_s: Callable[[], float]) -> None:
        self._node_id, self._now_s = node_id, now_s
        self._journal_ms, self._journal_until_s = 0, 0.0
        self._reports: dict[int, tuple[wire.SyncTime, float]] = {}
        """The report of each node with a slow disk, including this one, and when it expires."""
        self._sent, self._repeat_s = _FAST, 0.0
        self.lasting_ms = 0
        """The health probe's sync time while it finds this node's disk slow; otherwise 0."""

    def measured(self, took_s: float, election_timeout_s: float) -> bool:
        """Record a sync of the journal, and return whether it was slow. Each faster sync halves the estimate."""
        harmless_s = HARMLESS_SHARE * election_timeout_s
        estimate_ms = max(round(1000 * took_s), self._journal_ms // 2)
        self._journal_ms = estimate_ms if estimate_ms > 1000 * harmless_s else 0
        self._journal_until_s = self._now_s() + REMEMBER_S
        return took_s > harmless_s

    def receive(self, node_id: int, report: wire.SyncTime) -> None:
        """Record a node's report."""
        if report.recent_ms:
            self._reports[node_id] = report, self._now_s() + REMEMBER_S + _allowance_s(report)
        else:
            self.forget(node_id)

    def forget(self, node_id: int) -> None:
        """Discard a node's report."""
        self._reports.pop(node_id, None)

    def refresh(self) -> wire.SyncTime | None:
        """Discard old times, and return this node's report if it is to be sent now."""
        if not (self._reports or self._journal_ms or self.lasting_ms):
            return None
        now_s = self._now_s()
        if now_s >= self._journal_until_s:
            self._journal_ms = 0
        self._reports = {node: known for node, known in self._reports.items() if now_s < known[1]}
        own = wire.SyncTime(max(self._journal_ms, self.lasting_ms), self.lasting_ms)
        self.receive(self._node_id, own)
        if own == self._sent and (own == _FAST or now_s < self._repeat_s):
            return None
        self._sent, self._repeat_s = own, now_s + REPEAT_S
        return own

    def allowance_s(self, *nodes: int | None) -> float:
        """Return how much the slowest disk of these nodes, or of all if none is named, may delay a message."""
        if not self._reports:
            return 0.0
        reports = (report for node, (report, _) in self._reports.items() if not nodes or node in nodes)
        return max(map(_allowance_s, reports), default=0.0)

    @property
    def slow_disks(self) -> dict[int, int]:
        """The sync time in milliseconds of each node whose health probe finds its disk slow."""
        return {node: report.lasting_ms for node, (report, _) in self._reports.items() if report.lasting_ms}


def _allowance_s(report: wire.SyncTime) -> float:
    return ALLOWED_SYNCS * min(report.recent_ms, SYNC_MS_MAX) / 1000

"""Events and warnings of a primary about replicas that have stopped replicating or replaying.

Each incident costs a fixed number of entries in the Raft log, however long it lasts and however the lag changes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from clussvc.model.facts.replicas.events import ReplayStalled, StaysOutOfSync, StrictModeBlocks
from clussvc.model.facts.replicas.exclusions import Delayed
from clussvc.plugin.types.base import Resource
from clussvc.state.replication.replica_lag import REPLAY_TIMEOUT_MS, ReplayWatch, ReplicationProgress
from clussvc.state.replication.statuses import describe_replica

OUT_OF_SYNC_REPORTED_MS: Final = 5_000
"""How long a replica must be out of sync before the cause becomes an event. A restart or a rewind takes less."""
BLOCKED_REPORTED_MS: Final = 1_000


class ReplicaAlerts:
    """The incidents of the replicas in one term of the primary."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self.excluded: Mapping[str, str] = {}
        """The replicas that are deliberately out of sync. The caller keeps it current."""
        self._blocked_ms: int | None = None
        self._known: set[str] = set()
        self._out_of_sync_ms: dict[str, int | None] = {}
        """When each replica left the synchronous set, or None once that has been reported."""
        self._replay: dict[str, ReplayWatch] = {}

    def check_sync(self, progress: ReplicationProgress, in_sync: Collection[str], timeline: int, now_ms: int) -> None:
        """Report once why a replica stays outside the synchronous set."""
        self._known = {*self._known, *in_sync, *progress.connected} - self.excluded.keys()
        self._out_of_sync_ms = {node: self._out_of_sync_ms.get(node, now_ms) for node in self._known - set(in_sync)}
        for node, since_ms in sorted(self._out_of_sync_ms.items()):
            if since_ms is not None and now_ms - since_ms >= OUT_OF_SYNC_REPORTED_MS:
                self._out_of_sync_ms[node] = None
                status = describe_replica(node, timeline, progress)
                self._resource.report_event(StaysOutOfSync(node=node, status=status))

    def check_commits(self, missing: int, now_ms: int) -> None:
        """Warn while strict mode blocks commits, because it needs ``missing`` more replicas."""
        if missing <= 0:
            self._blocked_ms = None
            self._resource.clear_warning("commits-blocked")
        elif self._blocked_ms is None:
            self._blocked_ms = now_ms
        elif now_ms - self._blocked_ms >= BLOCKED_REPORTED_MS:
            self._resource.raise_warning(
                "commits-blocked",
                StrictModeBlocks(group=self._resource.group_name, missing=missing),
            )

    def check_replay(self, positions: Mapping[str, tuple[int, int]], advice: str, now_ms: int) -> None:
        """Warn of replicas that do not replay. ``positions`` has the received and the replayed position."""
        delayed = {node for node, exclusion in self.excluded.items() if Delayed.occurs_in(exclusion)}
        positions = {node: pair for node, pair in positions.items() if node not in delayed}
        for node in self._replay.keys() - positions.keys():
            del self._replay[node]
            self._resource.clear_warning(f"replay {node}")
        for node, (received, replayed) in positions.items():
            if self._replay.setdefault(node, ReplayWatch()).is_late(received, replayed, now_ms):
                stalled = ReplayStalled(node=node, limit_ms=REPLAY_TIMEOUT_MS, advice=advice)
                self._resource.raise_warning(f"replay {node}", stalled)
            else:
                self._resource.clear_warning(f"replay {node}")

"""WAL replay progress of the standby on this node."""

from __future__ import annotations

import time
from typing import Final

from clussvc.model.resources.replicas import WalPosition
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS, SqlSession
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import Lineage, lineage_at

POLL_EVERY_MS: Final = 20
STALLED_S: Final = 30.0
"""A replay without progress for this long counts as ended, because a slow restore_command hides the wait
event for WAL.
"""
WAITS_FOR_MORE: Final = frozenset({"RecoveryRetrieveRetryInterval", "RecoveryWalStream", "RecoveryWalAll"})
REPLAY: Final = """
select system_identifier, greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'::pg_lsn,
       pg_size_bytes(current_setting('wal_segment_size')), pg_is_wal_replay_paused(),
       (select wait_event from pg_stat_activity where backend_type = 'startup')
from pg_control_system()
"""


class Replay:
    """Observes a standby. The attributes hold what ``wait`` saw last."""

    lineage: Lineage

    def __init__(self, layout: ReplicaLayout) -> None:
        self._layout = layout
        self._seen = ("", "")
        self._moved_s = time.monotonic()
        self.paused = False
        self.ended = False
        """Whether the replay is paused, or has applied all the WAL that it can find."""

    def wait(self, resource: Resource, session: SqlSession, *, until: WalPosition | None = None) -> Replay:
        """Wait until the replay has ended or the WAL contains ``until``, however long that takes.

        Raises ClusterError if the server does not answer or is not in recovery.
        """

        def has_replayed() -> bool:
            self.poll(session)
            return self.ended or (until is not None and self.lineage.contains(until))

        resource.wait_until(has_replayed, limit_ms=NO_LIMIT_MS, every_ms=POLL_EVERY_MS, retry_on=(OSError,))
        return self

    def poll(self, session: SqlSession) -> None:
        """Update the attributes once. Raises ClusterError if the server does not answer or is not in recovery."""
        ((system, offset, segment_bytes, paused, waits),) = session.query(REPLAY)
        self.lineage = lineage_at(self._layout.data, system, int(offset), int(segment_bytes))
        if offset != self._seen[0]:
            self._moved_s = time.monotonic()
        # The offset is read before the wait event, so it is final only if the previous poll saw the wait as well.
        idle = offset == self._seen[0] and self._seen[1] in WAITS_FOR_MORE
        self._seen = offset, waits
        self.paused = paused == "t"
        self.ended = self.paused or idle or time.monotonic() - self._moved_s > STALLED_S

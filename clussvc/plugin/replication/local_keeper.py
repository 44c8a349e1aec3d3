"""The keeper that a Leadership resource runs for a local replica of a ``ReplicaType``."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.switchover import SPARES_MAX, PrimaryRecord
from clussvc.plugin.replication.keeper import SyncSetKeeper
from clussvc.plugin.replication.replica_type import ReplicaType
from clussvc.plugin.types.base import STILL_RUNNING, Copies, Resource
from clussvc.state.replication.durability import CommitRule, commit_rule
from clussvc.state.replication.replica_lag import Observation

RELEASE_TIMEOUT_S: Final = 5.0


class LocalKeeper(SyncSetKeeper):
    """Calls the replica's own methods, and tells the other replicas which of them acknowledge."""

    def __init__(
        self,
        resource: Resource,
        copies: Copies,
        on_deposed: Callable[[str], None],
        server: ReplicaType,
        record: PrimaryRecord,
        write_record: Callable[[PrimaryRecord], None],
    ) -> None:
        """``record`` is in the Raft log already."""
        super().__init__(resource, copies, on_deposed, acknowledgers_max=server.acknowledgers_max)
        self._server = server
        self._record: PrimaryRecord = record
        self._is_record_written = True
        self._write_record = write_record
        self._rule_lock = threading.Lock()

    def apply_first_rule(self) -> None:
        """Make commits wait for the synchronous set and the record's acknowledgers, until they count as lost."""
        self._require(commit_rule(self._mode, self._counted.union(self._record.acknowledgers), self._agreed))

    def observe_replicas(self) -> Observation:
        """Ask the replica."""
        return self._server.observe_replicas()

    def set_commit_rule(self, rule: CommitRule) -> None:
        """Set the rule in the server, and then invite its replicas."""
        with self._rule_lock:
            if self._stopping.is_set():
                raise ClusterError("not-permitted", "the term of this primary is over")
            self._server.set_commit_rule(rule)
        if self._record.limit:
            self._publish(replace(self._record, acknowledgers=tuple(sorted(rule.replicas))))

    def primary_remarks(self) -> Iterable[str]:
        """Ask the replica."""
        return self._server.primary_remarks()

    def maintain(self, *, is_status_due: bool) -> None:
        """Record the replicas that a planned move may use although they are not in sync."""
        if is_status_due:
            self._publish(replace(self._record, spares=tuple(sorted(self._spares)[:SPARES_MAX])))

    def release_server(self) -> None:
        """Stop, and return once no rule of this term can reach the server, which may be promoted again."""
        self.stop()
        if not self._rule_lock.acquire(timeout=RELEASE_TIMEOUT_S):
            raise ClusterError(STILL_RUNNING, "set_commit_rule of the replica has not returned")
        self._rule_lock.release()

    def _publish(self, record: PrimaryRecord) -> None:
        if record != self._record or not self._is_record_written:
            self._record, self._is_record_written = record, False
            self._write_record(record)
            self._is_record_written = True

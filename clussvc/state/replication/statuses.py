"""The status and replication lag of each replica, as a primary reports them to the planner and to administrators."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping

from clussvc.model.facts.replicas.statuses import (
    TIME_STEP_MS,
    IsPrimary,
    NotAcknowledging,
    NotStreaming,
    ReplicaLag,
    Streaming,
)
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.state.replication.replica_lag import ReplicationProgress


def replica_statuses(
    primary: str,
    role: IsPrimary,
    progress: ReplicationProgress,
    *,
    in_sync: Collection[str],
    late: Mapping[str, int],
    excluded: Mapping[str, str],
    backlog_ms: Callable[[str], int],
    wall_ms: int = 0,
) -> Iterator[ReplicaStatus]:
    """Yield the status of the primary and of each replica.

    ``in_sync`` are the replicas that have every acknowledged commit. They get the primary's promotion score, so that
    the preferred owners decide among them. Those that are ``late`` in replay get their replay position instead,
    because their promotion would take longer.
    """
    written, written_ms = progress.written
    yield ReplicaStatus(node=primary, fitness=written, until_ms=written_ms, words=role)
    for node, (at, at_ms) in progress.replicas.items():
        lag = _lag(node, role.timeline, progress)
        until_ms = at_ms
        if node in excluded:
            lag = lag.with_fields(exclusion=excluded[node])
        elif node in late:
            age_ms = progress.age_ms(late[node], wall_ms)
            lag = lag.with_fields(lag_bytes=max(written - late[node], 0), lag_ms=_rounded(age_ms), is_replay_late=True)
            if node in in_sync:
                until_ms = written_ms - age_ms
        if node not in excluded and backlog_ms(node) >= TIME_STEP_MS:
            lag = lag.with_fields(backlog_ms=_rounded(backlog_ms(node)))
        fitness = late.get(node, written) if node in in_sync else at
        yield ReplicaStatus(node=node, fitness=fitness, until_ms=until_ms, words=lag)


def describe_replica(node: str, timeline: int, progress: ReplicationProgress) -> str:
    """Return the connection of a replica, with its lag if that is known."""
    return _lag(node, timeline, progress) if node in progress.replicas else _connection(node, timeline, progress)


def _lag(node: str, timeline: int, progress: ReplicationProgress) -> ReplicaLag:
    written, written_ms = progress.written
    at, at_ms = progress.replicas[node]
    lag_bytes = max(written - at, 0)
    lag_ms = _rounded(written_ms - at_ms) if lag_bytes and at_ms else 0
    return ReplicaLag(connection=_connection(node, timeline, progress), lag_bytes=lag_bytes, lag_ms=lag_ms)


def _connection(node: str, timeline: int, progress: ReplicationProgress) -> str:
    if node not in progress.connected:
        return NotStreaming()
    if node in progress.stalled:
        return NotAcknowledging()
    return Streaming(timeline=timeline, on_probation=node in progress.on_probation)


def _rounded(duration_ms: int) -> int:
    return round(max(duration_ms, 0) / TIME_STEP_MS) * TIME_STEP_MS

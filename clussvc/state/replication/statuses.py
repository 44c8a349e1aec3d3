"""The status and replication lag of each replica, as a primary reports them to the planner and to administrators."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from clussvc.model.resources.replicas import NOT_STREAMING, ReplicaStatus
from clussvc.model.sentences.replica_status import IS_PRIMARY
from clussvc.state.replication.replica_lag import ReplicationProgress


@dataclass(frozen=True, slots=True, kw_only=True)
class Wording:
    """A service's own terms in statuses and warnings."""

    primary: str = IS_PRIMARY
    """It must start with the default, by which commands recognise the status of a primary."""
    streams: str = "streams from the primary"
    writes: str = "writes"
    replay_advice: str = "Check the server and the long queries there"


def replica_statuses(
    primary: str,
    wording: Wording,
    progress: ReplicationProgress,
    *,
    in_sync: Collection[str],
    remarked: Collection[str],
    late: Mapping[str, int],
    excluded: Mapping[str, str],
    wall_ms: int = 0,
) -> Iterator[ReplicaStatus]:
    """Yield the status of the primary and of each replica.

    ``in_sync`` are the replicas that have every acknowledged commit. They get the primary's promotion score, so that
    the preferred owners decide among them. Those that are ``late`` in replay get their replay position instead,
    because their promotion would take longer.
    """
    written, written_ms = progress.written
    text = "; ".join([wording.primary, *remarked])
    yield ReplicaStatus(node=primary, fitness=written, until_ms=written_ms, words=text)
    for node, (at, at_ms) in progress.replicas.items():
        text = describe_replica(node, wording, progress)
        until_ms = at_ms
        if node in excluded:
            text += f"; it {excluded[node]}"
        elif node in late:
            age_ms = progress.age_ms(late[node], wall_ms)
            text = f"{_state(node, wording, progress)}, {_lag(written - late[node], age_ms)}; its replay is late"
            if node in in_sync:
                until_ms = written_ms - age_ms
        yield ReplicaStatus(
            node=node, fitness=late.get(node, written) if node in in_sync else at, until_ms=until_ms, words=text
        )


def describe_replica(node: str, wording: Wording, progress: ReplicationProgress) -> str:
    """Return the state and lag of a replica, as words that follow "the replica on NODE"."""
    state = _state(node, wording, progress)
    if node not in progress.replicas:
        return state
    (written, written_ms), (at, at_ms) = progress.written, progress.replicas[node]
    if at >= written:
        lag = "with no lag" if node in progress.connected else "and will fall behind at the next write"
        return f"{state}, {lag}"
    if not at_ms:
        return f"{state}, {written - at:,} bytes behind"
    return f"{state}, {_lag(written - at, written_ms - at_ms)}"


def _state(node: str, wording: Wording, progress: ReplicationProgress) -> str:
    if node not in progress.connected:
        return NOT_STREAMING
    if node in progress.stalled:
        return f"is connected but has stopped acknowledging {wording.writes}"
    if node in progress.on_probation:
        return f"{wording.streams} but must keep up for a while to count as in sync"
    return wording.streams


def _lag(size_bytes: int, age_ms: int) -> str:
    return f"{size_bytes:,} bytes and {max(age_ms, 0) / 1000:.1f} s behind"

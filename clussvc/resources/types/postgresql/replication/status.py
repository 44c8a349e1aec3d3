"""Replica status and replication lag of a PostgreSQL database, for the planner and for administrators."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Final

from clussvc.model.resources.durability import Durability
from clussvc.model.resources.replicas import NOT_STREAMING, ReplicaStatus
from clussvc.resources.replicas.replica_lag import ReplicationProgress
from clussvc.resources.types.postgresql.config.settings import AT_LEAST_PRIMARY, PENDING
from clussvc.resources.types.postgresql.server.connection import Row

HEAVY_SLOTS: Final = """
select slot_name, wal_status = 'lost' from pg_replication_slots
where wal_status = 'lost' or (not active and safe_wal_size < pg_current_wal_lsn() - restart_lsn) order by 1 limit 3
"""
"""Query for slots that are lost, or are inactive and have used half of the WAL that they may retain."""
PENDING_VALUES: Final = """
select name, setting, coalesce(
    (select file.setting from pg_file_settings as file where lower(file.name) = used.name order by seqno desc limit 1),
    boot_val)
from pg_settings as used where pending_restart order by name
"""
"""Query for the value in use and the configured value of each setting that waits for a restart."""


def remarks(run_query: Callable[[str], list[Row]], *, mode: Durability, unlogged: bool = False) -> Iterator[str]:
    """Yield notes on the primary for administrators."""
    if mode.remark:
        yield mode.remark
    if pending := run_query(PENDING)[0][0]:
        yield f"a restart is pending to apply {pending}"
        if lowered := [name for name, used, wanted in run_query(PENDING_VALUES) if _is_lowered(name, used, wanted)]:
            yield f"a switchover cannot lower {', '.join(lowered)}"
    if unlogged:
        yield "it has unlogged tables, which every move, restart and failover empties"
    for name, lost in run_query(HEAVY_SLOTS):
        yield f"the slot {name} " + ("was invalidated at KeepMB" if lost == "t" else "retains much WAL, up to KeepMB")


def _is_lowered(name: str, used: str, wanted: str) -> bool:
    """Return whether a limit is being lowered, which no standby can do before its primary.

    A value that is not written as a plain number counts as lowered, because a restart applies it in either case.
    """
    return name in AT_LEAST_PRIMARY and not (wanted.isdecimal() and wanted[0] != "0" and int(wanted) >= int(used))


def replica_statuses(
    primary: str,
    timeline: int,
    progress: ReplicationProgress,
    *,
    in_sync: Collection[str],
    remarked: Collection[str],
    late: Mapping[str, int],
    excluded: Mapping[str, str],
) -> Iterator[ReplicaStatus]:
    """Yield the status of the primary and of each replica.

    ``in_sync`` are the replicas that have every acknowledged commit. They get the primary's promotion score, so that
    the preferred owners decide among them. Those that are ``late`` in replay get their replay position instead,
    because their promotion would take longer.
    """
    written, written_ms = progress.written
    text = "; ".join([f"is the primary on timeline {timeline}", *remarked])
    yield ReplicaStatus(node=primary, fitness=written, until_ms=written_ms, words=text)
    for node, (at, at_ms) in progress.replicas.items():
        text = describe_replica(node, timeline, progress)
        if node in excluded:
            text += f"; it {excluded[node]}"
        elif node in late:
            text += "; its replay is late"
        yield ReplicaStatus(
            node=node, fitness=late.get(node, written) if node in in_sync else at, until_ms=at_ms, words=text
        )


def describe_replica(node: str, timeline: int, progress: ReplicationProgress) -> str:
    """Return the state and lag of a replica, as words that follow "the replica on NODE"."""
    if node not in progress.connected:
        state = NOT_STREAMING
    elif node in progress.stalled:
        state = "is connected but has stopped acknowledging WAL"
    elif node in progress.on_probation:
        state = f"streams timeline {timeline} but must keep up for a while to count as in sync"
    else:
        state = f"streams timeline {timeline}"
    if node not in progress.replicas:
        return state
    (written, written_ms), (at, at_ms) = progress.written, progress.replicas[node]
    if at >= written:
        return f"{state}, with no lag" if node in progress.connected else f"{state}, and has missed no write so far"
    return f"{state}, {written - at:,} bytes and {max(written_ms - at_ms, 0) / 1000:.1f} s behind"

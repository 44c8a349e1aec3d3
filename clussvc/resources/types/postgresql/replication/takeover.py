"""Whether the local standby could take over: a new connection works, and its WAL is replayed."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.takeover import UNREACHABLE, Backlog
from clussvc.resources.types.postgresql.server.connection import SERVER_FULL, KeptSession, SqlSession
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin, origin_of
from clussvc.resources.types.postgresql.server.replay import WAITS_FOR_MORE

REPLAY_STATE: Final = """
select pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn(), pid, wait_event
from pg_stat_get_activity(null) where backend_type = 'startup'
"""
"""The difference is null until a restarted standby has replayed the WAL on its disk."""
RESUME: Final = "select pg_wal_replay_resume() where pg_is_wal_replay_paused()"
_ENDED_BY_PROMOTION: Final = WAITS_FOR_MORE | {"RestoreCommand", "RecoveryApplyDelay"}


def connection_problem(layout: ReplicaLayout, *, is_starting: bool) -> str:
    """Return why a login fails, or "". A promotion makes room for itself in a full server."""
    try:
        layout.connect().close()
    except ClusterError as error:
        socket = layout.directory / f".s.PGSQL.{layout.port}"
        if not is_starting and not socket.exists():
            raise ClusterError(UNREACHABLE, f"the socket {socket} is gone") from error
        return "" if error.code == SERVER_FULL else error.message
    return ""


def measure_backlog(session: SqlSession) -> Backlog | None:
    """Query the WAL that a promotion would have to replay. An incomplete last record is never replayed."""
    rows = session.query(REPLAY_STATE)
    if not rows:
        return None
    difference, pid, wait_event = rows[0]
    size_bytes = int(difference or 0)
    if difference and size_bytes <= 0:
        return None
    try:
        is_stopped = b"\nState:\tT" in Path(f"/proc/{pid}/status").read_bytes()
        # Before version 15, only the title shows that restore_command runs.
        is_fetching = b" waiting for " in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return None
    if is_stopped:
        return Backlog(size_bytes=size_bytes, log="WAL", activity=f"the startup process {pid} is stopped")
    if is_fetching or wait_event in _ENDED_BY_PROMOTION:
        return None
    return Backlog(size_bytes=size_bytes, log="WAL", activity=wait_event and f"wait event {wait_event}")


def hasten_replay(layout: ReplicaLayout, kept: KeptSession) -> Backlog | None:
    """Resume a paused replay, and return the backlog. Later steps deal with a server that does not answer."""
    try:
        session = kept.open()
        backlog = measure_backlog(session)
        if backlog is None or origin_of(layout) is Origin.RESTORE:
            return None  # A restore that has paused at its target would promote itself when resumed.
        session.query(RESUME)
    except ClusterError:
        return None
    return backlog

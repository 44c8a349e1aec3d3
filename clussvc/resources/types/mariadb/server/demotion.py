"""Ends all writes on a running primary, without a restart."""

from __future__ import annotations

import time
from typing import Final

from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.server.session import ADMIN, Row, Session, SqlError

TIMEOUT_S: Final = 5.0
_TIMEOUTS: Final = (1205, 1969)
_BRIEFLY: Final = "SET STATEMENT max_statement_time = 0.2 FOR"
_CLIENTS: Final = f"""
SELECT id, time_ms, state FROM information_schema.processlist
WHERE user NOT IN ('{ADMIN}', 'system user') AND command NOT IN ('Binlog Dump', 'Daemon')
  AND user NOT LIKE 'clussvc\\_%' AND user != 'unauthenticated user'
"""  # noqa: S608


def stop_writes(session: Session) -> None:
    """Disconnect the clients and make the server read-only. Raises ClusterError if the server must be killed instead.

    KILL ends the wait for a replica, also for the other commits of the same group commit, whose clients are then told
    that they have succeeded. Commits are therefore blocked first.
    """
    deadline_s = time.monotonic() + TIMEOUT_S
    session.query("SET GLOBAL tx_read_only = 1, event_scheduler = OFF")
    while not _block_commits(session):
        _require_time(deadline_s, "commits or schema changes did not finish")
        for client in session.query(_CLIENTS):
            if _is_obstacle(client):
                session.kill("CONNECTION", client["id"])
    try:
        disconnect_clients(session)
    finally:
        session.query("BACKUP STAGE END")
    # This waits for the killed statements to end.
    while not _finishes(session, "SET GLOBAL read_only = 1"):
        _require_time(deadline_s, "a statement is still being rolled back")


def disconnect_clients(session: Session) -> None:
    """Kill all sessions except those of the cluster and of replicas."""
    for client in session.query(_CLIENTS):
        session.kill("CONNECTION", client["id"])


def _block_commits(session: Session) -> bool:
    if not _finishes(session, "BACKUP STAGE START"):
        return False
    if _finishes(session, "BACKUP STAGE BLOCK_COMMIT"):
        return True
    session.query("BACKUP STAGE END")
    return False


def _is_obstacle(client: Row) -> bool:
    """Return whether the session may hold a lock, as DDL or a backup does, and is not committing."""
    state = (client["state"] or "").lower()
    return client["time_ms"] > 100 and "commit" not in state and "semi-sync" not in state


def _finishes(session: Session, statement: str) -> bool:
    try:
        session.query(f"{_BRIEFLY} {statement}")
    except SqlError as error:
        if error.number not in _TIMEOUTS:
            raise
        return False
    return True


def _require_time(deadline_s: float, problem: str) -> None:
    if time.monotonic() > deadline_s:
        raise ClusterError("not-in-time", f"{problem} after {TIMEOUT_S:g} s")

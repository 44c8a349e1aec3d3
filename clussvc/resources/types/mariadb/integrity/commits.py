"""Tests whether a client of the primary could commit, and finds what keeps it from that."""

from __future__ import annotations

from typing import Final

from clussvc.resources.types.mariadb.integrity.xa import EMPTY_WRITE
from clussvc.resources.types.mariadb.server.session import ADMIN, Row, Session, SqlError

_LOCK_TIMEOUT: Final = 1205
_UNKNOWN_TABLE: Final = 1109
_HOLDERS: Final = """
SELECT id, user, host, lock_mode FROM information_schema.metadata_lock_info
JOIN information_schema.processlist ON id = thread_id WHERE lock_mode RLIKE '^MDL_BACKUP_(FTWRL|WAIT_)'
"""
_REQUESTERS: Final = """
SELECT id, user, host, 'FTWRL' AS lock_mode FROM information_schema.processlist
WHERE info RLIKE '^[[:space:]]*(flush .*with read lock|set .*read_only)' ORDER BY time DESC
"""
"""A request for the lock already blocks the writes that come after it."""


def commit_obstacle(session: Session) -> str:
    """Commit a transaction that changes and logs nothing. Return why that has failed, or ""."""
    try:
        for statement in ("BEGIN", *EMPTY_WRITE, "COMMIT"):
            session.query(statement)
    except SqlError as error:
        if not error.is_answer:
            raise
        session.query("ROLLBACK")
        if error.number == _LOCK_TIMEOUT:
            return _describe_lock(session)
        return f"a test commit has failed: {error.message}. See the server's log"
    return ""


def _describe_lock(session: Session) -> str:
    holder = _holder(session) or session.row(_REQUESTERS)
    if not holder:
        return "a lock such as FLUSH TABLES WITH READ LOCK blocks all commits. Find its session with SHOW PROCESSLIST"
    lock = "FLUSH TABLES WITH READ LOCK" if "FTWRL" in holder["lock_mode"] else "BACKUP STAGE"
    owner = "a clone or backup by the cluster" if holder["user"] == ADMIN else f"{holder['user']}@{holder['host']}"
    return f"session {holder['id']} ({owner}) blocks all commits with {lock}. Let it finish, or KILL {holder['id']}"


def _holder(session: Session) -> Row:
    try:
        return session.row(_HOLDERS)
    except SqlError as error:
        if error.number != _UNKNOWN_TABLE:
            raise
        return {}  # The plug-in metadata_lock_info is not installed.

"""Checks the tables of a restored database, and runs the administrator's query."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.server.session import Session, SqlError, quoted_name

QUERY_TIMEOUT_S: Final = 3_600
TABLE_TIMEOUT_S: Final = 86_400
_TABLES: Final = """
SELECT table_schema AS db, table_name AS name FROM information_schema.tables
WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND (engine IS NULL OR engine IN ('InnoDB', 'Aria', 'MyISAM'))
"""
"""A table that cannot be opened has no engine. Other engines may keep their data on another server."""


def check_tables(session: Session, progress: Callable[[str], None]) -> None:
    """Run CHECK TABLE on every table. Raises ClusterError."""
    for table in session.query(_TABLES):
        name = f"{quoted_name(table['db'])}.{quoted_name(table['name'])}"
        progress(f"checking the table {name}")
        try:
            rows = session.query(f"CHECK TABLE {name}")
            errors = [row["Msg_text"] for row in rows if row["Msg_type"].lower() == "error"]
        except SqlError as error:
            errors = [error.message]
        if errors:
            raise ClusterError("backup-damaged", f"the restored table {name} is damaged: {errors[0]}")


def run_query(session: Session, query: str, database: str) -> list[list[object]]:
    """Return the first value of a query as rows for JSON. Raises ClusterError."""
    try:
        session.query("SET SESSION max_statement_time = %s", QUERY_TIMEOUT_S)
        session.query("SET SESSION TRANSACTION READ ONLY")
        if database:
            session.query(f"USE {quoted_name(database)}")
        row = session.row(query)
    except SqlError as error:
        raise ClusterError("query-failed", f"RestoreTestQuery failed: {error.message}") from error
    if not row:
        return []
    value = next(iter(row.values()))
    return [[value[:10] if isinstance(value, str) else bool(value) and value != b"\0"]]

"""Keeps tables that are unsafe in a crash out of the databases that the cluster has created.

The server either refuses another engine or, without the SQL mode NO_ENGINE_SUBSTITUTION, uses InnoDB instead. It logs
the statement as it was written, so whatever applies the log must enforce the engine too.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import Row, Session

OPTION: Final = "enforce_storage_engine"
_MARK: Final = "mysql/clussvc-innodb-only.opt"
"""It belongs to the data. Because of its suffix, mariadb-backup copies it into clones and backups."""
_REFUSALS: Final = (1005, 1290)
"""The errors for a table that cannot be an InnoDB table, and for another engine without substitution."""


def mark_new(layout: Layout, data: GuardedPath) -> None:
    """Make InnoDB the only engine for the new tables of a database that has just been created."""
    layout.write(data / _MARK, "")


def default_options(data: GuardedPath) -> dict[str, str]:
    """Return the option for these data. Adopted ones get none, because their applications may need other engines."""
    with contextlib.suppress(OSError):  # No server starts on such a path.
        if (data / _MARK).exists(follow_symlinks=False):
            return {OPTION: "InnoDB"}
    return {}


def is_refusal(status: Row) -> bool:
    """Return whether the enforcement may have stopped the SQL thread, given the row of SHOW SLAVE STATUS.

    That happens if it was off in the session on the primary.
    """
    return status.get("Last_SQL_Errno") in _REFUSALS


@contextlib.contextmanager
def lifted(session: Session) -> Iterator[None]:
    """Let the replication threads that start in this block create tables with any engine."""
    engine = session.value(f"SELECT @@global.{OPTION}")
    session.query(f"SET GLOBAL {OPTION} = NULL")
    try:
        yield
    finally:
        session.query(f"SET GLOBAL {OPTION} = %s", engine)

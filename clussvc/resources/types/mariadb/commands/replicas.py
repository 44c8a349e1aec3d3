"""The verbs of ``cluster replica``, for MariaDB."""

from __future__ import annotations

from clussvc.plugin.commands import Session, declare_replica_commands
from clussvc.resources.types.mariadb.operations.database import Database


def open_database(session: Session, group: str) -> Database:
    """Return the group's database, whose jobs show their progress."""
    return Database(session.cluster, group, session.busy)


declare_replica_commands("mariadb", open_database, {})

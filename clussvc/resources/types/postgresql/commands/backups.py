"""The commands that set up, take and list backups."""

from __future__ import annotations

from typing import Any

from clussvc import api
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import GROUP, TEXT, Choice
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.plugin.replica_admin.commands.backups import (
    as_arguments,
    list_backups,
    setup_options,
    take_backup,
    turn_off,
)
from clussvc.plugin.replica_admin.operations.database import backup_node
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.repository import BACKUP_TYPES, other_repository
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.database import Database
from clussvc.resources.types.postgresql.commands.repository import repository_options


@change("postgresql setup-backups")
@argument("group", GROUP)
@repository_options
@setup_options
@option("--command", TEXT, "Take backups with this shell command instead of pgBackRest.")
@option("--archive-command", TEXT, "The archive_command that goes with --command.")
@flag("--off", "Stop archiving and backups. The repository is kept.")
def setup_backups(session: Session, group: str, off: bool, **given: Any) -> Screen:
    """Set up or change WAL archiving and scheduled backups, and take a backup.

    Turning archiving on restarts the replicas and switches over once. Options that are left out keep their values.
    """
    if off and any(given.values()):
        raise UsageError("--off cannot be combined with other settings.")
    if off:
        return turn_off(session, Database(session, group))
    return procedure.perform(session, requests.setup_backups(group, **procedure.given_only(**as_arguments(given))))


@change("postgresql backup")
@argument("group", GROUP)
@option("--type", Choice(*BACKUP_TYPES), "The type; by default incr.", "kind")
def backup(session: Session, group: str, kind: str | None) -> Screen:
    """Take a backup now."""
    database = Database(session, group)
    backup_node(database)  # A standby cluster must not be told to set up backups.
    _require_backups(database)
    return take_backup(session, database, kind or "incr")


@query("postgresql backups", needs=api.resource.start_job)
@argument("group", GROUP)
@repository_options
def backups(session: Session, group: str, **given: Any) -> Screen:
    """List the backups and the recovery window.

    With --repository, it lists that repository instead of the group's own.
    """
    database = Database(session, group)
    changes = other_repository(database.group, as_arguments(given))
    if not changes:
        _require_backups(database)
    return list_backups(session, database, changes)


def _require_backups(database: Database) -> None:
    present = database.properties()
    if not present.get("BackupStanza") and not present.get("BackupCommand"):
        remedy = "Run 'cluster postgresql setup-backups'."
        raise failure(f"{database.group} has no backups configured. {remedy}", "no-backups")

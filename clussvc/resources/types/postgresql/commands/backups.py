"""The commands that set up, take and list backups."""

from __future__ import annotations

from typing import Any

from clussvc.plugin.commands.declaration import argument, change, flag, option
from clussvc.plugin.commands.kinds import GROUP, TEXT
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.replica_admin.commands import engine, procedure
from clussvc.plugin.replica_admin.commands.backups import (
    as_arguments,
    setup_options,
    turn_off,
)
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


engine.declare_backup_commands("postgresql", Database, repository_options)

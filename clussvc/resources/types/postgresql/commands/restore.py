"""The command for point-in-time recovery."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Any

from clussvc.api.requests import Change
from clussvc.plugin.commands.declaration import argument, change, flag, option
from clussvc.plugin.commands.kinds import GROUP, NODE, TEXT, Number, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.plugin.replica_admin.commands.backups import as_arguments
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.creation import creation_changes
from clussvc.resources.types.postgresql.commands.database import Database
from clussvc.resources.types.postgresql.commands.repository import repository_options
from clussvc.resources.types.postgresql.operations.recovery_target import target_of


@change("postgresql restore")
@argument("group", GROUP)
@option("--time", TEXT, "Recover to this time, with its zone: '2026-03-01 12:00:00+01'.")
@option("--lsn", TEXT, "Recover the WAL before this position.")
@option("--name", TEXT, "Recover to this restore point of pg_create_restore_point().")
@option("--xid", Number("number", 3, 2**63), "Recover to the end of this transaction.")
@flag("--latest", "Recover to the end of the archive.")
@flag("--exclusive", "Stop just before the time or the transaction.")
@option("--timeline", Number("number", 1), "Follow this timeline.")
@option("--backup", Word("label"), "Start from this backup.")
@option("--node", NODE, "The node that restores, and becomes the primary.")
@option("--into", Word("name"), "Restore into this new group, and leave GROUP unchanged.")
@option("--address", TEXT, "The new group's IP address with its prefix length.")
@option("--port", Number("number", 1, 65_535), "The new group's TCP port.")
@option("--folder", Word("path"), "The new group's directory on every node.")
@repository_options
@flag("--undo", "Return to the data that the last restore has kept.")
@option("--label", TEXT, "With --undo: return to these kept data.")
def restore(session: Session, group: str, undo: bool, label: str | None, node: str | None, **given: Any) -> Screen:
    """Restore a backup and recover it to a point in time, in place or into a new group.

    The database runs until the target has been reached beside it, and its data are kept. Ctrl-C does not stop it.
    """
    if any(given.values()) if undo else label:
        raise UsageError("--label needs --undo, and --undo can be combined only with --label and --node.")
    if undo:
        return procedure.perform(session, requests.undo_restore(group, label, node))
    address, port, directory = (given.pop(name) for name in ("address", "port", "folder"))
    if not given["into"] and (address or port or directory):
        raise UsageError("--address, --port and --folder need --into.")
    target_of(given)
    creation = _copy(Database(session, group), given["into"], address, port, directory) if address and port else None
    arguments = procedure.given_only(**as_arguments(given), node=node, creation=creation)
    return procedure.perform(session, requests.restore(group, **arguments))


def _copy(source: Database, name: str, address: str, port: int, directory: str | None) -> list[Change]:
    """Return the changes that create the group of --into, with its log beside that of the original."""
    log = source.properties().get("LogFile") or ""
    if log:
        log = str(PurePosixPath(log).with_name(f"postgresql-{name.replace('/', '_')}.log"))
    return creation_changes(name, address=address, port=str(port), folder=directory or "", log=log)

"""The commands that set up, take, list and restore backups, and the console's card."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from clussvc.plugin.commands import (
    Card,
    Cell,
    Screen,
    Session,
    UsageError,
    api,
    argument,
    change,
    find_template,
    flag,
    group_cards,
    kinds,
    option,
    together,
)
from clussvc.plugin.commands.output import databases
from clussvc.plugin.commands.secret_values import SECRET_FILE
from clussvc.plugin.replica_admin.commands import backups as shared
from clussvc.plugin.replica_admin.commands import engine, procedure
from clussvc.plugin.replica_admin.commands.backups import as_arguments
from clussvc.resources.types.mariadb import requests
from clussvc.resources.types.mariadb.commands.replicas import open_database
from clussvc.resources.types.mariadb.operations.restore import target_of

repository_options = together(
    option("--repository", kinds.Word("path"), "A directory that all nodes mount."),
    option("--stanza", kinds.TEXT, "The name of the database in the repository; by default that of the group."),
    option("--option", kinds.SETTING, "A repository option; NAME= removes it. Can be repeated.", "options", many=True),
    SECRET_FILE,
)


@change("mariadb setup-backups")
@argument("group", kinds.GROUP)
@repository_options
@shared.setup_options
@flag("--off", "Stop archiving and backups. The repository is kept.")
def setup_backups(session: Session, group: str, off: bool, **given: Any) -> Screen:
    """Set up or change archiving and scheduled backups, and take a backup.

    Nothing restarts. Options that are left out keep their values.
    """
    if off and any(given.values()):
        raise UsageError("--off cannot be combined with other settings.")
    if off:
        return shared.turn_off(session, open_database(session, group))
    return procedure.perform(session, requests.setup_backups(group, **procedure.given_only(**as_arguments(given))))


engine.declare_backup_commands("mariadb", open_database, repository_options)
engine.declare_actions("mariadb")


@change("mariadb restore")
@argument("group", kinds.GROUP)
@option("--time", kinds.TEXT, "Recover to the end of this second, with its zone: '2026-03-01 12:00:00+01'.")
@option("--gtid", kinds.TEXT, "Recover to the end of this transaction.")
@flag("--latest", "Recover to the end of the archive.")
@flag("--exclusive", "Stop just before the second or the transaction.")
@option("--timeline", kinds.Number("number", 1), "Follow this timeline.")
@option("--backup", kinds.Word("label"), "Start from this backup.")
@option("--node", kinds.NODE, "The node that restores, and becomes the primary.")
@option("--into", kinds.Word("name"), "Restore into this new group, and leave GROUP unchanged.")
@option("--address", kinds.TEXT, "The new group's IP address with its prefix length.")
@option("--port", kinds.Number("number", 1024, 65_535), "The new group's TCP port.")
@option("--folder", kinds.Word("path"), "The new group's directory on every node.")
@repository_options
@flag("--undo", "Return to the data that the last restore has kept.")
@option("--label", kinds.TEXT, "With --undo: return to these kept data.")
def restore(session: Session, group: str, undo: bool, label: str | None, node: str | None, **given: Any) -> Screen:
    """Restore a backup and recover it to a point in time, in place or into a new group.

    The database runs until the target has been reached beside it, and its data are kept. Ctrl-C does not stop it.
    """
    if any(given.values()) if undo else label:
        raise UsageError("--label needs --undo, and --undo can be combined only with --label and --node.")
    if undo:
        return procedure.perform(session, requests.undo_restore(group, label, node))
    values = {name: str(given[name]) for name in ("address", "port", "folder") if given[name]}
    into = given["into"]
    if values and not into:
        raise UsageError("--address, --port and --folder need --into.")
    target_of(given)
    arguments = {name: value for name, value in as_arguments(given).items() if value and name not in values}
    if given["address"] and given["port"]:
        resources = find_template("mariadb-ha").resources_for(into, values | {"new": "0"})
        arguments["creation"] = [api.group.create(into), *resources]
    return procedure.perform(session, requests.restore(group, node=node, **arguments))


@group_cards
def backup_card(session: Session, group: str) -> Iterator[Card]:
    """Yield the card, if backups are set up."""
    report = session.call(api.group.health(group)).get("backups")
    if report:
        facts = databases.backup_facts(report)
        figures = [
            (name, Cell(text.capitalize(), tone="bad" if report["backup_failed"] else "")) for name, text in facts
        ]
        yield Card("MariaDB backups", figures)

"""The commands that set up, take and list backups."""

from __future__ import annotations

import time
from typing import Any

from clussvc.model.user_input import units
from clussvc.operations.cluster import Failed
from clussvc.operations.jobs import UNREACHABLE
from clussvc.replication.operations.replica_set import failure
from clussvc.replication.restore_tests.values import RECORD, SCHEDULE
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands import procedure
from clussvc.resources.types.postgresql.commands.database import Database
from clussvc.resources.types.postgresql.commands.repository import as_arguments, repository_options
from clussvc.resources.types.postgresql.operations.backup_setup import HOOKS, backup_node
from clussvc.resources.types.postgresql.operations.database import Database as AnyDatabase
from clussvc.resources.types.postgresql.operations.repository import (
    BACKUP_TYPES,
    finished_backup,
    other_repository,
    time_text,
)
from cluster_cli.commands.declaration import argument, change, flag, option, query, together
from cluster_cli.commands.kinds import GROUP, TEXT, Choice, Number, Word
from cluster_cli.output import tables, terminal
from cluster_cli.output.render import Screen, printable
from cluster_cli.session import Session, UsageError

schedule_options = together(
    option("--full", Word("schedule"), "When to take full backups: as in a crontab, 'every 12h', or 'never'."),
    option("--incremental", Word("schedule"), "When to take incremental backups."),
    option("--time-zone", TEXT, "The time zone of the schedules."),
    option("--keep", Number("count", 1, 9_999_999), "How many full backups to keep."),
)


@change("postgresql setup-backups")
@argument("group", GROUP)
@repository_options
@schedule_options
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


def turn_off(session: Session, database: AnyDatabase) -> Screen:
    """Stop archiving and backups."""
    present = database.properties()
    # The options and secrets stay, because they may hold the only copy of the repository's encryption key.
    names = [name for name in ("BackupStanza", *HOOKS.values(), SCHEDULE, RECORD) if present.get(name)]
    text = f"{database.group} has no backups configured."
    if names:
        text = f"{database.group} would no longer be archived or backed up, so later commits could not be restored."
        session.require_force(text)
    if names and not session.whatif:
        session.change(database.change_of(dict.fromkeys(names)))
        text = f"Archiving and backups of {database.group} are off. The repository is kept."
    return Screen(text=printable(text), data={"group": database.group, "removed": names})


@change("postgresql backup")
@argument("group", GROUP)
@option("--type", Choice(*BACKUP_TYPES), "The type; by default incr.", "kind")
def backup(session: Session, group: str, kind: str | None) -> Screen:
    """Take a backup now."""
    return take_backup(session, Database(session, group), kind or "incr")


def take_backup(session: Session, database: AnyDatabase, kind: str) -> Screen:
    """Run the job that takes a backup on the primary."""
    node = backup_node(database)
    _require_backups(database)
    if session.whatif:
        return Screen(
            text=f"The {BACKUP_TYPES[kind]} backup would be taken on {node}.", data={"type": kind, "node": node}
        )
    try:
        taken = database.job(node, "backup.take", kind=kind)
    except Failed as failed:
        if failed.code != UNREACHABLE:
            raise
        problem = f"{node} is unreachable, so the backup may not have finished. It is not started again."
        remedy = f"Repeat the command as soon as {database.group} has a primary on any node."
        raise Failed(failed.status, f"{problem} {remedy}", failed.code) from failed
    return Screen(text=finished_backup(taken), data=taken)


@query("postgresql backups")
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


def list_backups(session: Session, database: AnyDatabase, changes: dict[str, Any]) -> Screen:
    """Show the database's repository, or the one that ``changes`` name."""
    node = database.primary_node or max(database.nodes, key=lambda each: (each["up"], each["role"]))["name"]
    found = database.job(node, "backup.inspect", changes=changes)
    rows = [
        [
            *(each["label"], each["type"], time_text(each["stop_s"]), each["timeline"]),
            *(units.rounded(each[name], "B") for name in ("size_bytes", "stored_bytes")),
            "invalid page checksums"
            if each.get("page_errors")
            else ""
            if each["current"]
            else "not in the current history",
        ]
        for each in found["backups"]
    ]
    header = ["BACKUP", "TYPE", "FINISHED", "TIMELINE", "SIZE", "STORED", "NOTE"]
    window = found["window"]
    facts = [
        ("Recovery window", window and f"{time_text(window['from_s'])} to {time_text(window['to_s'])}"),
        ("Timeline", found["timeline"]),
        *(("Abandoned", f"timeline {each['abandoned']}, at {time_text(each['at_s'])}") for each in found["restores"]),
        *(("Problem", problem) for problem in found.get("problems", ())),
        ("Last backup", time_text(found["last_backup_s"]) or "none"),
        *(
            (f"Next {BACKUP_TYPES[kind]}", time_text(at_s) if at_s > time.time() else "due now")
            for kind, at_s in found["due_s"].items()
        ),
    ]
    lines = [*terminal.table(header, rows, session.paint), ""] if rows else []
    return Screen(text="\n".join([*lines, *tables.facts(facts, session.paint)]), data=found)


def _require_backups(database: AnyDatabase) -> None:
    present = database.properties()
    if not present.get("BackupStanza") and not present.get("BackupCommand"):
        remedy = "Run 'cluster postgresql setup-backups'."
        raise failure(f"{database.group} has no backups configured. {remedy}", "no-backups")

"""What the backup commands of all database engines share."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import UNREACHABLE
from clussvc.model.resources.data.restore_tests import RECORD, SCHEDULE
from clussvc.model.user_input import units
from clussvc.plugin.commands.declaration import flag, option, together
from clussvc.plugin.commands.kinds import TEXT, Number, Word
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.secret_values import read_files
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.operations.database import ReplicatedDatabase, backup_node
from clussvc.plugin.replica_admin.operations.repository import BACKUP_TYPES, HOOKS, finished_backup, time_text

setup_options = together(
    option("--full", Word("schedule"), "When to take full backups: as in a crontab, 'every 12h', or 'never'."),
    option("--incremental", Word("schedule"), "When to take incremental backups."),
    option("--time-zone", TEXT, "The time zone of the schedules."),
    option("--keep", Number("count", 1, 9_999_999), "How many full backups to keep."),
    flag("--unencrypted", "Store the backups in clear. Otherwise give --secret-file repo1-cipher-pass=FILE."),
)


def turn_off(session: Session, database: ReplicatedDatabase) -> Screen:
    """Stop archiving and backups."""
    present = database.properties()
    # The options and secrets stay, because they may hold the only copy of the repository's encryption key.
    names = [name for name in ("BackupStanza", *HOOKS.values(), SCHEDULE, RECORD) if present.get(name)]
    text = f"{database.group} has no backups configured."
    if names:
        session.change(database.change_of(dict.fromkeys(names)))
        text = f"Archiving and backups of {database.group} are off. The repository is kept."
    return Screen(text=printable(text), data={"group": database.group, "removed": names})


def take_backup(session: Session, database: ReplicatedDatabase, kind: str) -> Screen:
    """Run the job that takes a backup on the primary."""
    node = backup_node(database)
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


def list_backups(session: Session, database: ReplicatedDatabase, changes: dict[str, Any]) -> Screen:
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
    lines = [*layout.table(header, rows, session.paint), ""] if rows else []
    return Screen(text="\n".join([*lines, *layout.facts(facts, session.paint)]), data=found)


def as_arguments(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return a command's options with those of the repository as requests take them. This reads the secret files."""
    arguments = dict(given)
    secrets = read_files(arguments.pop("secret_files"))
    arguments["options"] = [f"{setting.name}={setting.text}" for setting in given["options"]]
    return arguments | {"secrets": [f"{secret.name}={secret.text}" for secret in secrets]}

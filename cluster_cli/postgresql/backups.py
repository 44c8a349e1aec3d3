"""The commands that set up, take and list backups."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.arguments import Assigned
from clussvc.model.user_input import units
from cluster_cli import commands
from cluster_cli.commands.declaration import argument, change, flag, option, query
from cluster_cli.commands.kinds import (
    GROUP,
    TEXT,
    Choice,
    Number,
    Word,
)
from cluster_cli.output import tables, terminal
from cluster_cli.postgresql import repository
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.postgresql.repository import await_operation, location_of, no_backups, repository_options, time_text
from cluster_cli.render import Screen, printable
from cluster_cli.session import Session, UsageError, WaitState

SYNC_TIMEOUT_S: Final = 60.0
_TYPES: Final = {"full": "full", "diff": "differential", "incr": "incremental"}
_SCHEDULES: Final = {
    "full": "BackupFullSchedule",
    "incremental": "BackupIncrementalSchedule",
    "time_zone": "BackupTimeZone",
}
_HOOKS: Final = {"command": "BackupCommand", "archive_command": "BackupArchiveCommand"}


@change("postgresql setup-backups")
@argument("group", GROUP)
@repository_options
@option("--full", Word("schedule"), "When to take full backups: as in a crontab, 'every 12h', or 'never'.")
@option("--incremental", Word("schedule"), "When to take incremental backups.")
@option("--time-zone", TEXT, "The time zone of the schedules.")
@option("--keep", Number("count", 1, 9_999_999), "How many full backups to keep.")
@option("--command", TEXT, "Take backups with this shell command instead of pgBackRest.")
@option("--archive-command", TEXT, "The archive_command that goes with --command.")
@flag("--off", "Stop archiving and backups. The repository is kept.")
def setup_backups(session: Session, group: str, off: bool, **given: Any) -> Screen:
    """Set up or change WAL archiving and scheduled backups, and take a backup.

    Turning archiving on restarts the replicas and switches over once. Options that are left out keep their values.
    """
    if off and any(given.values()):
        raise UsageError("--off cannot be combined with other settings.")
    database = Database(session, group)
    present = database.properties()
    if off:
        return _turn_off(database, present)
    changes = _changes(database.group, present, given)
    wanted = {**present, **changes}
    state = database.job(_primary(database, present), "backup.check_setup", changes=changes)
    archives = bool(wanted.get("BackupStanza") or wanted.get("BackupArchiveCommand"))
    restarts = archives and state["archive_mode"] != "on"
    risks = _risks(database, present, wanted, state) if archives else []
    if session.whatif:
        steps = "restart its replicas, switch over once, and " if restarts else ""
        text = "\n".join([*risks, f"{database.group} would {steps}take a backup. Nothing was changed."])
        return Screen(text=printable(text), data={"group": database.group, "switchover": restarts, "risks": risks})
    session.accept_risks(risks)
    session.on_risk = "proceed"
    if wanted.get("BackupStanza"):
        database.job(database.primary_node, "backup.create_stanza", changes=changes)
        _check_nodes(database, changes=changes, system=state["system"])
    database.set({name: value for name, value in changes.items() if value is not None or present.get(name)})
    if restarts:
        session.client.notes[:] = [each for each in session.client.notes if "without a restart" not in each]
        _switch_over(database)
    primary = _primary(database, present)
    if archives:
        database.job(primary, "backup.check_archiving")
        database.job(primary, "backup.archive_now")
    taken = database.job(primary, "backup.take", kind="incr", unless_since_s=state["now_s"])
    if wanted.get("BackupStanza"):
        _check_nodes(database, changes={}, system=state["system"], backup=taken["label"])
    text = f"Backups of {database.group} are set up, and its primary is on {primary}. {_finished(taken)}"
    return Screen(text=printable(text), data={"group": database.group, "switchover": restarts, "backup": taken})


def _changes(group: str, present: Mapping[str, Any], given: dict[str, Any]) -> dict[str, Any]:
    changes = {name: given[key] for key, name in (_SCHEDULES | _HOOKS).items() if given[key]}
    if given["keep"]:
        given["options"] += (Assigned(name="repo1-retention-full", text=str(given["keep"]), parts=()),)
    names_repository = any(given[name] for name in repository.OPTIONS)
    command = given["command"] or present.get("BackupCommand")
    if names_repository and any(given[key] for key in _HOOKS):
        raise UsageError("--command and --archive-command cannot be combined with the options of pgBackRest.")
    if given["archive_command"] and not command:
        raise UsageError("--archive-command needs --command.")
    if command and not names_repository:
        return changes | {"BackupStanza": None, "BackupCommand": command}
    return changes | dict.fromkeys(_HOOKS.values()) | repository.repository_changes(group, present, given)


def _risks(
    database: Database, present: Mapping[str, Any], wanted: Mapping[str, Any], state: Mapping[str, Any]
) -> list[str]:
    risks = [f"{each['name']} is down, so its access cannot be checked." for each in database.nodes if not each["up"]]
    moves = location_of(present) != location_of(wanted)
    replaces = moves or (present.get("BackupArchiveCommand") or "") != (wanted.get("BackupArchiveCommand") or "")
    if replaces and state["archive_mode"] != "off" and state["archive_command"] not in ("", "true", "/bin/true"):
        risks.append(f"The archive that {database.group} uses now would get no more WAL.")
    if moves and state["has_wal"]:
        for each in database.session.call(api.resource.status()):
            if each["type"] == "PostgreSQL Copy" and location_of(database.properties(each["name"])) == location_of(
                wanted
            ):
                raise failure(f"{each['name']} archives into that stanza. Choose another --stanza.", "other-database")
        risks.append(
            f"The stanza {wanted['BackupStanza']} has WAL already. It would be damaged if another server still archives"
            " into it, and its backups would expire under this group's retention."
        )
    return risks


def _check_nodes(database: Database, **arguments: Any) -> None:
    for node in database.nodes:
        if node["up"] and node["role"] != "primary":
            database.job(node["name"], "backup.check_repository", **arguments)


def _switch_over(database: Database) -> None:
    """Get a primary with archive_mode on: a restarted replica if one can be promoted, or else the same server."""
    session = database.session
    replicas = [each["name"] for each in database.nodes if each["role"] == "replica" and each["in_sync"]]
    for node in replicas:
        database.job(node, "backup.check_archiving")

    def in_sync() -> WaitState:
        database.refresh()
        return WaitState.DONE if all(database.node(each)["in_sync"] for each in replicas) else WaitState.PENDING

    database.session.busy(f"Switching {database.group} over...")
    session.wait(in_sync, SYNC_TIMEOUT_S)
    for node in replicas:
        with contextlib.suppress(CommandRefused):
            session.change(api.group.move(database.group, node))
            break
    else:
        commands.resource.restart(database.session, database.primary)
        await_operation(database, "group online", database.group)
        return
    await_operation(database, "group move", database.group)


def _turn_off(database: Database, present: Mapping[str, Any]) -> Screen:
    # The options and secrets stay, because they may hold the only copy of the repository's encryption key.
    names = [name for name in ("BackupStanza", *_HOOKS.values()) if present.get(name)]
    text = f"{database.group} has no backups configured."
    if names:
        text = f"{database.group} would no longer be archived or backed up, so later commits could not be restored."
        database.session.require_force(text)
    if names and not database.session.whatif:
        database.set(dict.fromkeys(names))
        text = f"Archiving and backups of {database.group} are off. The repository is kept."
    return Screen(text=printable(text), data={"group": database.group, "removed": names})


@change("postgresql backup")
@argument("group", GROUP)
@option("--type", Choice(*_TYPES), "The type; by default incr.", "kind")
def backup(session: Session, group: str, kind: str | None) -> Screen:
    """Take a backup now."""
    database, kind = Database(session, group), kind or "incr"
    present = database.properties()
    node = _primary(database, present)
    if not present.get("BackupStanza") and not present.get("BackupCommand"):
        raise no_backups(database)
    if session.whatif:
        return Screen(text=f"The {_TYPES[kind]} backup would be taken on {node}.", data={"type": kind, "node": node})
    taken = database.job(node, "backup.take", kind=kind)
    return Screen(text=_finished(taken), data=taken)


@query("postgresql backups")
@argument("group", GROUP)
@repository_options
def backups(session: Session, group: str, **given: Any) -> Screen:
    """List the backups and the recovery window.

    With --repository, it lists that repository instead of the group's own.
    """
    database = Database(session, group)
    present, changes = database.properties(), repository.other_repository(database.group, given)
    if not changes and not present.get("BackupStanza") and not present.get("BackupCommand"):
        raise no_backups(database)
    node = database.primary_node or max(database.nodes, key=lambda each: (each["up"], each["role"]))["name"]
    found = database.job(node, "backup.inspect", changes=changes)
    rows = [
        [
            *(each["label"], each["type"], time_text(each["stop_s"]), each["timeline"]),
            *(units.rounded(each[name], "B") for name in ("size_bytes", "stored_bytes")),
            "invalid page checksums"
            if each["page_errors"]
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
        ("Last backup", time_text(found["last_backup_s"]) or "none"),
        *(
            (f"Next {_TYPES[kind]}", time_text(at_s) if at_s > time.time() else "due now")
            for kind, at_s in found["due_s"].items()
        ),
    ]
    lines = [*terminal.table(header, rows, session.paint), ""] if rows else []
    return Screen(text="\n".join([*lines, *tables.facts(facts, session.paint)]), data=found)


def _primary(database: Database, present: Mapping[str, Any]) -> str:
    if present.get("Standby"):
        problem = "is a standby cluster, which archives and backs up nothing"
        raise failure(f"{database.group} {problem}. Promote it first.", "standby-cluster")
    if not database.primary_node:
        raise failure(f"{database.group} has no primary. Start the group first.", "no-primary")
    return database.primary_node


def _finished(taken: Mapping[str, Any]) -> str:
    name = f"{_TYPES[taken['type']]} backup {taken['label']}".strip()
    return f"The {name} finished at {time_text(taken['stop_s'])}."

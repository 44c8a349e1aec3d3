"""``cluster application``: back up and restore the files and databases of a group, and their card in the console."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc import api
from clussvc.model.resources.data.restore_tests import Result, time_text
from clussvc.model.service_log.lines import format_duration
from clussvc.model.suggestions import command
from clussvc.plugin.app_backup import requests, settings
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.cards import Card, Cell, group_cards
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import GROUP, Word
from clussvc.plugin.commands.output.layout import table
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session

Row = Mapping[str, Any]

_SOURCE: Final = option("--from", GROUP, "Use the backups of this group, which need not exist any more.", "source")

console_actions(
    "Backups",
    Action("Back up now", "application backup"),
    Action("List backups", "application backups"),
    Action("Test restore", "application test-restore"),
    Action("Restore", "application restore", fields=("backup",), destructive=True),
)


@change("application backup")
@argument("group", GROUP)
def backup(session: Session, group: str) -> Screen:
    """Back up the group's files and databases as of one moment.

    Its programs stop while the last changes are copied.
    """

    def outcome(row: Row) -> Screen:
        result = row["result"]
        return Screen(text=f"Backup {result['backup']} of {result['group']} is complete.", data=result)

    return operations.perform(session, requests.backup(group), outcome)


@query("application backups", needs=requests.backups)
@argument("group", GROUP)
@_SOURCE
def backups(session: Session, group: str, source: str | None) -> Screen:
    """List the backups in the group's repository."""
    listed = session.call(requests.backups(group, source))
    rows = [(row["id"], time_text(row["taken_s"]), ", ".join(part["name"] for part in row["parts"])) for row in listed]
    lines = table(("BACKUP", "DATA AS OF", "CONTENTS"), rows, session.paint)
    return Screen(text="\n".join(lines) if rows else f"{source or group} has no backups.", data=listed)


@change("application restore")
@argument("group", GROUP)
@option("--backup", Word("backup"), "The backup; by default the newest.")
@_SOURCE
@flag("--keep-stopped", "Do not start the programs afterwards.")
@flag("--discard-present", "Do not back up the present data first.")
def restore(
    session: Session, group: str, backup: str | None, source: str | None, keep_stopped: bool, discard_present: bool
) -> Screen:
    """Replace the group's files and databases by a backup.

    The present data become a backup first, to which you can return.
    """

    def outcome(row: Row) -> Screen:
        result = row["result"]
        name = result["group"]
        lines = [f"{name} has the data of backup {result['backup']}."]
        if result["kept"]:
            undo = command("application", "restore", name, "--backup", result["kept"])
            lines.append(f"To return to the data that it had before: {undo}")
        if not result["started"]:
            lines.append(f"To start it: {command('group', 'start', name)}")
        return Screen(text="\n".join(lines), data=result)

    start = requests.restore(group, backup, source, keep_stopped, discard_present)
    return operations.perform(session, start, outcome)


@change("application test-restore")
@argument("group", GROUP)
def test_restore(session: Session, group: str) -> Screen:
    """Restore the newest backup into a scratch directory, check it, and remove it.

    The application and its backups are not changed. The command fails unless the test passes.
    """

    def outcome(row: Row) -> Screen:
        result = row["result"]
        duration = format_duration(result["duration_ms"])
        text = f"The restore test of {result['group']} passed: backup {result['backup']} was restored in {duration}."
        return Screen(text=text, data=result)

    return operations.perform(session, requests.test_restore(group), outcome)


@group_cards
def backup_card(session: Session, group: str) -> Iterator[Card]:
    """Yield what the backups contain, and the latest results."""
    application = session.call(requests.describe(group))
    values = {row["name"]: row["value"] for row in session.call(api.resource.private(application["resource"]))}
    facts: list[tuple[str, object]] = [
        ("Contents", ", ".join((*application["directories"], *application["databases"]))),
        ("Schedule", values.get(settings.SCHEDULE, settings.DEFAULTS[settings.SCHEDULE])),
    ]
    for label, name in (("backup", settings.BACKUPS), ("restore test", settings.TESTS)):
        record = settings.record_of(values, name)
        facts.append((f"Last {label}", _success(record.passed)))
        if record.failed:
            facts.append((f"Failed {label}", Cell(time_text(record.failed.started_s), record.failed.reason, "bad")))
    yield Card("Application backups", facts=facts)


def _success(result: Result | None) -> Cell:
    return Cell(time_text(result.started_s), result.backup) if result else Cell("None")

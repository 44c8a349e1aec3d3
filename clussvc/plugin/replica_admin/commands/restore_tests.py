"""The commands that run and configure restore tests, and their card in the console."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc import api
from clussvc.model.resources.data.restore_tests import NEVER, SCHEDULE, time_text
from clussvc.model.service_log.lines import format_duration
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.cards import Card, Cell, group_cards
from clussvc.plugin.commands.declaration import argument, change, option
from clussvc.plugin.commands.kinds import GROUP, NODE, TEXT, Choice, NodePath, Word
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin import requests
from clussvc.plugin.replica_admin.commands.replicas import Replicas
from clussvc.plugin.replica_admin.restore_tests.operations import require_support

_SETTINGS: Final = ("schedule", "query", "database", "node", "folder")


@change("replica test-restore")
@argument("group", GROUP)
@option("--node", NODE, "The node for the test; by default a standby.")
def test_restore(session: Session, group: str, node: str | None) -> Screen:
    """Restore the newest backup into a scratch directory, check it, and remove it.

    The database and its backups are not changed. The command fails unless the test passes.
    """

    def outcome(row: Mapping[str, Any]) -> Screen:
        data = dict(row["result"])
        return Screen(text=printable(data.pop("summary")), data=data)

    return operations.perform(session, requests.test_restore(group, node), outcome)


@change("replica setup-restore-tests")
@argument("group", GROUP)
@option("--schedule", Word("schedule"), "When to test: as in a crontab, 'every 12h', or 'never'.")
@option("--query", TEXT, "A query whose first value must not be false, 0 or NULL.")
@option("--database", TEXT, "The database for that query.")
@option("--node", NODE, "The preferred standby node.")
@option("--folder", NodePath("directory"), "An existing directory for the scratch data.")
@option("--reset", Choice(*_SETTINGS), "Remove this setting.")
def setup_restore_tests(session: Session, group: str, reset: str | None, **given: str | None) -> Screen:
    """Show or change the settings of restore tests.

    Options that are left out keep their values.
    """
    replicas = Replicas(session, group)
    require_support(replicas)
    if reset and not given[reset]:
        given[reset] = ""
    if given["node"]:
        given["node"] = replicas.node(given["node"])["name"]
    names = {key: f"RestoreTest{key.capitalize()}" for key in _SETTINGS}
    present = replicas.properties()
    changes = {
        name: given[key] or None for key, name in names.items() if given[key] not in (None, present.get(name) or "")
    }
    if changes:
        replicas.set(changes)
    values = present | changes
    values[SCHEDULE] = values.get(SCHEDULE) or NEVER
    settings = {key: values.get(name) or "" for key, name in names.items()}
    lines = layout.facts([(key.capitalize(), value) for key, value in settings.items()], session.paint)
    return Screen(text="\n".join(lines), data={"group": replicas.group, **settings})


@group_cards
def restore_tests(session: Session, group: str) -> Iterator[Card]:
    """Yield the card if the service has a schedule or a result."""
    status = session.call(api.group.health(group)).get("restore_test")
    if not status:
        return
    facts: list[tuple[str, object]] = [("Schedule", status["schedule"] or "None")]
    if status["failed"]:
        facts.append(("Failed", Cell(time_text(status["failed"]["started_s"]), status["failed"]["reason"], "bad")))
    if status["skipped"]:
        facts.append(("Skipped", Cell(time_text(status["skipped"]["started_s"]), status["skipped"]["reason"], "warn")))
    passed = status["passed"]
    if passed:
        facts.append(("Last success", Cell(time_text(passed["started_s"]), f"{passed['backup']} on {passed['node']}")))
        facts.append(("Duration", format_duration(passed["duration_ms"])))
        facts.append(("Recovered up to", time_text(passed["reached_s"])))
    else:
        facts.append(("Last success", "None"))
    yield Card("Restore tests", facts=facts)

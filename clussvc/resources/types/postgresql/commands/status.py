"""``cluster postgresql status``: the role, state and lag of each server, the backups, and the problems."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.plugin.commands.output import databases, layout, restore_tests
from clussvc.plugin.commands.output.health import problem_section, state_of
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_UNHEALTHY, Session
from clussvc.resources.types.postgresql.commands.database import Database

_HEADINGS: Final = ("NODE", "ROLE", "STATE", "IN SYNC", "TL", "LSN", "RECEIVE LAG", "REPLAY LAG", "VERSION", "NOTES")


def status(session: Session, group: str, check: bool) -> Screen:
    """Show the role, state and lag of each server, and the last backup."""
    parts = Database(session, group)
    names = (parts.group, parts.replica_group, *parts.reader_groups)
    own, *others = (session.call(api.group.health(name)) for name in names)
    database, problems = own["database"], [*own["problems"]]
    problems += [each for other in others for each in other["problems"] if each not in problems]
    health = "degraded" if own["health"] == "ok" and any(each["health"] != "ok" for each in others) else own["health"]
    readers = [{"node": each["node"], "addresses": each["addresses"]} for each in others if _serves_readers(each)]
    facts = [
        ("Database", parts.group),
        ("Health", health),
        ("State", state_of(own)),
        ("Address", own["addresses"]),
        ("Read address", [f"{address} on {each['node']}" for each in readers for address in each["addresses"]]),
        ("Durability", database["durability"]),
        ("TLS", databases.tls({node["node"]: node.get("tls") for node in database["nodes"] if node["role"]})),
        ("Last backup", databases.last_backup(database) or "not set up"),
        ("Last full backup", databases.age(database, "last_full_backup_s")),
        ("Archive backlog", databases.backlog(database)),
        ("Restore test", restore_tests.describe(own)),
    ]
    lines = [*layout.facts(facts, session.paint), ""]
    lines += layout.table(_HEADINGS, [_row(each) for each in database["nodes"]], session.paint)
    lines += problem_section(problems, database["at_ms"], session.paint)
    data = {**database, "health": health, "addresses": own["addresses"], "readers": readers, "problems": problems}
    if "restore_test" in own:
        data["restore_test"] = own["restore_test"]
    return Screen(text="\n".join(lines), data=data, status=STATUS_UNHEALTHY if check and health != "ok" else 0)


def _serves_readers(group: databases.Data) -> bool:
    return not group["parallel"] and group["observed"] == "Online"


def _row(node: databases.Data) -> list[str]:
    cells = (
        node["node"],
        node["role"],
        databases.state(node),
        "" if node["in_sync"] is None or node["role"] == "primary" else "yes" if node["in_sync"] else "no",
        node["timeline"],
        node["lsn"],
        databases.lag(node, "receive"),
        databases.lag(node, "replay"),
        node["version"],
        ", ".join(node["notes"]),
    )
    return [str(each or "-") for each in cells]

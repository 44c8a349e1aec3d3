"""``cluster replica status`` and ``ca``: the role and lag of each replica, the problems, and the CA certificate."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.plugin.commands.declaration import argument, flag, query
from clussvc.plugin.commands.kinds import GROUP
from clussvc.plugin.commands.output import databases, layout, restore_tests
from clussvc.plugin.commands.output.health import problem_section, state_of
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_UNHEALTHY, Session
from clussvc.plugin.replica_admin import requests
from clussvc.plugin.replica_admin.commands.replicas import Replicas

_HEADINGS: Final = ("NODE", "ROLE", "IN SYNC", "LAG", "STATUS")


@query("replica status")
@argument("group", GROUP)
@flag("--check", "Exit with code 3 unless the health is ok.")
def status(session: Session, group: str, check: bool) -> Screen:
    """Show the role and lag of each replica, and which are in sync."""
    replicas = Replicas(session, group)
    own, other = (session.call(api.group.health(name)) for name in (replicas.group, replicas.replica_group))
    problems = [*own["problems"], *(problem for problem in other["problems"] if problem not in own["problems"])]
    health = "degraded" if own["health"] == "ok" and other["health"] != "ok" else own["health"]
    has_sync_set = bool(replicas.parts.get("has_sync_set"))
    durability = replicas.durability().title if has_sync_set else None
    facts = [
        ("Service", replicas.group),
        ("Health", health),
        ("State", state_of(own)),
        ("Address", own["addresses"]),
        ("Durability", durability or ("not managed by the cluster" if replicas.term else "no primary yet")),
        ("TLS", databases.tls({node["name"]: node.get("tls") for node in replicas.nodes if node["role"]})),
        ("Restore test", restore_tests.describe(own)),
    ]
    if "backups" in own:
        facts += databases.backup_facts(own["backups"])
    lines = [*layout.facts(facts, session.paint), ""]
    lines += layout.table(_HEADINGS, [_row(node, has_sync_set) for node in replicas.nodes], session.paint)
    lines += problem_section(problems, time.time_ns() // 1_000_000, session.paint)
    data: dict[str, object] = {"group": replicas.group, "replica_group": replicas.replica_group, "health": health}
    data |= {"durability": durability, "nodes": replicas.nodes, "problems": problems}
    if "backups" in own:
        data["backups"] = own["backups"]
    if "restore_test" in own:
        data["restore_test"] = own["restore_test"]
    return Screen(text="\n".join(lines), data=data, status=STATUS_UNHEALTHY if check and health != "ok" else 0)


@query("replica ca")
@argument("group", GROUP)
def authority(session: Session, group: str) -> Screen:
    """Print the CA certificate with which clients verify the servers."""
    certificate = session.call(requests.authority(group))
    return Screen(text=certificate.rstrip("\n"), data={"certificate": certificate})


def _row(node: Mapping[str, Any], has_sync_set: bool) -> list[str]:
    is_replica = node["role"] != "primary"
    text = node["status"] if node["role"] else "is not running" if node["up"] else "is down with its node"
    if is_replica and node["excluded"] and not (node["role"] and node.get("status_has_exclusion")):
        text = " and ".join(filter(None, (text, node["excluded"])))
    in_sync = ("yes" if node["in_sync"] else "no") if is_replica and has_sync_set else ""
    lag = databases.amount(node["lag_bytes"], node["lag_ms"]) if is_replica else ""
    return [cell or "-" for cell in (node["name"], node["role"], in_sync, lag, text)]

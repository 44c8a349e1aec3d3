"""``cluster postgresql update`` and ``cluster postgresql upgrade``: minor and major versions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from cluster_cli import commands
from cluster_cli.commands.declaration import argument, change, flag, option
from cluster_cli.commands.kinds import (
    GROUP,
    NODE,
    NodePath,
    Number,
)
from cluster_cli.output import terminal
from cluster_cli.postgresql import procedure
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.postgresql.major_upgrade import MajorUpgrade, check_replicas
from cluster_cli.postgresql.procedure import Findings
from cluster_cli.render import Screen
from cluster_cli.session import Session, UsageError

_PROGRAMS: Final = option("--programs", NodePath("directory"), "The directory of the new programs on every node.")


@change("postgresql update")
@argument("group", GROUP)
@_PROGRAMS
def update(session: Session, group: str, programs: str | None) -> Screen:
    """Restart the servers with the installed minor version.

    The replicas restart first, one at a time, and the primary after one switchover. --dry-run shows the running and
    the installed versions.
    """
    database, findings = Database(session, group), Findings()
    running, primary = check_replicas(database, findings), database.primary_node
    present = str(database.properties().get("ProgramFolder") or "")
    wanted = programs or present

    def versions() -> list[dict[str, Any]]:
        return [database.job(node, "upgrade.inspect_versions", programs=wanted) for node in running]

    rows = versions()
    order = sorted((each["node"] for each in rows if each["outdated"]), key=lambda node: node == primary)
    facts = database.job(primary, "upgrade.inspect_primary") if order else {}
    for node in order:
        findings.ask(node, lambda on: database.job(on, "upgrade.check_programs", programs=wanted, primary=facts))
    if len({each["installed"] for each in rows}) > 1:
        installed = ", ".join(f"{each['node']} has {each['installed']}" for each in rows)
        findings.add(database.group, {"risks": [f"the installed versions differ: {installed}. Update all nodes first"]})
    if primary in order and not any(each["in_sync"] for each in database.nodes if each["name"] != primary):
        findings.add(primary, {"problems": ["no replica is in sync to take over. Wait for one, or stop and start all"]})
    steps = f"{', '.join(order)}, with {'one' if primary in order else 'no'} switchover."
    current = "All servers run the installed version."
    plan = [*_table(database, rows), f"Would restart {steps}" if order else current]
    if report := findings.verdict(session, plan, {"nodes": rows, "restarts": order}):
        return report
    if wanted != present:
        procedure.set_property(database, "ProgramFolder", wanted)
    session.on_risk = "proceed"
    for node in order:
        if (screen := commands.group.restart(session, database.replica_group, node)).status:
            return screen
    database.refresh()
    rows = versions() if order else rows
    text = "\n".join([*_table(database, rows), f"Restarted {steps}" if order else current])
    return Screen(text=text, data={"nodes": rows, "restarts": order})


def _table(database: Database, rows: Sequence[Mapping[str, Any]]) -> list[str]:
    cells = [(each["node"], database.node(each["node"])["role"], each["running"], each["installed"]) for each in rows]
    return terminal.table(("NODE", "ROLE", "RUNNING", "INSTALLED"), cells, database.session.paint)


@change("postgresql upgrade")
@argument("group", GROUP)
@option("--to", Number("version", 10, 999), "The new major version, such as 18.")
@_PROGRAMS
@flag("--rollback", "Return to the data and the version from before the last upgrade.")
@option("--node", NODE, "With --rollback: use the old data of this node.")
def upgrade(
    session: Session, group: str, to: int | None, programs: str | None, rollback: bool, node: str | None
) -> Screen:
    """Upgrade to a new major version with pg_upgrade.

    All nodes are checked while the database runs; --dry-run does only that. The database is down while pg_upgrade
    copies it, and the old data are kept. If interrupted, repeat it.
    """
    if rollback == (to is not None) or (programs if rollback else node):
        raise UsageError("Give either --to VERSION [--programs DIRECTORY] or --rollback [--node NODE].")
    database = Database(session, group)
    if database.properties().get("Standby"):
        raise failure(f"{database.group} is a standby cluster, which must have its source's version. Promote it first.")
    operation = MajorUpgrade(database)
    return operation.roll_back(node) if rollback else operation.upgrade(str(to), programs or "")

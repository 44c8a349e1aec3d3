"""The commands for the data that restores and upgrades have kept."""

from __future__ import annotations

from typing import Any

from clussvc import api
from clussvc.model.operations import OPERATIONS_LEVEL, Lock
from clussvc.model.user_input import units
from clussvc.resources.types.postgresql.commands.database import Database, failure
from clussvc.resources.types.postgresql.operations.data_exchange import STAGED, node_states
from clussvc.resources.types.postgresql.operations.database import refuse_during_upgrade
from cluster_cli.commands.declaration import argument, change, option, query
from cluster_cli.commands.kinds import (
    GROUP,
    NODE,
    TEXT,
)
from cluster_cli.output import terminal
from cluster_cli.output.render import Screen, printable
from cluster_cli.session import Session


@query("postgresql kept")
@argument("group", GROUP)
def kept(session: Session, group: str) -> Screen:
    """List the data that restores and upgrades have kept."""
    database = Database(session, group)
    sets = _sets(database)
    rows = [
        [each["label"], each["node"], each["version"], units.rounded(each["size_bytes"], "B"), each["path"]]
        for each in sets
    ]
    table = "\n".join(terminal.table(["LABEL", "NODE", "VERSION", "SIZE", "DIRECTORY"], rows, session.paint))
    return Screen(text=table if rows else printable(f"{database.group} has no kept data."), data=sets)


@change("postgresql discard")
@argument("group", GROUP)
@argument("label", TEXT)
@option("--node", NODE, "Delete only the data on this node.")
def discard(session: Session, group: str, label: str, node: str | None) -> Screen:
    """Delete kept data permanently."""
    database = Database(session, group)
    _refuse_during_operation(database)
    holders = [each["node"] for each in _sets(database) if each["label"] == label]
    nodes = [each for each in holders if not node or each == database.node(node)["name"]]
    if not nodes:
        problem = f"{database.group} has no kept data {label!r}{f' on {node}' if node else ''}"
        raise failure(f"{problem}. 'cluster postgresql kept' lists the labels.", "bad-argument")
    if label != STAGED and not database.primary_node and nodes == holders:
        problem = f"{database.group} has no primary, so {label} may be the last good copy of its data"
        raise failure(f"{problem}. Start the group first.", "last-copy")
    text = f"{label} would be deleted permanently on {', '.join(nodes)}."
    session.require_force(text)
    if not session.whatif:
        for each in nodes:
            database.job(each, "restore.discard", label=label)
        text = f"{label} was deleted on {', '.join(nodes)}."
    return Screen(text=printable(text), data={"label": label, "nodes": nodes})


def _refuse_during_operation(database: Database) -> None:
    """Fail while an operation or an unfinished upgrade may need the kept data."""
    session, lock = database.session, str(Lock("group", database.group))
    for row in session.call(api.operation.list()) if session.level >= OPERATIONS_LEVEL else ():
        if not row["ended"] and lock in row["locks"]:
            problem = f"Operation {row['number']} ({row['description']}) may need the kept data of {database.group}"
            raise failure(f"{problem}. Wait for it or cancel it.", "operation-conflict")
    refuse_during_upgrade(database)


def _sets(database: Database) -> list[dict[str, Any]]:
    for each in database.nodes:
        if not each["up"]:
            database.session.note(f"{each['name']} is down, and may have kept data too.")
    found = (
        {"label": label, "node": node, **{name: each[name] for name in ("version", "size_bytes", "path")}}
        for node, state in node_states(database, sizes=True).items()
        for label, each in state["sets"].items()
    )
    return sorted(found, key=lambda each: each["label"])

"""The commands for the data that repairs, restores and upgrades have kept."""

from __future__ import annotations

from typing import Any

from clussvc import api
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import (
    GROUP,
    NODE,
    TEXT,
)
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.commands.data import discard_kept, list_kept, refuse_during_operation
from clussvc.resources.types.postgresql.commands.database import Database
from clussvc.resources.types.postgresql.operations.data_exchange import STAGED, node_states
from clussvc.resources.types.postgresql.operations.database import refuse_during_upgrade


@query("postgresql kept", needs=api.resource.start_job)
@argument("group", GROUP)
def kept(session: Session, group: str) -> Screen:
    """List the data that repairs, restores and upgrades have kept."""
    database = Database(session, group)
    return list_kept(database, _sets(database))


@change("postgresql discard")
@argument("group", GROUP)
@argument("label", TEXT)
@option("--node", NODE, "Delete only the data on this node.")
def discard(session: Session, group: str, label: str, node: str | None) -> Screen:
    """Delete kept data permanently."""
    database = Database(session, group)
    refuse_during_operation(database)
    refuse_during_upgrade(database)

    def delete_on(holder: str) -> None:
        database.job(holder, "restore.discard", label=label)

    return discard_kept(database, _sets(database), label, node, delete_on, may_be_last=label != STAGED)


def _sets(database: Database) -> list[dict[str, Any]]:
    found = (
        {"label": label, "node": node, **{name: each[name] for name in ("version", "size_bytes", "path")}}
        for node, state in node_states(database, sizes=True).items()
        for label, each in state["sets"].items()
    )
    return sorted(found, key=lambda each: each["label"])

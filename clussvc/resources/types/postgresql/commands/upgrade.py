"""``cluster postgresql update`` and ``cluster postgresql upgrade``: minor and major versions."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final, cast

from clussvc.plugin.commands.declaration import argument, change, flag, option
from clussvc.plugin.commands.kinds import (
    GROUP,
    NODE,
    NodePath,
    Number,
)
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, Session, UsageError
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.database import Database

STEP_S: Final = 300.0
"""How long the restart of each server may take, unless the user waits longer."""
_PROGRAMS: Final = option("--programs", NodePath("directory"), "The directory of the new programs on every node.")


@change("postgresql update")
@argument("group", GROUP)
@_PROGRAMS
def update(session: Session, group: str, programs: str | None) -> Screen:
    """Restart the servers with the installed minor version.

    The replicas restart first, one at a time, and the primary after one switchover. --dry-run shows the running and
    the installed versions.
    """
    limit_s = session.bounded_limit_s(STEP_S)
    step_s = None if limit_s is None else max(limit_s, STEP_S)
    screen = procedure.perform(session, requests.update(group, programs or "", step_s), has_limit=True)
    if screen.status == STATUS_PENDING:
        return screen
    database, data = Database(session, group), cast("Mapping[str, Any]", screen.data)
    cells = [
        (row["node"], database.node(row["node"])["role"], row["running"], row["installed"]) for row in data["nodes"]
    ]
    table = layout.table(("NODE", "ROLE", "RUNNING", "INSTALLED"), cells, session.paint)
    return replace(screen, text="\n".join([*table, screen.text]))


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
    copies it, and the old data are kept.
    """
    if rollback == (to is not None) or (programs if rollback else node):
        raise UsageError("Give either --to VERSION [--programs DIRECTORY] or --rollback [--node NODE].")
    if to is None:
        start = requests.roll_back_upgrade(group, node)
    else:
        start = requests.upgrade(group, to, programs or "", session.force)
    return procedure.perform(session, start, has_limit=True)

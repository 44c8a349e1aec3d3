"""``cluster postgresql adopt``: turns an existing database into a replicated group."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc.api.requests import Start
from clussvc.plugin.commands.declaration import argument, change, flag, option
from clussvc.plugin.commands.kinds import GROUP, NODE, NodePath, Number, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.creation import creation_changes

_DIRECTORY: Final = NodePath("directory")


@change("postgresql adopt")
@argument("group", GROUP)
@option("--data", _DIRECTORY, "The data directory of the existing database.")
@option("--address", Word("address"), "The floating IP address with its prefix length.")
@option("--node", NODE, "The node with the data, if several have a database in that directory.")
@option("--read", Word("address"), "A second address, for read-only clients.")
@option("--config", NodePath("file"), "Its postgresql.conf, if that is in an unusual place.")
@option("--folder", _DIRECTORY, "The new directory on every node.")
@option("--port", Number("port", 1, 65_535), "The TCP port, if it is to change.")
@option("--programs", _DIRECTORY, "The directory of PostgreSQL's programs on every node.")
@flag("--rollback", "Stop the group, and move the data back to where they came from.")
def adopt(session: Session, group: str, rollback: bool, read: str | None, **options: Any) -> Screen:
    """Turn an existing database into a replicated group.

    All nodes are checked first; with --dry-run, that also works while the database runs. The data are moved, not
    copied.
    """
    if rollback:
        return procedure.perform(session, requests.roll_back_adoption(group))
    if not options["data"] or not options["address"]:
        raise UsageError("Give --data and --address.")

    def start(details: Mapping[str, Any]) -> Start:
        detected = details.get("properties", {})
        folder, port = detected.get("Folder", ""), str(detected.get("Port", options["port"] or ""))
        creation = creation_changes(group, address=options["address"], read=read or "", folder=folder, port=port)
        return requests.adopt(group, creation=creation, force=session.force, **procedure.given_only(**options))

    return procedure.perform(session, start({}), has_limit=True, checked=start)

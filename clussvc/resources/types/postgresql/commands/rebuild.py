"""``cluster postgresql rebuild``: replaces the data of one replica."""

from __future__ import annotations

from clussvc import api
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.database import Database


def rebuild(session: Session, group: str, node: str) -> Screen:
    """Replace the data of a replica with new data from the primary or a backup.

    This needs --force. The properties CloneFrom and CloneRateMB of the replica apply.
    """
    # --timeout and --no-wait apply only to the copy, which begins when the operation has its first result.
    has_limit = session.timeout_s is not None
    start = requests.reinit(group, node)
    screen = procedure.perform(session, start, until=lambda row: has_limit and bool(row["result"]))
    if session.whatif:
        return screen
    database = Database(session, group)
    replica = database.node(node)
    is_online = database.await_online(session.call(api.group.instance(database.replica_group, replica["name"])))
    return procedure.with_text(screen, f"The replica on {replica['name']} has new data.") if is_online else screen

"""``cluster postgresql reinit``: replaces the data of one replica."""

from __future__ import annotations

from typing import Final

from clussvc import api
from cluster_cli.commands.declaration import argument, change
from cluster_cli.commands.kinds import (
    GROUP,
    NODE,
)
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.render import Screen
from cluster_cli.session import Session, WaitState

OUT_OF_SYNC_TIMEOUT_S: Final = 30.0


@change("postgresql reinit")
@argument("group", GROUP)
@argument("node", NODE)
def reinit(session: Session, group: str, node: str) -> Screen:
    """Replace the data of a replica with new data from the primary or a backup.

    This needs --force. The properties CloneFrom and CloneRateMB of the replica apply.
    """
    database = Database(session, group)
    node, instance = (database.node(node)[key] for key in ("name", "group"))
    if node == database.owner:
        raise failure(f"{database.group} is on {node}. Move it first with 'cluster group move'.", "bad-argument")
    if not database.primary_node and not database.properties().get("Standby"):
        raise failure(f"{database.group} has no primary, so the data on {node} may be needed. Start it first.")
    found = database.job(node, "replica.inspect")
    if found["obstacle"]:
        raise failure(f"{node}: {found['obstacle']}.", "not-supported")
    if not instance or not found["code"]:
        wal = database.properties().get("WalFolder") or "its WAL directory"
        raise failure(
            f"{node} has no replica's data to replace. To build it, make sure that {found['data']}, {wal} and the"
            f" tablespace directories are empty there, and start the group {database.replica_group!r}.",
            "no-data",
        )
    effect = f"The data in {found['data']} on {node} would be deleted and replaced."
    session.require_force(effect)
    result = {"group": database.group, "node": node}
    if session.whatif:
        return Screen(text=effect, data=result)
    database.change_group("offline", instance)
    try:
        _await_out_of_sync(database, node)
        database.set({"Discard": found["code"]})
    finally:
        session.change(api.group.online(instance))
    session.clear_notes()
    done = database.await_group("online", instance, optional=True)
    return Screen(text=f"The replica on {node} {'has new data' if done else 'is being rebuilt'}.", data=result)


def _await_out_of_sync(database: Database, node: str) -> None:
    """Wait until no commit depends on the node's data."""

    def poll() -> WaitState:
        database.refresh()
        return WaitState.PENDING if database.node(node)["in_sync"] else WaitState.DONE

    if database.session.wait(poll, OUT_OF_SYNC_TIMEOUT_S) is not WaitState.DONE:
        raise failure(f"{node} is still needed as a synchronous replica, so its data were kept. Start another replica.")

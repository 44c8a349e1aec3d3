"""The replacement of one replica's data. It ends when the replica has been started, and begins to copy."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.operations.cluster import Outcome, WaitState
from clussvc.operations.kind import Kind, Plan, Planner, Step
from clussvc.operations.kinds.postgresql import groups
from clussvc.operations.kinds.postgresql.database import database_of, failure, lock_database
from clussvc.operations.kinds.postgresql.reports import set_outcome
from clussvc.operations.run import Run

OUT_OF_SYNC_TIMEOUT_S: Final = 30.0


def plan(cluster: Planner, group: str, node: str) -> Plan:
    """Check that the node has data that nothing depends on."""
    database = lock_database(cluster, group)
    node, instance = (database.node(node)[key] for key in ("name", "group"))
    if node == database.owner:
        raise failure(f"{database.group} is on {node}. Move it first with 'cluster group move'.", "bad-argument")
    if not database.primary_node and not database.properties().get("Standby"):
        raise failure(f"{database.group} has no primary, so the data on {node} may be needed. Start it first.")
    replica = database.job(node, "replica.inspect")
    if replica["obstacle"]:
        raise failure(f"{node}: {replica['obstacle']}.", "not-supported")
    if not instance or not replica["code"]:
        wal = database.properties().get("WalFolder") or "its WAL directory"
        raise failure(
            f"{node} has no replica's data to replace. To build it, make sure that {replica['data']}, {wal} and the"
            f" tablespace directories are empty there, and start the group {database.replica_group!r}.",
            "no-data",
        )
    effect = f"The data in {replica['data']} on {node} would be deleted and replaced."
    return Plan(
        description=f"reinitialisation of the replica of {database.group} on {node}",
        steps=[(stop_replica, None), (discard_data, replica["code"])],
        state={"group": database.group, "node": node, "instance": instance},
        risks=[effect],
        notes=[effect],
        details={"group": database.group, "node": node},
    )


def stop_replica(run: Run, _: None) -> None:
    """Stop the replica, and wait until no commit depends on its data."""
    database, node = database_of(run), run.state["node"]
    if node == database.owner:
        raise failure(f"{database.group} has moved to {node}, so its data were kept.", "bad-argument")
    run.save(stopped=True)
    groups.stop(run, database, run.state["instance"])

    def poll() -> Outcome:
        database.refresh()
        reason = f"{node} is still needed as a synchronous replica, so its data were kept. Start another replica."
        return Outcome(WaitState.PENDING if database.node(node)["in_sync"] else WaitState.DONE, reason)

    groups.require(run.wait(poll, OUT_OF_SYNC_TIMEOUT_S))


def discard_data(run: Run, code: str) -> None:
    """Allow the replica to replace its data."""
    database, node = database_of(run), run.state["node"]
    run.change(database.change_of({"Discard": code}))
    set_outcome(run, {"group": database.group, "node": node}, f"The replica on {node} is being rebuilt.")


def start_replica(run: Run) -> None:
    """Start the replica again, with or without its data."""
    if run.state.get("stopped"):
        run.change(api.group.online(run.state["instance"]))


_STEPS: Final = (Step(stop_replica), Step(discard_data, point_of_no_return="Repeat the command."))
KINDS: Final = (Kind(api.postgresql.reinit, plan, _STEPS, start_replica),)

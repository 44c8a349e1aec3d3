"""The replacement of one replica's data. Unlike a rebuild, it deletes the old data."""

from __future__ import annotations

from typing import Any, Final

from clussvc import api
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations.rebuild import (
    await_copy,
    check_dispensable,
    move_readers,
    start_replica,
    stop_and_await_removal,
)
from clussvc.plugin.replica_admin.operations.replica_set import failure, start_time
from clussvc.plugin.replica_admin.operations.reports import set_outcome
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.database import database_of, lock_database


def plan(cluster: Planner, group: str, node: str) -> Plan:
    """Check that the node has data that nothing depends on."""
    database = lock_database(cluster, group)
    node, instance = (database.node(node)[key] for key in ("name", "group"))
    warnings = check_dispensable(database, node)
    replica = database.job(node, "replica.inspect")
    if replica["obstacle"]:
        raise failure(f"{node}: {replica['obstacle']}.", "not-supported")
    is_restored = replica.get("is_restored")
    if not instance or not (replica["code"] or is_restored):
        wal = database.properties().get("WalFolder") or "its WAL directory"
        raise failure(
            f"{node} has no replica's data to replace. To build it, make sure that {replica['data']}, {wal} and the"
            f" tablespace directories are empty there, and start the group {database.replica_group!r}.",
            "no-data",
        )
    effect = f"The data in {replica['data']} on {node} would be deleted and replaced."
    replacement: tuple[Action, Any] = (discard_data, replica["code"])
    if is_restored:
        effect = f"The restored backup in {replica['data']} on {node} would be set aside and replaced."
        replacement = (keep_restored_data, None)
    steps: list[tuple[Action, Any]] = [(move_readers, None), (stop_replica, None), replacement, (copy_data, None)]
    return Plan(
        description=f"reinitialisation of the replica of {database.group} on {node}",
        steps=steps,
        state={"group": database.group, "node": node, "instance": instance},
        risks=[effect, *warnings],
        warnings=warnings,
        notes=[effect],
        details={"group": database.group, "node": node},
    )


def stop_replica(run: Run, _: None) -> None:
    """Stop the replica, and wait until no commit depends on its data."""
    stop_and_await_removal(run, database_of(run))


def discard_data(run: Run, code: str) -> None:
    """Allow the replica to replace its data, and start it."""
    database, node = database_of(run), run.state["node"]
    if run.state["stopped"]:
        run.change_many([database.change_of({"Discard": code}), api.group.online(run.state["instance"])], stopped=False)
    set_outcome(run, {"group": database.group, "node": node}, f"The replica on {node} is being rebuilt.")


def keep_restored_data(run: Run, _: None) -> None:
    """Set aside a restored backup that was never promoted, and start the replica. It may exist nowhere else."""
    database, node, label = database_of(run), run.state["node"], f"before-reinit-{start_time(run)}"
    if run.state["stopped"]:
        database.job(node, "restore.set_aside", journal={"use": "", "keep_as": label, "in_sync": [], "owner": ""})
        run.progress(f"The restored backup on {node} is kept as {label}.")
        run.change(api.group.online(run.state["instance"]), stopped=False)
    set_outcome(run, {"group": database.group, "node": node, "kept": label}, f"The replica on {node} is being rebuilt.")


def copy_data(run: Run, _: None) -> None:
    """Wait until the replica is online, and report the progress of its copy."""
    group, node = run.state["group"], run.state["node"]
    await_copy(run, lambda: _report_copy(run, group, node))
    set_outcome(run, {"group": group, "node": node}, f"The replica on {node} has new data.")


def _report_copy(run: Run, group: str, node: str) -> None:
    for server in run.call(api.group.health(group))["database"]["nodes"]:
        if server["node"] == node and server["clone_percent"] is not None:
            run.progress(f"Copying the data to {node}: {server['clone_percent'] // 10 * 10}%...")


_STEPS: Final = (
    Step(move_readers, label="move the replica's readers", on_node=True),
    Step(stop_replica, on_node=True),
    Step(discard_data),
    Step(keep_restored_data, on_node=True),
    Step(copy_data, on_node=True),
)
KINDS: Final = (Kind(requests.reinit, plan, _STEPS, start_replica),)

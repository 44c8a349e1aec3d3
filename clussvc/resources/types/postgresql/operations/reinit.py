"""The replacement of one replica's data.

It has no point of no return, because a copy can take hours, and a cancellation must be able to release the locks. The
replica then goes on copying by itself.
"""

from __future__ import annotations

import contextlib
from typing import Any, Final

from clussvc import api
from clussvc.model.operations import OPERATIONS_LEVEL
from clussvc.operations import waits
from clussvc.operations.cluster import Failed, Outcome, WaitState
from clussvc.operations.kind import Action, Kind, Plan, Planner, Step
from clussvc.operations.run import Run
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations import groups
from clussvc.resources.types.postgresql.operations.database import database_of, failure, lock_database, start_time
from clussvc.resources.types.postgresql.operations.reports import set_outcome

OUT_OF_SYNC_TIMEOUT_S: Final = 30.0
MOVE_TIMEOUT_S: Final = 60.0
ROUND_MS: Final = 3_000
"""How often the progress of the copy is queried."""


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
    warnings = []
    if set(database.names("in_sync")) - {database.owner} == {node}:
        warnings.append(f"{node} has the last replica in sync. Until one is again, {database.group} cannot fail over.")
    steps: list[tuple[Action, Any]] = [(move_readers, None), (stop_replica, None), replacement]
    # A client that runs the steps itself could not return before their end, as --no-wait requires.
    if cluster.call(api.cluster.version()).get("level", 0) >= OPERATIONS_LEVEL:
        steps.append((copy_data, None))
    return Plan(
        description=f"reinitialisation of the replica of {database.group} on {node}",
        steps=steps,
        state={"group": database.group, "node": node, "instance": instance},
        risks=[effect, *warnings],
        warnings=[f"Warning: {warning}" for warning in warnings],
        notes=[effect, *(f"Warning: {warning}" for warning in warnings)],
        details={"group": database.group, "node": node},
    )


def move_readers(run: Run, _: None) -> None:
    """Move the groups that would fail without the replica. One that cannot move does not prevent the repair."""
    database, moved = database_of(run), run.state.get("moved", [])
    users = [user for row in run.call(api.group.restart_steps(run.state["instance"])) for user in row["move_first"]]
    for user in users:
        if user == database.group or user in moved:
            continue
        run.progress(f"Moving resource group '{user}' away from {run.state['node']}...")
        try:
            target = run.call(api.node.best_target(user)) or None
            run.change(api.group.move(user, target), moved=[*moved, user])
        except Failed as failed:
            run.progress(f"'{user}' was not moved: {failed.message}")
        moved = run.state.get("moved", [])
    if moved:
        waits.wait_until_online(run, moved, MOVE_TIMEOUT_S)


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
    group, node, instance = (run.state[key] for key in ("group", "node", "instance"))
    run.progress(f"Rebuilding the replica on {node}. From here on, a cancellation ends only the wait.")
    while True:
        answer = run.call(api.cluster.progress("group online", [instance], ROUND_MS))
        if not waits.rows_of(run, [instance])[0]["wanted"]:
            raise failure(f"{instance} was taken offline before it was rebuilt. Start it to continue.")
        if answer["progress"] == "done":
            break
        if answer["final"]:
            raise failure(f"{instance} did not come online: {answer['why']}")
        with contextlib.suppress(Failed):
            _report_copy(run, group, node)
        run.sleep(waits.PAUSE_S)
    set_outcome(run, {"group": group, "node": node}, f"The replica on {node} has new data.")


def _report_copy(run: Run, group: str, node: str) -> None:
    for server in run.call(api.group.health(group))["database"]["nodes"]:
        if server["node"] == node and server["clone_percent"] is not None:
            run.progress(f"Copying the data to {node}: {server['clone_percent'] // 10 * 10}%...")


def start_replica(run: Run) -> None:
    """Start the replica again if it has kept its data."""
    if run.state.get("stopped"):
        run.change(api.group.online(run.state["instance"]))


_STEPS: Final = (Step(move_readers), Step(stop_replica), Step(discard_data), Step(keep_restored_data), Step(copy_data))
KINDS: Final = (Kind(requests.reinit, plan, _STEPS, start_replica),)

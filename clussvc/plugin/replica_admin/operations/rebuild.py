"""The rebuild of one replica, and the steps that a type's own variant can share.

It has no point of no return, because a copy can take hours, and a cancellation must be able to release the locks. The
replica then goes on copying by itself.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, Outcome, WaitState
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin import requests
from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet, failure, require, start_time

OUT_OF_SYNC_TIMEOUT_S: Final = 30.0
MOVE_TIMEOUT_S: Final = 60.0
ROUND_MS: Final = 3_000
"""How often the progress of the copy is queried."""


def plan(cluster: Planner, group: str, node: str) -> Plan:
    """Check that the node has data that nothing depends on."""
    replicas = ReplicaSet(cluster, group)
    for name in (replicas.group, replicas.replica_group):
        cluster.lock("group", name)
    node, instance = (replicas.node(node)[key] for key in ("name", "group"))
    warnings = check_dispensable(replicas, node)
    if not instance:
        raise failure(f"{node} runs no replica of {replicas.group}. Start the group {replicas.replica_group!r}.")
    directory = replicas.data_job(node, "inspect_directory")
    effect = f"The data in {directory} on {node} would be set aside, and copied anew from the primary."
    return Plan(
        description=f"rebuild of the replica of {replicas.group} on {node}",
        steps=[(move_readers, None), (stop_replica, None), (set_data_aside, None), (copy_data, None)],
        state={"group": replicas.group, "node": node, "instance": instance},
        risks=[effect, *warnings],
        warnings=warnings,
        details={"group": replicas.group, "node": node},
    )


def check_dispensable(replicas: ReplicaSet, node: str) -> list[str]:
    """Fail if the service may need the data on the node. Return the warnings."""
    if node == replicas.owner:
        raise failure(f"{replicas.group} is on {node}. Move it first with 'cluster group move'.", "bad-argument")
    if not replicas.primary_node and not replicas.properties().get("Standby"):
        raise failure(f"{replicas.group} has no primary, so the data on {node} may be needed. Start it first.")
    if set(replicas.names("in_sync")) - {replicas.owner} == {node}:
        return [f"{node} has the last replica in sync. Until one is again, {replicas.group} cannot fail over."]
    return []


def move_readers(run: Run, _: None) -> None:
    """Move the groups that would fail without the replica. One that cannot move does not prevent the repair."""
    moved = run.state.get("moved", [])
    users = [user for row in run.call(api.group.restart_steps(run.state["instance"])) for user in row["move_first"]]
    if not moved and set(users) <= {run.state["group"]}:
        run.skip("No group depends on this replica.")
    for user in users:
        if user == run.state["group"] or user in moved:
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
    stop_and_await_removal(run, ReplicaSet(run, run.state["group"]))


def stop_and_await_removal(run: Run, replicas: ReplicaSet) -> None:
    """Do the work of :func:`stop_replica`."""
    node, instance = run.state["node"], run.state["instance"]
    if node == replicas.owner:
        raise failure(f"{replicas.group} has moved to {node}, so its data were kept.", "bad-argument")
    run.save(stopped=True)
    run.change(api.group.offline(instance))
    require(waits.wait_for(run, "group offline", [instance], None))

    def poll() -> Outcome:
        replicas.refresh()
        reason = f"{node} is still needed as a synchronous replica, so its data were kept. Start another replica."
        return Outcome(WaitState.PENDING if replicas.node(node)["in_sync"] else WaitState.DONE, reason)

    require(run.wait(poll, run.waits().outlasting_s(OUT_OF_SYNC_TIMEOUT_S)))


def set_data_aside(run: Run, _: None) -> None:
    """Keep the replica's data, and start it without them."""
    group, node, instance = (run.state[key] for key in ("group", "node", "instance"))
    label = f"before-rebuild-{start_time(run)}"
    if run.state["stopped"]:
        ReplicaSet(run, group).data_job(node, "set_aside", label=label)
        run.progress(f"The old data on {node} are kept as {label}.")
        run.change_many([api.group.clear_failures(instance), api.group.online(instance)], stopped=False)
    run.set_result(group=group, node=node, kept=label, summary=f"The replica on {node} is being rebuilt.")


def copy_data(run: Run, _: None) -> None:
    """Wait until the replica is online."""
    await_copy(run, lambda: None)
    group, node, label = run.state["group"], run.state["node"], f"before-rebuild-{start_time(run)}"
    summary = f"The replica on {node} has new data. Its old data are kept as {label}."
    run.set_result(group=group, node=node, kept=label, summary=summary)


def await_copy(run: Run, report_progress: Callable[[], None]) -> None:
    """Wait without a limit until the replica is online."""
    node, instance = run.state["node"], run.state["instance"]
    run.progress(f"Rebuilding the replica on {node}. The rebuild continues even if you cancel the operation.")
    while True:
        answer = run.call(api.cluster.progress("group online", [instance], ROUND_MS))
        if not waits.rows_of(run, [instance])[0]["wanted"]:
            raise failure(f"{instance} was taken offline before it was rebuilt. Start it to continue.")
        if answer["progress"] == "done":
            return
        if answer["final"]:
            raise failure(f"{instance} did not come online: {answer['why']}")
        with contextlib.suppress(Failed):
            report_progress()
        run.sleep(waits.PAUSE_S)


def start_replica(run: Run) -> None:
    """Start the replica again if it has kept its data."""
    if run.state.get("stopped"):
        run.change(api.group.online(run.state["instance"]))


_STEPS: Final = (
    Step(move_readers, label="move the replica's readers", on_node=True),
    Step(stop_replica, on_node=True),
    Step(set_data_aside, on_node=True),
    Step(copy_data, on_node=True),
)
KINDS: Final = (Kind(requests.rebuild, plan, _STEPS, start_replica),)

"""What the restart of an instance with a replica needs: its primary moves away first, and it must catch up.

A primary whose move would lose data stays on its node, and is stopped during the restart.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.rolling.instances import Instance, instances_of
from clussvc.api.engine.rolling.state import REPLICAS, PostponedRestart, including
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.model.resources.data.data_risks import DATA_LOST

IN_SYNC_FOR_S: Final = 1.0
"""How long the replicas must stay in sync. The primary polls them, so its report can be older than a quick restart."""


def move_users_away(run: Run, parent: str, instance: Instance, limit_s: float | None) -> None:
    """Move or stop the groups that would fail without the instance, such as a database's primary. Raises Failed."""
    name = instance.group

    def users() -> tuple[str, ...]:
        latest = next((other for other in instances_of(run, parent) if other.group == name), instance)
        return latest.move_first

    state = REPLICAS.load(run)
    if state.instance != name:
        in_sync = _in_sync(run, parent)
        if in_sync or users() or state.moved or state.stopped or not state.instance:
            state = replace(state, instance=name, in_sync=in_sync, moved=(), stopped=())
            REPLICAS.save(run, state)
    for user in including(state.moved, *users()):
        if user not in state.moved and must_stay(run, user):
            run.progress(f"Stopping resource group '{user}' on {instance.node}, because a move would lose data...")
            rows = run.call(api.resource.status())
            wanted = [row["name"] for row in rows if row["group"] == user and row["persistent"]]
            state = replace(state, stopped=including(state.stopped, user), to_start=including(state.to_start, *wanted))
            REPLICAS.change(run, api.group.offline(user), state)
            continue
        if user not in state.moved:
            run.progress(f"Moving resource group '{user}' away from {instance.node}...")
            state = replace(state, moved=(*state.moved, user))
            REPLICAS.change(run, move_away(run, user), state)
        _require(waits.wait_until_online(run, [user], limit_s))
    if state.to_start:
        _require(waits.wait_for(run, "group offline", state.stopped, limit_s))
    staying = users()
    if staying:
        problem = f"No other node took over {', '.join(staying)}, which would fail while {instance.label} restarts"
        reason = waits.rows_of(run, staying)[0].get("because")
        if reason:
            problem += f" ({reason})"
        _require(Outcome(WaitState.FAILED, f"{problem}. Remove the cause, or take it offline first."))
    if state.moved and not state.stopped:
        await_in_sync(run, parent, state.in_sync, limit_s)


def must_stay(cluster: Cluster, group: str) -> bool:
    """Return whether a move of the group would lose data that a stop keeps."""
    return _loses_data(cluster, move_away(cluster, group)) and not _loses_data(cluster, api.group.offline(group))


def _loses_data(cluster: Cluster, change: Change) -> bool:
    try:
        cautions = cluster.call(api.configuration.suppose([change]))["impact"]["warnings"]
    except Failed:
        return False  # The change itself is refused for the same reason, in its own words.
    return any(caution["code"] == DATA_LOST for caution in cautions)


def start_stopped_users(run: Run) -> None:
    """Start the groups that were stopped in place of a move."""
    state = REPLICAS.load(run)
    if state.to_start:
        starts = api.cluster.change_many([api.resource.online(name) for name in state.to_start])
        REPLICAS.change(run, starts, replace(state, to_start=()))


def await_stopped_users(run: Run, parent: str, instance: str, limit_s: float | None) -> None:
    """Wait until the groups that were stopped for this instance serve again, with their replicas. Raises Failed."""
    state = REPLICAS.load(run)
    if state.stopped and state.instance == instance:
        _require(waits.wait_until_online(run, state.stopped, limit_s))
        await_in_sync(run, parent, state.in_sync, limit_s)


def plan_server_restarts(run: Run, parent: str, instance: Instance) -> list[str]:
    """Return the replicas of the instance that must restart after their reload.

    If a switchover cannot apply the values, the state gets the replica among those whose primary restarts ``in_place``.
    """
    if not instance.reloads:
        return []
    names = []
    for restart in run.call(api.deployment.server_restarts(instance.group)):
        is_primary = restart["primary_group"] in instance.move_first
        stays = restart["after_primary"] or (is_primary and len(instances_of(run, parent)) == 1)
        if stays:
            postponed = PostponedRestart(
                instance=instance.group,
                node=instance.node,
                primary=restart["primary"],
                primary_group=restart["primary_group"],
            )
            state = REPLICAS.load(run)
            REPLICAS.save(run, replace(state, in_place={**state.in_place, restart["replica"]: postponed}))
        if restart["now"] and not (stays and is_primary):
            names.append(restart["replica"])
    return names


def restart_primary(run: Run, parent: str, primary: str, group: str, limit_s: float | None) -> None:
    """Restart a primary on its node, once, and wait for the replicas that were in sync. Raises Failed."""
    state = REPLICAS.load(run)
    if primary not in state.primaries:
        row = waits.rows_of(run, [group])[0]
        if row["state"] == "Offline":
            return
        state = replace(state, primaries={**state.primaries, primary: _in_sync(run, parent)})
        run.progress(f"Restarting '{primary}' on {row['node']}, because a switchover cannot apply the change...")
        REPLICAS.change(run, api.resource.restart(primary), state)
    _require(waits.wait_until_online(run, [group], limit_s))
    await_in_sync(run, parent, state.primaries[primary], limit_s)


def _in_sync(run: Run, parent: str) -> tuple[str, ...]:
    return tuple(instance.group for instance in instances_of(run, parent) if instance.in_sync)


def move_away(cluster: Cluster, group: str) -> Change:
    """Return the move of a group to the best other node."""
    return api.group.move(group, cluster.call(api.node.best_target(group)) or None)


def await_in_sync(run: Run, parent: str, instances: Collection[str], limit_s: float | None) -> None:
    """Wait until the replicas of these instances are connected to the current primary and in sync with it."""
    since_s = run.now_s()

    def poll() -> Outcome:
        nonlocal since_s
        awaited = [instance for instance in instances_of(run, parent) if instance.group in instances]
        late = [instance.node for instance in awaited if not (instance.in_sync and instance.connected)]
        if late:
            since_s = run.now_s()
            return Outcome(WaitState.PENDING, f"The replica on {late[0]} is not in sync again yet.")
        state = WaitState.DONE if run.now_s() - since_s >= IN_SYNC_FOR_S else WaitState.PENDING
        return Outcome(state, "The replicas have only just come back in sync.")

    if instances:
        _require(run.wait(poll, limit_s))


def _require(outcome: Outcome) -> None:
    waits.require(outcome, "", "replica-not-ready")

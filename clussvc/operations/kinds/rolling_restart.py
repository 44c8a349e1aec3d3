"""The restart of a group or a resource. The instances of a parallel group restart one at a time if they can.

No step has an undo. After a failure or a cancellation, the remaining instances are not restarted.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.owners import Owner
from clussvc.operations import waits
from clussvc.operations.cluster import POLL_INTERVAL_S, Cluster, Failed, Outcome, WaitState
from clussvc.operations.kind import Action, Kind, Plan, Planner, Step
from clussvc.operations.run import Run

IN_SYNC_FOR_S: Final = 1.0
"""How long the replicas must stay in sync. The primary polls them, so its report can be older than a quick restart."""
STABLE_FOR_S: Final = 2.0
"""How long a restarted instance must stay online. A program with a bad command line is online until it exits."""
INCOMPLETE: Final = "restart-incomplete"
"""The error code of a restart that was made, but whose groups have failed or are not online yet."""

Row = Mapping[str, Any]


def plan_group(cluster: Planner, name: str, step_limit_s: float | None = 300) -> Plan:
    """Plan the restart of a group or of one instance."""
    return _plan(cluster, "group", name, step_limit_s)


def plan_resource(cluster: Planner, name: str, step_limit_s: float | None = 300) -> Plan:
    """Plan the restart of a resource or of one instance."""
    return _plan(cluster, "resource", name, step_limit_s)


def _plan(cluster: Planner, kind: str, name: str, step_limit_s: float | None) -> Plan:
    if step_limit_s is not None and not step_limit_s >= 0:
        raise Failed(87, "The limit of a step must be 0 s or more.", "bad-argument")
    if cluster.call(api.cluster.version()).get("level_max", 0) < 2:
        message = "The answering node runs an earlier release, which cannot restart; stop and start it instead."
        raise Failed(50, message, "not-supported")
    row = cluster.call(Owner.of(kind, name).status())[0]
    name, group = row["name"], row["name" if kind == "group" else "group"]
    cluster.lock("group", waits.rows_of(cluster, [group])[0]["instance_of"] or group)
    instances = cluster.call(api.group.restart_steps(group))
    if instances:
        return _plan_instances(cluster, kind, row, group, instances)
    changes = [_restart_of(kind, name)]
    return Plan(
        description=f"restart of {kind} '{name}'",
        steps=[(restart_alone, {"kind": kind, "name": name, "group": group})],
        risks=_risks(cluster, changes),
        changes=changes,
    )


def _plan_instances(cluster: Planner, kind: str, row: Row, parent: str, instances: Sequence[Row]) -> Plan:
    names = {instance["group"]: instance["group"] for instance in instances}
    if kind == "resource":
        names = {member["group"]: member["name"] for member in row["instances"] or [row] if member["persistent"]}
    instances = [instance for instance in instances if instance["group"] in names]
    if not instances:
        raise Failed(5004, f"Resource '{row['name']}' is offline; bring it online instead.", "not-running")
    joint = [restart for instance in instances for restart in instance.get("together", ())]
    joint = [restart for restart in joint if kind == "group" or restart["resources"].keys() & names.values()]
    steps: list[tuple[Action, Any]] = []
    changes: list[Change] = []
    risks, notes = [], []
    if joint and row["instances"]:
        together = _plan_together(cluster, joint)
        steps.append((restart_together, together))
        changes += map(api.resource.restart, together["resources"])
        notes.append(together["announcement"])
        instances = instances if kind == "group" else []
    elif joint:
        changed = ", ".join(joint[0]["properties"])
        risks.append(f"'{row['name']}' will not serve until all other hosts have restarted to apply {changed}.")
    for instance in instances:
        name = names[instance["group"]]
        planned = {key: instance[key] for key in ("group", "node", "online", "in_sync", "move_first")}
        steps.append((restart_instance, planned | {"kind": kind, "name": name, "parent": parent}))
        for user in instance["move_first"]:
            cluster.lock("group", user)
        if cluster.is_preview:
            own = [*(_move_away(cluster, user) for user in instance["move_first"]), _restart_of(kind, name)]
            changes += own
            risks += _risks(cluster, own)
    return Plan(
        description=f"rolling restart of {kind} '{row['name']}'",
        steps=steps,
        risks=[*dict.fromkeys(risks)],
        warnings=_last_host_warnings(instances),
        notes=notes + _preview_notes(instances),
        changes=changes,
    )


def _plan_together(cluster: Planner, joint: Sequence[Row]) -> dict[str, Any]:
    """Return the parameter of the step that restarts all resources that must agree on a changed setting."""
    groups = {name: group for restart in joint for name, group in restart["resources"].items()}
    for row in waits.rows_of(cluster, sorted(set(groups.values()))):
        cluster.lock("group", row["instance_of"] or row["name"])
    for restart in joint:
        if restart["obstacle"]:
            raise Failed(87, f"{restart['obstacle']} Nothing was restarted.", "restart-stopped")
    changed = ", ".join(dict.fromkeys(name for restart in joint for name in restart["properties"]))
    announcement = (
        f"All hosts must agree on {changed}, so these restart together, without draining: {', '.join(groups)}. "
        "No client is served until they are back, and open connections may break."
    )
    return {"resources": groups, "announcement": announcement}


def _risks(cluster: Planner, changes: Sequence[Change]) -> list[str]:
    if cluster.is_preview:
        with contextlib.suppress(Failed):  # The change itself is refused for the same reason, in its own words.
            warnings = cluster.call(api.configuration.suppose([*changes]))["impact"]["warnings"]
            return [warning["text"] for warning in warnings if warning["risky"]]
    return []


def _last_host_warnings(instances: Sequence[Row]) -> list[str]:
    return [
        f"No other host of {farm} can take over from {instance['node']}, so the restart may turn clients away. "
        "To see why: nlb health"
        for instance in instances
        for farm in instance.get("last_host_of", ())
    ]


def _preview_notes(instances: Sequence[Row]) -> list[str]:
    """Say in what a real rolling restart can differ from its preview."""
    if not instances[1:]:
        return []
    notes = [f"The instances would restart one at a time: {', '.join(instance['node'] for instance in instances)}."]
    notes += [
        f"The instance on {instance['node']} is not online. If it does not start, the restart ends there."
        for instance in instances
        if not instance["online"]
    ]
    users = dict.fromkeys(user for instance in instances for user in instance["move_first"])
    if users:
        notes.append(
            f"The real targets of {', '.join(users)} can differ: each is chosen just before the move, from the "
            "nodes that are ready then. A group moves again if the instance on its new node has yet to restart."
        )
    return notes


def restart_alone(run: Run, planned: Row) -> None:
    """Restart a failover group, or a resource of one."""
    run.progress(f"Restarting {planned['kind']} '{planned['name']}'...")
    waits.require(_restart_once(run, planned), "", INCOMPLETE)


def restart_together(run: Run, planned: Row) -> None:
    """Restart in one change all resources that must agree on a changed setting."""
    groups = planned["resources"]
    if not run.state.get("restarted_together"):
        run.progress(planned["announcement"])
        run.change_many([api.resource.restart(name) for name in groups], restarted_together=True)
    instances = sorted(set(groups.values()))
    waits.require(waits.wait_until_online(run, instances, _limit_s(run)), "", INCOMPLETE)
    waits.require(_stays_online(run, instances), "", INCOMPLETE)


def restart_instance(run: Run, planned: Row) -> None:
    """Restart one instance, and wait until it serves as before."""
    if run.state.get("instance") != planned["group"]:
        in_sync = [row["group"] for row in run.call(api.group.restart_steps(planned["parent"])) if row["in_sync"]]
        run.save(instance=planned["group"], in_sync=in_sync, moved=[])
    if run.state.get("restarted") != planned["group"]:
        _move_users_away(run, planned)
        run.progress(f"Restarting '{planned['name']}' on {planned['node']}...")
    _require(_restart_once(run, planned))
    _require(_stays_online(run, [planned["group"]]))
    # A replica that had failed must catch up too, before one of those that are in sync stops.
    if planned["in_sync"] or (run.state["in_sync"] and not planned["online"]):
        _await_in_sync(run, planned["parent"], [planned["group"]])


def _move_users_away(run: Run, planned: Row) -> None:
    """Move the groups that would fail without the instance, such as the primary of a database."""

    def users() -> list[str]:
        rows = run.call(api.group.restart_steps(planned["parent"]))
        return [*next((row for row in rows if row["group"] == planned["group"]), planned)["move_first"]]

    for user in dict.fromkeys([*run.state["moved"], *users()]):
        if user not in run.state["moved"]:
            run.progress(f"Moving resource group '{user}' away from {planned['node']}...")
            run.change(_move_away(run, user), moved=[*run.state["moved"], user])
        _require(waits.wait_until_online(run, [user], _limit_s(run)))
    if staying := users():
        problem = f"No other node took over {', '.join(staying)}, which would fail while '{planned['name']}' restarts"
        _require(Outcome(WaitState.FAILED, f"{problem}; take it offline first."))
    if run.state["moved"]:
        _await_in_sync(run, planned["parent"], run.state["in_sync"])


def _restart_once(run: Run, planned: Row) -> Outcome:
    """Restart, unless an interrupted run of the step has, and wait for the group and its firm dependents."""
    group = planned["group"]
    if run.state.get("restarted") != group:
        source = waits.rows_of(run, [group])[0]["node"]
        dependents = waits.online_dependents(run, [group])
        run.change(_restart_of(planned["kind"], planned["name"]), restarted=group, source=source, dependents=dependents)
    return waits.wait_until_restarted(run, group, run.state["source"], run.state["dependents"], _limit_s(run))


def _stays_online(run: Run, instances: Sequence[str]) -> Outcome:
    """Watch instances that have just come online, and fail as soon as one fails or stops."""
    until_s = run.now_s() + STABLE_FOR_S
    known_ms: dict[str, int] = {}
    while True:
        for instance in instances:
            row: Row = next(iter(run.call(api.group.restart_steps(instance))), {})
            failed_ms = row.get("failed_ms", 0)  # Release 0.3.0 does not report failures here.
            has_failed = failed_ms > known_ms.setdefault(instance, failed_ms)
            if has_failed or not row.get("online"):
                cause = row["failure"] if has_failed else waits.wait_for(run, "group online", [instance], 0).reason
                problem = f"'{instance}' did not stay online after its restart."
                return Outcome(WaitState.FAILED, f"{problem} {cause.rstrip('.')}.")
        if run.now_s() >= until_s:
            return Outcome(WaitState.DONE)
        run.sleep(POLL_INTERVAL_S)


def _await_in_sync(run: Run, parent: str, instances: Collection[str]) -> None:
    """Wait until the replicas of these instances are connected to the current primary and in sync with it."""
    since_s = run.now_s()

    def poll() -> Outcome:
        nonlocal since_s
        rows = (row for row in run.call(api.group.restart_steps(parent)) if row["group"] in instances)
        late = [row["node"] for row in rows if not (row["in_sync"] and row["connected"])]
        if late:
            since_s = run.now_s()
            return Outcome(WaitState.PENDING, f"The replica on {late[0]} is not in sync again yet.")
        state = WaitState.DONE if run.now_s() - since_s >= IN_SYNC_FOR_S else WaitState.PENDING
        return Outcome(state, "The replicas have only just come back in sync.")

    if instances:
        _require(run.wait(poll, _limit_s(run)))


def _move_away(cluster: Cluster, group: str) -> Change:
    return api.group.move(group, cluster.call(api.node.best_target(group)) or None)


def _restart_of(kind: str, name: str) -> Change:
    return api.group.restart(name) if kind == "group" else api.resource.restart(name)


def _limit_s(run: Run) -> float | None:
    limit_s: float | None = run.arguments["step_limit_s"]
    return limit_s


def _require(outcome: Outcome) -> None:
    waits.require(outcome, "The remaining instances were not restarted.", "restart-stopped")


_STEPS: Final = (Step(restart_alone), Step(restart_together), Step(restart_instance))
KINDS: Final = (
    Kind(api.group.rolling_restart, plan_group, _STEPS),
    Kind(api.resource.rolling_restart, plan_resource, _STEPS),
)

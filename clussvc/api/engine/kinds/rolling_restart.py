"""The restart of a group or a resource. The instances of a parallel group restart one at a time if they can.

No step has an undo. After a failure or a cancellation, the remaining instances are not restarted.
"""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, Outcome
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.rolling import health, replicas
from clussvc.api.engine.rolling.instances import Lost, Rollout
from clussvc.api.engine.rolling.state import ROLLOUT
from clussvc.api.engine.rolling.turn import release_instances, take_turn
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.api.support.owners import Owner
from clussvc.model.facts.resources.reports import with_result
from clussvc.model.programs.task_runs import TASK_RUNNING
from clussvc.model.security.risks import Risk
from clussvc.model.win32 import Win32

STABLE_FOR_S: Final = 2.0
"""The minimum healthy time where MinHealthyTime does not apply: for replicas, which must be in sync instead, and for
load balancers.
"""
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
        raise Failed(Win32.INVALID_PARAMETER, "The limit of a step must be 0 s or more.", "bad-argument")
    row = cluster.call(Owner.of(kind, name).status())[0]
    name, group = row["name"], row["name" if kind == "group" else "group"]
    cluster.lock("group", waits.rows_of(cluster, [group])[0]["instance_of"] or group)
    instances = cluster.call(api.group.restart_steps(group))
    if instances:
        return _plan_instances(cluster, kind, row, group, instances)
    changes = [_restart_of(kind, name)]
    impact = cluster.impact_of(changes)
    cautions = impact.get("warnings", ())
    return Plan(
        description=f"restart of {kind} '{name}'",
        steps=[(restart_alone, {"kind": kind, "name": name, "group": group})],
        risks=[Risk.from_plain(risk) for risk in impact.get("risks", ())],
        warnings=[caution["text"] for caution in cautions if caution["code"] == TASK_RUNNING and not caution["risky"]],
        changes=changes,
    )


def _plan_instances(cluster: Planner, kind: str, row: Row, parent: str, instances: Sequence[Row]) -> Plan:
    names = {instance["group"]: instance["group"] for instance in instances}
    if kind == "resource":
        names = {member["group"]: member["name"] for member in row["instances"] or [row] if member["persistent"]}
    instances = [instance for instance in instances if instance["group"] in names]
    if not instances:
        raise Failed(
            Win32.RESOURCE_NOT_ONLINE, f"Resource '{row['name']}' is offline; bring it online instead.", "not-running"
        )
    joint = [restart for instance in instances for restart in instance.get("together", ())]
    joint = [restart for restart in joint if kind == "group" or restart["resources"].keys() & names.values()]
    steps: list[tuple[Action, Any]] = []
    changes: list[Change] = []
    risks: list[str | Risk] = []
    notes = []
    if joint and row["instances"]:
        together = _plan_together(cluster, joint)
        steps.append((restart_together, together))
        changes += map(api.resource.restart, together["resources"])
        notes.append(together["announcement"])
        instances = instances if kind == "group" else []
    elif joint:
        changed = ", ".join(joint[0]["properties"])
        risks.append(f"'{row['name']}' will not serve until all other hosts have restarted to apply {changed}.")
    demands = _demands(cluster, row, instances) if instances else {}
    users = [user for instance in instances for user in instance["move_first"]]
    staying = [user for user in users if cluster.assesses and replicas.must_stay(cluster, user)]
    for instance in instances:
        name = names[instance["group"]]
        planned = {"group": instance["group"], "node": instance["node"], "kind": kind, "name": name, "parent": parent}
        planned["confirms_all"] = len(instances) > 1 and instance is instances[-1]
        steps.append((restart_instance, planned | demands))
        for user in instance["move_first"]:
            cluster.lock("group", user)
        if cluster.assesses:
            own = [*(_make_way(cluster, user, staying) for user in instance["move_first"]), _restart_of(kind, name)]
            changes += own
            risks += cluster.risks_of(own)
    return Plan(
        description=f"rolling restart of {kind} '{row['name']}'",
        steps=steps,
        risks=[*dict.fromkeys(risks)],
        warnings=_last_host_warnings(instances),
        notes=notes + _preview_notes(instances, staying),
        changes=changes,
    )


def _make_way(cluster: Planner, user: str, staying: Sequence[str]) -> Change:
    """Return what the restart of an instance does to a group that needs it."""
    return api.group.restart(user) if user in staying else replicas.move_away(cluster, user)


def _demands(cluster: Planner, row: Row, instances: Sequence[Row]) -> dict[str, Any]:
    """Return whether the instances are drained first, and for how long each is watched."""
    farms = {farm for instance in instances for farm in instance.get("farms", ())}
    is_balancer = "group" in row and (row["instance_of"] or row["name"]) in farms
    if is_balancer or not instances[0]["has_servers"]:
        return {}  # A host drains by itself when it stops.
    has_replicas = any(instance["in_sync"] for instance in instances)
    return {"drains": True} | ({} if has_replicas else {"min_healthy_s": min_healthy_s(instances[0])})


def min_healthy_s(instance: Row) -> float:
    """Return the MinHealthyTime of an instance."""
    return float(instance["min_healthy_s"])


def _plan_together(cluster: Planner, joint: Sequence[Row]) -> dict[str, Any]:
    """Return the parameter of the step that restarts all resources that must agree on a changed setting."""
    groups = {name: group for restart in joint for name, group in restart["resources"].items()}
    for row in waits.rows_of(cluster, sorted(set(groups.values()))):
        cluster.lock("group", row["instance_of"] or row["name"])
    for restart in joint:
        if restart["obstacle"]:
            raise Failed(Win32.INVALID_PARAMETER, f"{restart['obstacle']} Nothing was restarted.", "restart-stopped")
    changed = ", ".join(dict.fromkeys(name for restart in joint for name in restart["properties"]))
    announcement = (
        f"All hosts must agree on {changed}, so these restart together, without draining: {', '.join(groups)}. "
        "No client is served until they are back, and open connections may break."
    )
    return {"resources": groups, "announcement": announcement}


def _last_host_warnings(instances: Sequence[Row]) -> list[str]:
    return [
        f"No other host of {farm} can take over from {instance['node']}, so the restart may turn clients away. "
        "To see why: cluster nlb status"
        for instance in instances
        for farm in instance.get("last_host_of", ())
    ]


def _preview_notes(instances: Sequence[Row], staying: Sequence[str]) -> list[str]:
    """Say in what a real rolling restart can differ from its preview."""
    if not instances[1:]:
        return []
    notes = [f"The instances would restart one at a time: {', '.join(instance['node'] for instance in instances)}."]
    notes += [
        f"The instance on {instance['node']} is not online. If it does not start, the restart ends there."
        for instance in instances
        if not instance["online"]
    ]
    notes += [f"{user} would stop meanwhile and stay on its node, because a move would lose data." for user in staying]
    users = dict.fromkeys(user for instance in instances for user in instance["move_first"] if user not in staying)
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
    demands = Rollout(groups=instances, min_healthy_s=STABLE_FOR_S, limit_s=_limit_s(run))
    known = {instance.group: instance.failed_ms for instance in demands.instances(run)}
    with _failing_with(INCOMPLETE):
        health.await_healthy(run, demands, lambda: demands.instances(run), STABLE_FOR_S, known)


def restart_instance(run: Run, planned: Row) -> None:
    """Restart one instance, and wait until it serves as before."""
    demands = Rollout(
        groups=[planned["parent"]],
        min_healthy_s=planned.get("min_healthy_s", STABLE_FOR_S),
        limit_s=_limit_s(run),
        stop_limit_s=_limit_s(run),
        drains=planned.get("drains", False),
    )
    restart, announcement = _restart_of(planned["kind"], planned["name"]), "Restarting '{name}' on {node}..."
    with _failing_with("restart-stopped", "The remaining instances were not restarted."):
        try:
            take_turn(run, demands, planned["group"], restart, announcement.format_map(planned))
        except Lost:
            problem = f"'{planned['group']}' no longer runs on {planned['node']}."
            raise Failed(waits.STATUS_RESOURCE_FAILED, problem) from None
    if planned.get("confirms_all"):
        with _failing_with(INCOMPLETE):
            health.confirm_passed(run, demands)


@contextlib.contextmanager
def _failing_with(code: str, remark: str = "") -> Iterator[None]:
    try:
        yield
    except Failed as failure:
        raise Failed(failure.status, with_result(failure.message, remark), code) from failure


def release(run: Run) -> None:
    """Put the instances back, and say which one stays out of the load balancer."""
    release_instances(run)
    state = ROLLOUT.load(run)
    if state.turn is None or state.turn.instance not in state.broken:
        return
    for host in state.turn.hosts:
        start = shlex.join(["cluster", "nlb", "start", host.farm, host.node])
        run.explain_rollback(f"{host.node} stays drained until a restart or a deployment passes, or: {start}")


def _restart_once(run: Run, planned: Row) -> Outcome:
    """Restart, unless an interrupted run of the step has, and wait for the group and its firm dependents."""
    group = planned["group"]
    if run.state.get("restarted") != group:
        source = waits.rows_of(run, [group])[0]["node"]
        dependents = waits.online_dependents(run, [group])
        run.change(_restart_of(planned["kind"], planned["name"]), restarted=group, source=source, dependents=dependents)
    return waits.wait_until_restarted(run, group, run.state["source"], run.state["dependents"], _limit_s(run))


def _restart_of(kind: str, name: str) -> Change:
    return api.group.restart(name) if kind == "group" else api.resource.restart(name)


def _limit_s(run: Run) -> float | None:
    limit_s: float | None = run.arguments["step_limit_s"]
    return limit_s


_STEPS: Final = (
    Step(restart_alone, label="restart"),
    Step(restart_together, label="restart all instances together"),
    Step(restart_instance, on_node=True),
)
KINDS: Final = (
    Kind(api.group.rolling_restart, plan_group, _STEPS, release),
    Kind(api.resource.rolling_restart, plan_resource, _STEPS, release),
)

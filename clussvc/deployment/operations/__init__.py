"""A deployment: new values for groups, rolled out one instance at a time, and reverted if an instance fails.

The first step stores the new values, and pins the old ones on the instances. Its undo is the whole revert, which is a
rollout of the previous revision to the instances that were touched. See docs/decisions/operations.md.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Plain
from clussvc.api.support.arguments import Assigned
from clussvc.compat.win32 import Win32
from clussvc.deployment.arguments import GroupPlan, Source
from clussvc.model.suggestions import command
from clussvc.operations import replicas, rollout, waits
from clussvc.operations.cluster import Aborted, Cluster, Failed, WaitState
from clussvc.operations.kind import Action, Kind, Plan, Planner, Step
from clussvc.operations.rollout import Lost, Rollout, Row
from clussvc.operations.run import Run

READY_TIMEOUT_S: Final = 300
"""How long an instance may take to become ready, unless a PendingTimeout is longer."""
REVERTED_HEALTHY_S: Final = 2.0
"""The previous revision has proved itself, so a revert waits only for a program that exits at once."""
SECONDS_MAX: Final = 86_400
PROBLEMS_SHOWN: Final = 6
_REVERT: Final = Source(revert=True)


def plan_document(
    cluster: Planner, document: dict[str, Any], min_healthy_s: float | None = None, ready_timeout_s: float | None = None
) -> Plan:
    """Plan the deployment of a document."""
    return _plan(cluster, Source(document=document), min_healthy_s, ready_timeout_s)


def plan_properties(
    cluster: Planner,
    name: str,
    common: list[Assigned] | None = None,
    private: list[Assigned] | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
) -> Plan:
    """Plan the deployment of properties of one resource."""
    source = Source(resource=name, common=tuple(common or ()), private=tuple(private or ()))
    return _plan(cluster, source, min_healthy_s, ready_timeout_s)


def plan_rollback(
    cluster: Planner,
    name: str,
    revision: int | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
) -> Plan:
    """Plan the deployment of an earlier revision."""
    cluster.lock("group", waits.rows_of(cluster, [name])[0]["name"])
    return _plan(cluster, Source(group=name, revision=revision), min_healthy_s, ready_timeout_s)


def _plan(cluster: Planner, source: Source, min_healthy_s: float | None, ready_timeout_s: float | None) -> Plan:
    if not all(0 <= seconds <= SECONDS_MAX for seconds in (min_healthy_s or 0, ready_timeout_s or 0)):
        raise Failed(
            Win32.INVALID_PARAMETER, f"The times of a deployment must be from 0 to {SECONDS_MAX} s.", "bad-argument"
        )
    comparison = cluster.call(api.deployment.compare(source))
    plans = [GroupPlan(**group) for group in comparison["groups"]]
    details = {"changed": bool(plans), "values": comparison["values"], "groups": comparison["groups"]}
    if not plans:
        return Plan(description="deployment without changes", steps=[], notes=comparison["notes"], details=details)
    for plan in plans:
        cluster.lock("group", plan.name)
    instances = {plan.name: _rows(cluster, plan.name) for plan in plans if plan.rolls}
    for user in (user for rows in instances.values() for row in rows for user in row["move_first"]):
        cluster.lock("group", user)
    checks = cluster.call(api.deployment.preflight(source, plans))
    if checks["problems"]:
        problems = " ".join(checks["problems"][:PROBLEMS_SHOWN])
        # Monitors report only texts, some of which have this remedy already.
        remedy = " Fix that on the node, or remove the node from the possible owners."
        remedy = "" if "possible owners" in problems else remedy
        raise Failed(Win32.FILE_NOT_FOUND, f"{problems}{remedy} Nothing was changed.", "preflight-failed")
    steps: list[tuple[Action, Any]] = [(store_revision, None)]
    steps += [(start_groups, None)] if _to_start(plans) else []
    steps += [(replace_instances, name) for name in instances]
    return Plan(
        description=_description(plans),
        steps=[*steps, (confirm_instances, None), (complete_revision, None)],
        state={"groups": comparison["groups"], "alone": _with_one_server(instances)},
        risks=[*_risks(cluster, instances)],
        warnings=[*checks["unchecked"], *_dependents_warnings(cluster, [*instances])],
        notes=[*comparison["notes"], *_switchover_notes(instances)],
        details=details | {"checked": checks["checked"], "order": [*_order(plans, instances, min_healthy_s)]},
    )


def _rows(cluster: Cluster, group: str) -> list[Row]:
    return [*cluster.call(api.group.restart_steps(group, True))]


def _to_start(plans: Sequence[GroupPlan]) -> list[GroupPlan]:
    return [plan for plan in plans if plan.start and not plan.running]


def _description(plans: Sequence[GroupPlan]) -> str:
    if plans[0].restores:
        return f"rollback of group '{plans[0].name}' to revision {plans[0].restores}"
    if len(plans) == 1:
        return f"deployment of revision {plans[0].revision} of group '{plans[0].name}'"
    return f"deployment of the groups {', '.join(repr(plan.name) for plan in plans)}"


def _with_one_server(instances: Mapping[str, Sequence[Row]]) -> list[str]:
    """Return the groups in which no other instance can serve while one restarts, even after a repair."""
    return [name for name, rows in instances.items() if sum(row["can_serve"] for row in rows) < 2]


def _risks(cluster: Cluster, instances: Mapping[str, Sequence[Row]]) -> Iterator[str]:
    for name in _with_one_server(instances):
        serving = [row["node"] for row in instances[name] if row["serves"]]
        if serving and len(waits.rows_of(cluster, [name])[0]["instances"]) > 1:
            yield f"Only {serving[0]} serves group '{name}', so clients are turned away while it restarts."


def _dependents_warnings(cluster: Cluster, groups: Sequence[str]) -> Iterator[str]:
    for name in groups:
        is_parallel = bool(waits.rows_of(cluster, [name])[0]["instances"])
        if not is_parallel and (dependents := waits.online_dependents(cluster, [name])):
            yield f"These groups depend on '{name}', and restart with it: {', '.join(dependents)}."


def _switchover_notes(instances: Mapping[str, Sequence[Row]]) -> Iterator[str]:
    for rows in instances.values():
        if users := [user for row in rows for user in row["move_first"]]:
            yield (
                f"A change that the servers cannot reload causes a switchover of {' and '.join(users)}, or a restart "
                "of the primary on its node if it lowers a limit such as max_connections."
            )


def _order(
    plans: Sequence[GroupPlan], instances: Mapping[str, Sequence[Row]], min_healthy_s: float | None
) -> Iterator[str]:
    for plan in (*_to_start(plans), *(plan for plan in plans if plan.rolls)):
        watch = f"watch it for {plan.min_healthy_s if min_healthy_s is None else min_healthy_s:g} s"
        if not plan.rolls:
            yield f"{plan.name}: start the group, {watch}"
        for row in instances.get(plan.name, ()):
            parts = (
                ("for a restart move away", row["move_first"]),
                ("drain from", row["farms"]),
                ("stop", plan.stop),
                ("update", plan.changed),
                ("start", plan.start),
            )
            actions = [f"{verb} {' and '.join(names)}" for verb, names in parts if names]
            yield f"{plan.name} on {row['node']}: {', '.join(actions)}, {watch}"


def _plans(run: Run) -> list[GroupPlan]:
    return [GroupPlan(**group) for group in run.state["groups"]]


def _source(run: Run) -> Source:
    arguments: Plain = run.arguments
    if "document" in arguments:
        return Source(document=arguments["document"])
    if "revision" in arguments:
        return Source(group=arguments["name"], revision=_plans(run)[0].restores)
    common, private = (tuple(Assigned(**one) for one in arguments[key] or ()) for key in ("common", "private"))
    return Source(resource=arguments["name"], common=common, private=private)


def _rollout(run: Run, plans: Sequence[GroupPlan]) -> Rollout:
    min_healthy_s, limit_s = run.arguments["min_healthy_s"], run.arguments["ready_timeout_s"]
    return Rollout(
        groups=[plan.name for plan in plans],
        min_healthy_s=max(plan.min_healthy_s for plan in plans) if min_healthy_s is None else min_healthy_s,
        limit_s=limit_s or max(READY_TIMEOUT_S, *(plan.pending_timeout_s for plan in plans)),
        with_failover_groups=True,
        may_reload=not (plans[0].start or plans[0].stop),
        needs_cover=plans[0].name not in run.state["alone"],
    )


def store_revision(run: Run, _: None) -> None:
    """Store the new values. The instances keep the old ones, also if they restart."""
    if not run.state.get("stored"):
        run.change(api.deployment.stage(_source(run), _plans(run)), stored=True)


def start_groups(run: Run, _: None) -> None:
    """Start the groups that do not run yet, all at once, and watch them."""
    plans = _to_start(_plans(run))
    if not run.state.get("started"):
        for plan in plans:
            rollout.hold(run, plan.name, drain=False)
        run.progress(f"Starting {', '.join(plan.name for plan in plans)}...")
        run.change_many([api.resource.online(name) for plan in plans for name in plan.start], started=True)
    demands = _rollout(run, plans)

    def rows() -> list[Row]:
        each_group = [_rows(run, plan.name) for plan in plans]
        return [row for rows in each_group for row in rows] if all(each_group) else []

    run.save(passed=rollout.await_healthy(run, demands, rows, demands.min_healthy_s, {}))


def replace_instances(run: Run, name: str) -> None:
    """Give one instance of a group after the other the new values."""
    plan = next(plan for plan in _plans(run) if plan.name == name)

    def is_due(row: Row) -> bool:
        return bool(row["outdated"] or plan.start or plan.stop or row["group"] in run.state.get("touched", ()))

    _roll(run, plan, _rollout(run, [plan]), is_due, f"revision {plan.revision}")
    instances = waits.rows_of(run, [name])[0]["instances"]
    untested = [row["name"] for row in instances if row["name"] not in run.state.get("done", ())]
    running = {row["group"] for row in _rows(run, name)} if untested else set()
    if idle := [instance for instance in untested if instance not in running]:
        run.progress(f"Not running, and so not tested: {', '.join(idle)}. The next start uses the new revision.")
    if late := [instance for instance in untested if instance in running]:
        run.progress(f"Started with the new revision meanwhile, and so not tested: {', '.join(late)}.")
    if untested:
        run.save(untested=[*dict.fromkeys((*run.state.get("untested", ()), *untested))])


def _roll(run: Run, plan: GroupPlan, demands: Rollout, is_due: Callable[[Row], bool], revision: str) -> None:
    """Replace the instances that are due. Which one is next is decided each time, since nodes come and go."""
    while True:
        state = run.state
        rows = [row for row in demands.rows(run) if row["group"] not in state.get("done", ()) and is_due(row)]
        rows.sort(key=lambda row: row["group"] != state.get("turn", {}).get("instance"))
        if not rows and not _await_failover(run, plan, demands, is_due):
            break
        for row in rows[:1]:
            _replace(run, plan, demands, row, revision)
    _restart_from_primary(run, plan, replace(demands, may_reload=False))


def _restart_from_primary(run: Run, plan: GroupPlan, demands: Rollout) -> None:
    """Apply lower limits, which a standby cannot do before its primary."""
    for name, waiting in run.state.get("in_place", {}).items():
        if not run.state.get("turn"):
            replicas.restart_primary(run, plan.name, waiting["primary"], waiting["primary_group"], demands.limit_s)
        instance, node = waiting["instance"], waiting["node"]
        if waits.rows_of(run, [waiting["primary_group"]])[0]["node"] != node:
            with contextlib.suppress(Lost):  # Its next start applies them.
                announcement = f"Restarting '{name}' on {node}..."
                rollout.restart_instance(run, demands, instance, api.resource.restart(name), announcement)
        run.save(turn={}, in_place={key: value for key, value in run.state["in_place"].items() if key != name})


def _await_failover(run: Run, plan: GroupPlan, demands: Rollout, is_due: Callable[[Row], bool]) -> bool:
    """Wait for a failover group that has lost its node. Return whether it is still to be replaced."""
    group = waits.rows_of(run, [plan.name])[0]
    if group["instances"] or plan.name in run.state.get("done", ()) or demands.rows(run):
        return False
    began_s = run.now_s()
    while not (rows := demands.rows(run)):
        outcome = waits.wait_for(run, "group move", [plan.name], 0)
        if outcome.state is WaitState.DONE and not demands.rows(run):
            return False  # An administrator has stopped it.
        if demands.limit_s is not None and run.now_s() - began_s >= demands.limit_s:
            waits.require(outcome, "", rollout.UNHEALTHY)
        run.sleep(0.2)
    return is_due(rows[0])


def _replace(run: Run, plan: GroupPlan, demands: Rollout, row: Row, revision: str) -> None:
    instance, node = row["group"], row["node"]
    has_begun = run.state.get("turn", {}).get("instance") == instance
    if run.state.get("reverting") and not has_begun and (row["outdated"] or plan.start):
        _require_files(run, plan, node)
    suffix = instance.removeprefix(plan.name)
    first = [name + suffix for name in plan.start_first]
    change = api.deployment.replace(instance, [*plan.start], [*plan.stop])
    try:
        rollout.restart_instance(run, demands, instance, change, f"Starting {revision} on {node}...", first)
    except Lost:
        run.save(turn={})
        if any(row["name"] == node and row["state"] == "Down" for row in run.call(api.node.status())):
            run.progress(f"{node} is down, so '{instance}' no longer runs there.")
        else:
            run.progress(f"'{instance}' no longer runs on {node}. To see why: {command('explain', instance)}")
        return
    run.progress(f"{plan.name} runs {revision} on {node}.")
    run.save(turn={}, done=[*run.state.get("done", ()), instance])


def confirm_instances(run: Run, _: None) -> None:
    """Check all instances that have passed once more, while a revert is still possible."""
    rollout.confirm_passed(run, _rollout(run, _plans(run)))


def complete_revision(run: Run, _: None) -> None:
    """Make the changes that affect all instances at once."""
    plans = _plans(run)
    if not run.state.get("completed"):
        try:
            run.change(api.deployment.complete(_source(run), plans), completed=True)
        except Failed as refusal:
            raise Aborted(refusal.status, refusal.message, refusal.code) from refusal
    run.set_result(revisions={plan.name: plan.revision for plan in plans}, untested=run.state.get("untested", []))


def revert(run: Run, _: None) -> None:
    """Return to the previous revision. After the first instance that cannot, the others are left as they are."""
    if not run.state.get("stored"):
        run.explain_rollback("Nothing was changed.")
        return
    if "revert_error" in run.state:
        raise Failed(waits.STATUS_RESOURCE_FAILED, run.state["revert_error"], "revert-failed")
    plans = [_inverse(plan) for plan in reversed(_plans(run))]
    if not run.state.get("reverting"):
        run.progress("Returning to the previous revision...")
        for plan in _to_start(_plans(run)):
            run.change(api.group.offline(plan.name))
        anew: dict[str, Any] = {"turn": {}, "done": [], "passed": {}, "in_place": {}, "primaries": {}}
        run.change(api.deployment.stage(_REVERT, plans), reverting=True, **anew)
    for plan in (plan for plan in plans if plan.rolls):
        demands = _rollout(run, [plan])
        healthy_s = min(demands.min_healthy_s, REVERTED_HEALTHY_S)
        demands = replace(demands, min_healthy_s=healthy_s, limit_s=max(demands.limit_s or 0, READY_TIMEOUT_S))
        try:
            _roll(run, plan, demands, lambda row: row["group"] in run.state.get("touched", ()), "the previous revision")
        except Failed as failure:
            message = run.clean(f"{failure.message} {_what_is_left(run, plan)}")
            run.save(revert_error=message)
            raise Failed(failure.status, message, "revert-failed") from failure
    # An instance that does not run has no pinned values any more, so it may rejoin when it starts.
    run.change(api.deployment.complete(_REVERT, plans), broken=[])
    run.explain_rollback(" ".join(map(_reverted, plans)))


def _inverse(plan: GroupPlan) -> GroupPlan:
    start = plan.stop if plan.rolls else ()
    deleted = () if plan.first else plan.added
    return replace(plan, start=start, start_first=(), stop=plan.start, deleted=deleted, added=())


def _require_files(run: Run, plan: GroupPlan, node: str) -> None:
    if problems := run.call(api.deployment.preflight(_REVERT, [plan], node))["problems"]:
        raise Failed(
            Win32.FILE_NOT_FOUND, f"The previous revision cannot start: {' '.join(problems)}", "preflight-failed"
        )


def _what_is_left(run: Run, plan: GroupPlan) -> str:
    rows, broken = _rows(run, plan.name), run.state.get("broken", ())
    sentences = ["The configuration has the previous revision again, and no other instance was restarted."]
    if nodes := [row["node"] for row in rows if row["outdated"]]:
        sentences.append(f"Revision {plan.revision} is still on {', '.join(nodes)}.")
    if nodes := [row["node"] for row in rows if row["drained"] and row["group"] in broken]:
        sentences.append(f"{', '.join(nodes)} stays out of the load balancer.")
    restart = command("group", "restart", plan.name)
    return " ".join([*sentences, f"Deploy a release that works, or restore the previous files and run '{restart}'."])


def _reverted(plan: GroupPlan) -> str:
    if plan.first:
        return f"Group '{plan.name}' was stopped, and is kept for its logs: {command('logs', plan.name)}"
    return f"Group '{plan.name}' is back on its previous revision."


_STEPS: Final = (
    Step(store_revision, revert),
    Step(start_groups),
    Step(replace_instances),
    Step(confirm_instances),
    Step(complete_revision, point_of_no_return="All instances run the new revision. Repeat the deployment."),
)
KINDS: Final = (
    Kind(api.deployment.apply, plan_document, _STEPS, rollout.release),
    Kind(api.deployment.set_properties, plan_properties, _STEPS, rollout.release),
    Kind(api.deployment.roll_back, plan_rollback, _STEPS, rollout.release),
)

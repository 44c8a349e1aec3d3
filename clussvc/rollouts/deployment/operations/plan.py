"""The plan of a deployment: its steps, its preview, and the reasons to refuse it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.deployment import EDITS_LEVEL
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.kind import Action, Plan, Planner
from clussvc.api.engine.rolling.instances import Instance, instances_of
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.api.support.arguments import Assigned, Shown
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.programs.hooks import Hook
from clussvc.model.reports import needs_level
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.operations import hooks, steps, upgrade
from clussvc.rollouts.deployment.operations.state import DEPLOYMENT, DeploymentState, not_running

SECONDS_MAX: Final = 86_400

Instances = Mapping[str, Sequence[Instance]]
"""The running instances of each group that is rolled out."""


def plan_document(
    cluster: Planner,
    document: dict[str, Any],
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    prune: bool = False,
) -> Plan:
    """Plan the deployment of a document."""
    source = Source(document=document, prune=prune)
    return _plan(cluster, source, min_healthy_s, ready_timeout_s)


def plan_properties(
    cluster: Planner,
    name: str,
    common: list[Assigned] | None = None,
    private: list[Assigned] | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    reset: list[str] | None = None,
    based_on: list[Shown] | None = None,
) -> Plan:
    """Plan the deployment of properties of one resource."""
    if reset or based_on:
        level = cluster.call(api.cluster.version())["level"]
        if level < EDITS_LEVEL:
            refusal = needs_level(EDITS_LEVEL, level)
            raise Failed(refusal.status, refusal.message, refusal.code)
    source = Source(resource=name, common=tuple(common or ()), private=tuple(private or ()), reset=tuple(reset or ()))
    return _plan(cluster, source, min_healthy_s, ready_timeout_s)


def plan_rollback(
    cluster: Planner,
    name: str,
    revision: int | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    restore_secrets: bool = False,
) -> Plan:
    """Plan the deployment of an earlier revision."""
    cluster.lock("group", waits.rows_of(cluster, [name])[0]["name"])
    source = Source(group=name, revision=revision, restore_secrets=restore_secrets)
    return _plan(cluster, source, min_healthy_s, ready_timeout_s)


def _plan(cluster: Planner, source: Source, min_healthy_s: float | None, ready_timeout_s: float | None) -> Plan:
    if not all(0 <= seconds <= SECONDS_MAX for seconds in (min_healthy_s or 0, ready_timeout_s or 0)):
        message = f"The times of a deployment must be from 0 to {SECONDS_MAX} s."
        raise Failed(Win32.INVALID_PARAMETER, message, "bad-argument")
    comparison = cluster.call(api.deployment.compare(source))
    plans = [from_json(GroupPlan, group) for group in comparison["groups"]]
    details = {"changed": bool(plans), "values": comparison["values"], "groups": comparison["groups"]}
    if not plans:
        return Plan(description="deployment without changes", steps=[], notes=comparison["notes"], details=details)
    for plan in plans:
        cluster.lock("group", plan.name)
    by_group = {plan.name: instances_of(cluster, plan.name, failover=True) for plan in plans if plan.rolls}
    for instances in by_group.values():
        for user in _users(instances):
            cluster.lock("group", user)
    checks = cluster.call(api.deployment.preflight(source, plans))
    planned_hooks = [from_json(Hook, hook) for hook in comparison.get("hooks", ())]
    if checks["problems"] and not any(hook.purpose == "prepare" for hook in planned_hooks):
        raise steps.preflight_failure(checks["problems"], "Nothing was changed.")
    details["checked"] = [] if checks["problems"] else checks["checked"]
    details["awaits_preparation"] = checks["problems"]
    backed_up = comparison.get("backed_up", [])
    details["order"] = [*_hook_order(planned_hooks, backed_up), *_order(plans, by_group, min_healthy_s)]
    untested = tuple(comparison.get("untested", ()))
    state = DeploymentState(groups=tuple(plans), alone=_with_one_server(by_group), untested=untested)
    return Plan(
        description=_description(plans),
        steps=[*_steps(plans, planned_hooks, backed_up)],
        state=DEPLOYMENT.encode(state),
        risks=[*map(Risk.from_plain, comparison.get("risk_details", ())), *_risks(cluster, by_group)],
        warnings=[*checks["unchecked"], *_dependents_warnings(cluster, [*by_group])],
        notes=[*comparison["notes"], *_outage_notes(by_group), *_switchover_notes(by_group)],
        details=details,
    )


def _steps(
    plans: Sequence[GroupPlan], planned_hooks: Sequence[Hook], backed_up: Sequence[str]
) -> Iterator[tuple[Action, Any]]:
    yield steps.store_revision, None
    yield from _hook_steps(planned_hooks, backed_up)
    if not_running(plans):
        yield steps.start_groups, None
    rolled = [plan.name for plan in plans if plan.rolls]
    for name in rolled:
        yield steps.replace_instances, name
        if name in backed_up and name != rolled[-1]:  # The next groups may be its clients.
            yield upgrade.admit_clients, name
    yield steps.confirm_instances, None
    yield steps.complete_revision, None


def _hook_steps(planned_hooks: Sequence[Hook], backed_up: Sequence[str]) -> Iterator[tuple[Action, Any]]:
    preparations = [hook for hook in planned_hooks if hook.purpose == "prepare"]
    for hook in preparations:
        yield hooks.prepare_nodes, to_json(hook)
    if preparations:
        yield steps.check_prepared_nodes, None
    for name in backed_up:
        yield upgrade.stop_and_back_up, name
    for hook in planned_hooks:
        if hook.providers:
            yield hooks.start_providers, [*hook.providers]
        if hook.purpose == "release":
            yield hooks.run_release, to_json(hook)


def _hook_order(planned_hooks: Sequence[Hook], backed_up: Sequence[str]) -> Iterator[str]:
    for hook in planned_hooks:
        if hook.purpose == "prepare":
            yield f"{hook.resource} on {', '.join(hook.nodes)}: {hook.summary}"
    for name in backed_up:
        yield f"{name}: stop the programs, back up the files and databases, keep clients out"
    for hook in planned_hooks:
        if hook.providers:
            yield f"{', '.join(hook.providers)}: start for the release step"
        if hook.purpose == "release":
            yield f"{hook.resource} on one node: {hook.summary}"


def _users(instances: Sequence[Instance]) -> list[str]:
    """Return the groups that must leave an instance before it restarts."""
    return [user for instance in instances for user in instance.move_first]


def _description(plans: Sequence[GroupPlan]) -> str:
    if plans[0].restores:
        return f"rollback of group '{plans[0].name}' to revision {plans[0].restores}"
    if len(plans) == 1:
        return f"deployment of revision {plans[0].revision} of group '{plans[0].name}'"
    return f"deployment of the groups {', '.join(repr(plan.name) for plan in plans)}"


def _with_one_server(by_group: Instances) -> tuple[str, ...]:
    """Return the groups in which no other instance can serve while one restarts, even after a repair."""
    return tuple(name for name in by_group if sum(instance.can_serve for instance in by_group[name]) < 2)


def _risks(cluster: Cluster, by_group: Instances) -> Iterator[Risk]:
    for name in _with_one_server(by_group):
        serving = [instance.node for instance in by_group[name] if instance.serves]
        if serving and len(waits.rows_of(cluster, [name])[0]["instances"]) > 1:
            text = f"Only {serving[0]} serves group '{name}', so clients are turned away while it restarts."
            yield Risk.of(RiskKind.STOPS_SERVICE, "last-server", text)


def _dependents_warnings(cluster: Cluster, groups: Sequence[str]) -> Iterator[str]:
    for name in groups:
        is_parallel = bool(waits.rows_of(cluster, [name])[0]["instances"])
        dependents = [] if is_parallel else waits.online_dependents(cluster, [name])
        if dependents:
            yield f"These groups depend on '{name}', and restart with it: {', '.join(dependents)}."


def _outage_notes(by_group: Instances) -> Iterator[str]:
    for name, instances in by_group.items():
        if len(instances) == 1:
            yield (
                f"Group '{name}' has only one instance, so it is down during a restart. If the new revision fails, it "
                "stays down until the revert."
            )


def _switchover_notes(by_group: Instances) -> Iterator[str]:
    for instances in by_group.values():
        users = _users(instances)
        if users:
            yield (
                f"A change that the servers cannot reload causes a switchover of {' and '.join(users)}, or a restart "
                "of the primary on its node if it lowers a limit such as max_connections, or if a move would lose data."
            )


def _order(plans: Sequence[GroupPlan], by_group: Instances, min_healthy_s: float | None) -> Iterator[str]:
    rolled = [plan for plan in plans if plan.rolls]
    for plan in not_running(plans) + rolled:
        healthy_s = plan.min_healthy_s if min_healthy_s is None else min_healthy_s
        watch = f"watch it for {healthy_s:g} s"
        if not plan.rolls:
            yield f"{plan.name}: start the group, {watch}"
        for instance in by_group.get(plan.name, ()):
            parts = (
                ("for a restart move away", instance.move_first),
                ("drain from", instance.farms),
                ("stop", plan.stop),
                ("update", plan.changed),
                ("start", plan.start),
            )
            actions = [f"{verb} {' and '.join(names)}" for verb, names in parts if names]
            yield f"{plan.name} on {instance.node}: {', '.join(actions)}, {watch}"

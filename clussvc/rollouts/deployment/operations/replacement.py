"""Replaces the instances of one group in turn, with the new revision or in a revert with the previous one."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, WaitState
from clussvc.api.engine.rolling import health, replicas
from clussvc.api.engine.rolling.instances import Instance, Lost, Rollout
from clussvc.api.engine.rolling.state import REPLICAS, ROLLOUT
from clussvc.api.engine.rolling.turn import RETRY_PAUSE_S, take_turn
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import from_json
from clussvc.api.requests import Plain
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.operations import upgrade
from clussvc.rollouts.deployment.operations.state import DEPLOYMENT, Arguments, Phase

READY_TIMEOUT_S: Final = 300
"""How long an instance may take to become ready, unless a PendingTimeout is longer."""


def rollout_of(run: Run, plans: Sequence[GroupPlan]) -> Rollout:
    """Return what the deployment demands of the instances of these groups."""
    arguments = from_json(Arguments, run.arguments)
    min_healthy_s = arguments.min_healthy_s
    if min_healthy_s is None:
        min_healthy_s = max(plan.min_healthy_s for plan in plans)
    pending_timeout_s = max(plan.pending_timeout_s for plan in plans)
    return Rollout(
        groups=[plan.name for plan in plans],
        min_healthy_s=min_healthy_s,
        limit_s=arguments.ready_timeout_s or max(READY_TIMEOUT_S, pending_timeout_s),
        with_failover_groups=True,
        may_reload=not (plans[0].start or plans[0].stop),
        needs_cover=plans[0].name not in DEPLOYMENT.load(run).alone,
    )


def replace_all(run: Run, plan: GroupPlan, rollout: Rollout) -> None:
    """Replace the instances that are due. Which one is next is decided each time, since nodes come and go."""
    while True:
        instances = rollout.instances(run) or _await_failover(run, plan, rollout)
        instance = _next_due(run, plan, instances)
        if instance is None:
            break
        _replace(run, plan, rollout, instance)
    _restart_from_primary(run, plan, replace(rollout, may_reload=False))


def _next_due(run: Run, plan: GroupPlan, instances: Sequence[Instance]) -> Instance | None:
    deployment = DEPLOYMENT.load(run)
    state = ROLLOUT.load(run)

    def is_due(instance: Instance) -> bool:
        if instance.group in deployment.done:
            return False
        if instance.group in state.touched:
            return True
        if deployment.phase is Phase.REVERTING:
            return instance.outdated
        if instance.unproven or instance.drained:
            return True  # An earlier operation may have given it the new values, but it has not passed.
        return bool(instance.outdated or instance.fault or plan.start or plan.stop)

    due = [instance for instance in instances if is_due(instance)]
    for instance in due:
        if state.has_turn(instance.group):
            return instance
    return due[0] if due else None


def _await_failover(run: Run, plan: GroupPlan, rollout: Rollout) -> list[Instance]:
    """Wait for a failover group that has lost its node, and return it. It is missing if it has been stopped."""
    is_parallel = bool(waits.rows_of(run, [plan.name])[0]["instances"])
    if is_parallel or plan.name in DEPLOYMENT.load(run).done:
        return []
    began_s = run.now_s()
    while True:
        outcome = waits.wait_for(run, "group move", [plan.name], 0)
        instances = rollout.instances(run)
        if instances or outcome.state is WaitState.DONE:
            return instances
        if rollout.is_overdue(run.now_s() - began_s):
            waits.require(outcome, "", health.UNHEALTHY)
        run.sleep(RETRY_PAUSE_S)


def _replace(run: Run, plan: GroupPlan, rollout: Rollout, instance: Instance) -> None:
    name = instance.group
    deployment = DEPLOYMENT.load(run)
    is_revert = deployment.phase is Phase.REVERTING
    if is_revert and not ROLLOUT.load(run).has_turn(name) and (instance.outdated or plan.start):
        _require_previous_files(run, plan, instance.node)
    revision = "the previous revision" if is_revert else f"revision {plan.revision}"
    suffix = name.removeprefix(plan.name)
    providers = [resource + suffix for resource in plan.start_first]
    retired = [resource + suffix for resource in plan.stop]
    stopped = [resource for resource in upgrade.programs_to_start(run, plan.name) if resource not in plan.stop]
    change = api.deployment.replace(name, [*plan.start, *stopped], [*plan.stop])
    try:
        take_turn(run, rollout, name, change, f"Starting {revision} on {instance.node}...", providers, retired)
    except Lost:
        _end_turn(run, {})
        _report_loss(run, instance)
        return
    run.progress(f"{plan.name} runs {revision} on {instance.node}.")
    _end_turn(run, DEPLOYMENT.difference(run, replace(deployment, done=(*deployment.done, name))))


def _end_turn(run: Run, outcome: Plain) -> None:
    """Save the end of the turn together with its outcome, so that no instance restarts twice."""
    ended = ROLLOUT.difference(run, replace(ROLLOUT.load(run), turn=None))
    run.save(**ended, **outcome)


def _report_loss(run: Run, instance: Instance) -> None:
    name = instance.group
    down = [row["name"] for row in run.call(api.node.status()) if row["state"] == "Down"]
    if instance.node in down:
        run.progress(f"{instance.node} is down, so '{name}' no longer runs there.")
    else:
        run.progress(f"'{name}' no longer runs on {instance.node}. To see why: {command('explain', name)}")


def _require_previous_files(run: Run, plan: GroupPlan, node: str) -> None:
    problems = run.call(api.deployment.preflight(Source(revert=True), [plan], node))["problems"]
    if problems:
        message = f"The previous revision cannot start: {' '.join(problems)}"
        raise Failed(Win32.FILE_NOT_FOUND, message, "preflight-failed")


def _restart_from_primary(run: Run, plan: GroupPlan, rollout: Rollout) -> None:
    """Apply lower limits, which a standby cannot do before its primary."""
    for replica, postponed in REPLICAS.load(run).in_place.items():
        if ROLLOUT.load(run).turn is None:
            replicas.restart_primary(run, plan.name, postponed.primary, postponed.primary_group, rollout.limit_s)
        primary_node = waits.rows_of(run, [postponed.primary_group])[0]["node"]
        if primary_node != postponed.node:
            announcement = f"Restarting '{replica}' on {postponed.node}..."
            with contextlib.suppress(Lost):  # Its next start applies them.
                take_turn(run, rollout, postponed.instance, api.resource.restart(replica), announcement)
        state = REPLICAS.load(run)
        remaining = {name: restart for name, restart in state.in_place.items() if name != replica}
        _end_turn(run, REPLICAS.difference(run, replace(state, in_place=remaining)))

"""The undo of a deployment: a rollout of the previous revision to the instances that were touched."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.rolling.health import UNHEALTHY
from clussvc.api.engine.rolling.instances import instances_of
from clussvc.api.engine.rolling.state import REPLICAS, ROLLOUT
from clussvc.api.engine.run import Run
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.operations import upgrade
from clussvc.rollouts.deployment.operations.replacement import READY_TIMEOUT_S, replace_all, rollout_of
from clussvc.rollouts.deployment.operations.state import DEPLOYMENT, DeploymentState, Phase, not_running

REVERTED_HEALTHY_S: Final = 2.0
"""The previous revision has proved itself, so a revert waits only for a program that exits at once."""
_BEFORE_ROLLOUT: Final = ("prepare-failed", "preflight-failed", "release-failed")
_PREVIOUS: Final = Source(revert=True)


def revert(run: Run, _: None) -> None:
    """Return to the previous revision. After the first instance that cannot, the others are left as they are."""
    state = DEPLOYMENT.load(run)
    if state.phase is Phase.PLANNED:
        run.explain_rollback("Nothing was changed.")
        return
    if state.revert_error:
        raise Failed(Win32.RESOURCE_FAILED, state.revert_error, "revert-failed")
    plans = [_inverse(plan) for plan in reversed(state.groups)]
    if state.phase is not Phase.REVERTING:
        _store_previous(run, state, plans)
    for plan in plans:
        if plan.rolls:
            _revert_instances(run, plan)
    # An instance that does not run has no pinned values any more, so it may rejoin when it starts.
    ROLLOUT.change(run, api.deployment.complete(_PREVIOUS, plans), replace(ROLLOUT.load(run), broken=()))
    data = [sentence for plan in plans for sentence in upgrade.returned_data(run, plan.name)]
    run.explain_rollback(" ".join([*_log_advice(run, plans), *map(_reverted, plans), *data]))


def _inverse(plan: GroupPlan) -> GroupPlan:
    rolls = plan.rolls and not plan.first
    start = plan.stop if rolls else ()
    deleted = () if plan.first else plan.added
    providers = plan.restore_first
    return replace(plan, rolls=rolls, start=start, start_first=providers, stop=plan.start, deleted=deleted, added=())


def _store_previous(run: Run, state: DeploymentState, plans: list[GroupPlan]) -> None:
    """Store the previous values, and begin a new rollout in the same log entry."""
    run.progress("Returning to the previous revision...")
    started = not_running(state.groups)
    for plan in state.groups:
        if plan in started or (plan.first and plan.running):
            run.change(api.group.offline(plan.name))
    run.change(
        api.deployment.stage(_PREVIOUS, plans),
        **DEPLOYMENT.difference(run, replace(state, phase=Phase.REVERTING, done=())),
        **ROLLOUT.difference(run, replace(ROLLOUT.load(run), turn=None, passed={})),
        **REPLICAS.difference(run, replace(REPLICAS.load(run), in_place={}, primaries={})),
    )


def _revert_instances(run: Run, plan: GroupPlan) -> None:
    rollout = rollout_of(run, [plan])
    healthy_s = min(rollout.min_healthy_s, REVERTED_HEALTHY_S)
    limit_s = max(rollout.limit_s or 0, READY_TIMEOUT_S)
    try:
        replace_all(run, plan, replace(rollout, min_healthy_s=healthy_s, limit_s=limit_s))
    except Failed as failure:
        message = run.clean(f"{failure.message} {_what_is_left(run, plan)}")
        DEPLOYMENT.save(run, replace(DEPLOYMENT.load(run), revert_error=message))
        raise Failed(failure.status, message, "revert-failed") from failure


def _what_is_left(run: Run, plan: GroupPlan) -> str:
    instances = instances_of(run, plan.name, failover=True)
    broken = ROLLOUT.load(run).broken
    outdated = [instance.node for instance in instances if instance.outdated]
    drained = [instance.node for instance in instances if instance.drained and instance.group in broken]
    sentences = ["The configuration has the previous revision again, and no other instance was restarted."]
    if outdated:
        sentences.append(f"Revision {plan.revision} is still on {', '.join(outdated)}.")
    if drained:
        sentences.append(f"{', '.join(drained)} stays out of the load balancer.")
    restart = command("group", "restart", plan.name)
    sentences.append(f"Deploy a release that works, or restore the previous files and run '{restart}'.")
    return " ".join(sentences)


def _log_advice(run: Run, plans: list[GroupPlan]) -> list[str]:
    """Point to the output after a failure, unless its message does: that of a hook or an instance."""
    error = run.current().progress.error
    if error is None or error.status == Win32.CANCELLED or error.code in (*_BEFORE_ROLLOUT, UNHEALTHY):
        return []
    commands = [f"'{command('logs', plan.name)}'" for plan in reversed(plans) if plan.rolls]
    return [f"For the full output, run {' or '.join(commands[:3])}."] if commands else []


def _reverted(plan: GroupPlan) -> str:
    if plan.first:
        return f"Group '{plan.name}' was stopped, and is kept for its logs ({command('logs', plan.name)})."
    return f"Group '{plan.name}' is back on its previous revision."

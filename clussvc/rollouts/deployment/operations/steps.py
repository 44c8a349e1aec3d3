"""The steps of a deployment, in their order."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Aborted, Failed
from clussvc.api.engine.rolling import health
from clussvc.api.engine.rolling.instances import Instance, instances_of
from clussvc.api.engine.rolling.state import ROLLOUT, including
from clussvc.api.engine.rolling.turn import hold
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import from_json
from clussvc.api.support.deployments import Source
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.operations.hooks import HOOKS
from clussvc.rollouts.deployment.operations.replacement import replace_all, rollout_of
from clussvc.rollouts.deployment.operations.state import DEPLOYMENT, Arguments, DeploymentState, Phase, not_running

PROBLEMS_SHOWN: Final = 6


def store_revision(run: Run, _: None) -> None:
    """Store the new values. The instances keep the old ones, also if they restart."""
    state = DEPLOYMENT.load(run)
    if state.phase is Phase.PLANNED:
        arguments = from_json(Arguments, run.arguments)
        if arguments.based_on:  # The operation has locked the group, so they cannot change after this check.
            own = [replace(shown, kind="resource", object=arguments.name) for shown in arguments.based_on]
            run.call(api.configuration.check_values(own))
        stage = api.deployment.stage(_source(run, state), [*state.groups])
        DEPLOYMENT.change(run, stage, replace(state, phase=Phase.STORED))


def check_prepared_nodes(run: Run, _: None) -> None:
    """Repeat the preflight check, which could not find the release before its preparation."""
    state = DEPLOYMENT.load(run)
    unprepared = HOOKS.load(run).unprepared
    prepared = [row["name"] for row in run.call(api.node.status()) if row["name"] not in unprepared]
    nodes: Sequence[str | None] = prepared if unprepared else [None]
    for node in nodes:
        problems = run.call(api.deployment.preflight(_source(run, state), [*state.groups], node))["problems"]
        if problems:
            raise preflight_failure(["The preparation has succeeded, but", *problems], "Nothing was restarted.")


def preflight_failure(problems: Sequence[str], outcome: str) -> Failed:
    """Return the error for the problems that a preflight check has found."""
    text = " ".join(problems[:PROBLEMS_SHOWN])
    remedy = "Fix that on the node, or remove the node from the possible owners."
    return Failed(Win32.FILE_NOT_FOUND, f"{text} {remedy} {outcome}", "preflight-failed")


def start_groups(run: Run, _: None) -> None:
    """Start the groups that do not run yet, all at once, and watch them."""
    state = DEPLOYMENT.load(run)
    plans = not_running(state.groups)
    if state.phase is Phase.STORED:
        for plan in plans:
            hold(run, plan.name, drain=False)
        run.progress(f"Starting {', '.join(plan.name for plan in plans)}...")
        starts = [api.resource.online(name) for plan in plans for name in plan.start]
        DEPLOYMENT.change(run, api.cluster.change_many(starts), replace(state, phase=Phase.STARTED))
    rollout = rollout_of(run, plans)

    def poll() -> list[Instance]:
        by_group = rollout.instances_by_group(run)
        if not all(by_group):
            return []  # A group has no owner yet.
        return [instance for instances in by_group for instance in instances]

    passed = health.await_healthy(run, rollout, poll, rollout.min_healthy_s, {})
    ROLLOUT.save(run, replace(ROLLOUT.load(run), passed=passed))


def replace_instances(run: Run, group: str) -> None:
    """Give one instance of a group after the other the new values."""
    plan = next(plan for plan in DEPLOYMENT.load(run).groups if plan.name == group)
    replace_all(run, plan, rollout_of(run, [plan]))
    _record_untested(run, group)


def confirm_instances(run: Run, _: None) -> None:
    """Check all instances that have passed once more, while a revert is still possible."""
    health.confirm_passed(run, rollout_of(run, DEPLOYMENT.load(run).groups))


def complete_revision(run: Run, _: None) -> None:
    """Make the changes that affect all instances at once."""
    state = DEPLOYMENT.load(run)
    if state.phase is not Phase.COMPLETED:
        complete = api.deployment.complete(_source(run, state), [*state.groups])
        try:
            DEPLOYMENT.change(run, complete, replace(state, phase=Phase.COMPLETED))
        except Failed as refusal:
            raise Aborted(refusal.status, refusal.message, refusal.code) from refusal
    run.set_result(revisions={plan.name: plan.revision for plan in state.groups}, untested=[*state.untested])


def _source(run: Run, state: DeploymentState) -> Source:
    arguments = from_json(Arguments, run.arguments)
    if arguments.document is not None:
        return Source(document=arguments.document)
    if run.current().kind == api.deployment.roll_back.name:
        revision = state.groups[0].restores
        return Source(group=arguments.name, revision=revision, restore_secrets=arguments.restore_secrets)
    common, private, reset = arguments.common or (), arguments.private or (), arguments.reset or ()
    return Source(resource=arguments.name, common=common, private=private, reset=reset)


def _record_untested(run: Run, group: str) -> None:
    state = DEPLOYMENT.load(run)
    rows = waits.rows_of(run, [group])[0]["instances"]
    names = [row["name"] for row in rows] or [group]
    untested = [name for name in names if name not in state.done]
    if not untested:
        return
    running = {instance.group for instance in instances_of(run, group, failover=True)}
    if not rows and running:
        return
    idle = [name for name in untested if name not in running]
    late = [name for name in untested if name in running]
    if idle:
        run.progress(f"Not running, and so not tested: {', '.join(idle)}. The next start uses the new revision.")
    if late:
        run.progress(f"Already running with these values, and so not tested: {', '.join(late)}.")
    if idle == names:
        untested.append(group)
    DEPLOYMENT.save(run, replace(state, untested=including(state.untested, *untested)))

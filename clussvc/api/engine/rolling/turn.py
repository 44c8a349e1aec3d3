"""The turn of one instance in a rollout: it is drained, restarted, watched and put back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.rolling import draining, health, replicas
from clussvc.api.engine.rolling.health import UNHEALTHY
from clussvc.api.engine.rolling.instances import Instance, Lost, Rollout
from clussvc.api.engine.rolling.state import REPLICAS, ROLLOUT, Turn, TurnPhase, current_turn, including
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.model.objects.groups import configured_name
from clussvc.model.win32 import Win32

COVER_S: Final = 60.0
"""How long the last instance that serves waits for another one."""
MOVING_S: Final = 10.0
"""How long a restart is retried while the group is moving, or waits for the answer to its failover request."""
RETRY_PAUSE_S: Final = 0.2
BUSY_PAUSE_MAX_S: Final = 5.0


def take_turn(
    run: Run,
    rollout: Rollout,
    name: str,
    restart: Change,
    announcement: str,
    providers: Sequence[str] = (),
    retired: Sequence[str] = (),
) -> None:
    """Make the change ``restart`` while the instance is out of service, and wait until it serves again.

    The resources ``providers`` are started first, in place of the ``retired`` ones. Raises Failed or Lost.
    """
    if not ROLLOUT.load(run).has_turn(name):
        _begin(run, rollout, name)
    if current_turn(run).phase is TurnPhase.DRAIN:
        _await_drained(run, rollout)
        run.progress(announcement)
        _start_providers(run, rollout, providers, retired)
        _restart(run, rollout, restart)
    if current_turn(run).phase is TurnPhase.TRIAL:
        failed_ms = _await_trial(run, rollout)
        _put_back(run, failed_ms)
    _await_rejoined(run, rollout)


def hold(run: Run, name: str, *, drain: bool) -> None:
    """Keep a group from failing over, and drain its hosts as soon as no other operation has drained one."""
    state = ROLLOUT.load(run)
    held = replace(state, touched=including(state.touched, name))
    pause_s = RETRY_PAUSE_S
    while True:
        try:
            ROLLOUT.change(run, api.deployment.take_out(name, drain), held)
            return
        except Failed as refusal:
            if refusal.code not in ("farm-busy", "property-changed"):
                raise
            run.progress(f"{refusal.message} Waiting for it...")
        run.sleep(pause_s)
        pause_s = min(pause_s * 1.05, BUSY_PAUSE_MAX_S)  # Each attempt costs a log entry.


def release_instances(run: Run) -> None:
    """Clean up: let the groups fail over again, put back the instances that are not broken, and start their users."""
    replicas.start_stopped_users(run)
    state = ROLLOUT.load(run)
    if state.touched:
        run.change(api.deployment.release([*state.broken]))


def _observe(run: Run, rollout: Rollout, name: str) -> Instance:
    """Return the instance, after checking those that have passed. Raises Failed or Lost."""
    instances = rollout.instances(run)
    health.require_still_healthy(run, instances, other_than=name)
    instance = next((instance for instance in instances if instance.group == name), None)
    if instance is None:
        raise Lost
    turn = ROLLOUT.load(run).turn
    if turn is not None and turn.instance == name and turn.node != instance.node:
        raise Lost
    return instance


def _begin(run: Run, rollout: Rollout, name: str) -> None:
    health.confirm_passed(run, rollout, other_than=name)
    instance = _observe(run, rollout, name)
    restarts = replicas.plan_server_restarts(run, rollout.groups[0], instance)
    _take_out(run, rollout, instance)
    has_sync_set = bool(REPLICAS.load(run).in_sync)
    turn = Turn(
        instance=name,
        node=instance.node,
        phase=TurnPhase.DRAIN,
        failed_ms=instance.failed_ms,
        was_failing=bool(instance.failed_ms or instance.fault) or not instance.online,
        in_sync=instance.in_sync or (has_sync_set and not instance.online),
        reloads=instance.reloads,
        restarts=tuple(restarts),
        hosts=_observe(run, rollout, name).drained,
        dependents=tuple(waits.online_dependents(run, [name])),
    )
    ROLLOUT.save(run, replace(ROLLOUT.load(run), turn=turn))


def _take_out(run: Run, rollout: Rollout, instance: Instance) -> None:
    name = instance.group
    began_s = run.now_s()
    while rollout.needs_cover and instance.serves:
        if any(other.serves for other in rollout.instances(run) if other.group != name):
            break
        if run.now_s() - began_s >= COVER_S:
            problem = f"{instance.label} is the only instance that serves, so it was not restarted."
            raise Failed(Win32.RESOURCE_FAILED, problem, "last-instance")
        run.progress(f"Only {instance.node} serves. Waiting up to {COVER_S:.0f} s for another instance...")
        run.sleep(RETRY_PAUSE_S)
        instance = _observe(run, rollout, name)
    if not rollout.may_reload or instance.needs_restart or not instance.online:
        replicas.move_users_away(run, rollout.groups[0], instance, rollout.limit_s)
    hold(run, name, drain=rollout.drains)


def _await_drained(run: Run, rollout: Rollout) -> None:
    turn = current_turn(run)
    if _observe(run, rollout, turn.instance).online:
        draining.await_drained(run, turn.hosts, lambda: _observe(run, rollout, turn.instance))


def _start_providers(run: Run, rollout: Rollout, providers: Sequence[str], retired: Sequence[str]) -> None:
    if providers:
        run.change_many([*map(api.resource.offline, retired), *map(api.resource.online, providers)])
        if retired:
            waits.require(waits.wait_for(run, "resource offline", retired, rollout.stop_limit_s), "", UNHEALTHY)
        outcome = waits.wait_for(run, "resource online", providers, rollout.limit_s)
        waits.require(outcome, "", UNHEALTHY)


def _restart(run: Run, rollout: Rollout, restart: Change) -> None:
    turn = current_turn(run)
    began_s = run.now_s()
    while True:
        instance = _observe(run, rollout, turn.instance)
        restarted = replace(turn, phase=TurnPhase.TRIAL, failed_ms=instance.failed_ms)
        try:
            ROLLOUT.change(run, restart, replace(ROLLOUT.load(run), turn=restarted))
            return
        except Failed:
            if not instance.moving or run.now_s() - began_s >= run.waits().outlasting_s(MOVING_S):
                raise
        run.sleep(RETRY_PAUSE_S)


def _await_trial(run: Run, rollout: Rollout) -> int:
    """Wait until the instance has passed, and return the time of its last failure before."""
    turn = current_turn(run)
    failed_checks: set[str] = set()

    def poll() -> list[Instance]:
        while True:
            instance = _observe(run, rollout, turn.instance)
            failed_checks.add(instance.failed_check)
            if instance.online:
                replicas.start_stopped_users(run)
            if not _restart_after_reload(run, rollout, instance):
                return [instance]

    known_failures = {turn.instance: turn.failed_ms}
    known_failures = health.await_healthy(run, rollout, poll, rollout.min_healthy_s, known_failures, turn.was_failing)
    if any(failed_checks):  # They failed only because the server was still starting.
        run.change(api.group.clear_failures(turn.instance))
    return known_failures[turn.instance]


def _restart_after_reload(run: Run, rollout: Rollout, instance: Instance) -> bool:
    """Restart the resources for which a reload was not enough, and return whether there were any. Raises Failed."""
    turn = current_turn(run)
    for name in turn.reloads:
        if name in instance.rejected:
            cause = f"{configured_name(name)} {instance.rejected[name]}"
            raise health.unhealthy(run, instance, "did not accept the change", cause)
    due = [name for name in turn.reloads if name in instance.restart_pending or name in turn.restarts]
    if not due:
        return False
    replicas.move_users_away(run, rollout.groups[0], instance, rollout.limit_s)
    restarts = api.cluster.change_many([api.resource.restart(name) for name in due])
    restarted = replace(turn, reloads=tuple(name for name in turn.reloads if name not in due))
    ROLLOUT.change(run, restarts, replace(ROLLOUT.load(run), turn=restarted))
    return True


def _put_back(run: Run, failed_ms: int) -> None:
    state = ROLLOUT.load(run)
    turn = current_turn(run)
    passed = replace(
        state,
        turn=replace(turn, phase=TurnPhase.REJOIN),
        broken=tuple(name for name in state.broken if name != turn.instance),
        passed={**state.passed, turn.instance: failed_ms},
    )
    if turn.hosts:
        ROLLOUT.change(run, api.deployment.put_back(turn.instance), passed)
    else:
        ROLLOUT.save(run, passed)


def _await_rejoined(run: Run, rollout: Rollout) -> None:
    turn = current_turn(run)
    draining.await_serving(run, turn.hosts, rollout.limit_s, lambda: _observe(run, rollout, turn.instance))
    replicas.await_stopped_users(run, rollout.groups[0], turn.instance, rollout.limit_s)
    if turn.dependents:
        waits.require(waits.wait_until_online(run, turn.dependents, rollout.limit_s), "", UNHEALTHY)
    if turn.in_sync:
        replicas.await_in_sync(run, rollout.groups[0], [turn.instance], rollout.limit_s)

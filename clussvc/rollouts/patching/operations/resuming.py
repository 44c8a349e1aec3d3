"""Returns the current node to service."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import POLL_INTERVAL_S, Failed
from clussvc.model.patching.jobs import Action
from clussvc.model.patching.sentences import listed
from clussvc.rollouts.patching.operations import jobs, readiness, report, trials
from clussvc.rollouts.patching.operations.patch_run import PatchRun, among, without
from clussvc.rollouts.patching.operations.state import Phase

FAILBACK_POLL_S: Final = 0.5
STABLE_FOR_S: Final = 2.0
"""How long a node must stay recovered. The primary polls its replicas, so its report can be older than their start."""


def return_to_service(patch: PatchRun) -> None:
    """Start what was stopped on the node, and resume it unless somebody else has paused it."""
    patch.save_turn(replace(patch.turn, doubtful=True))
    if Action.REBOOT not in patch.turn.done:
        report.note_pending_reboot(patch, patch.turn.reboot_reason)
    _bring_back(patch)
    if patch.limits.has_after and patch.turn.is_changed:
        jobs.run_job(patch, Action.AFTER, "Running the post-update hook")
    if patch.turn.is_changed or patch.node in patch.state.continued:
        readiness.require_as_before(patch)
    present = patch.node_state()
    if present.paused_by_patch:
        away = {group: present.owners[group] for group in present.may_fail_back}
        patch.save_turn(replace(patch.turn, away=away, resumed_ms=present.failed_ms), api.node.resume(patch.node))
    elif present.paused:
        report.add_note(patch, "It stays paused, because somebody else has paused it.")
    patch.save_turn(replace(patch.turn, doubtful=False, phase=Phase.RESUMED))
    report.save_open_turn(patch, None)


def await_failback(patch: PatchRun) -> None:
    """Wait for the failbacks that the resume has caused, and watch those groups on the patched node."""
    run = patch.run
    away = list(patch.turn.away)
    if not away:
        return
    on_trial = without(away, patch.state.excused)
    trials.begin(patch, on_trial, patch.turn.resumed_ms)
    until_s = run.now_s() + patch.limits.health_timeout_s
    while True:
        left_s = max(0, int(until_s - run.now_s()))
        pending = run.call(api.patch.failbacks(patch.node, away, left_s))
        if not pending:
            break
        trials.require_sound(patch)
        if run.now_s() >= until_s:
            report.add_note(patch, f"The failback of {listed(pending)} to it was still pending.")
            break
        patch.announce_wait(patch.limits.health_timeout_s, f"for the failback of {listed(pending)}")
        run.sleep(FAILBACK_POLL_S)
    report.record_moves(patch, patch.turn.away)
    trials.watch(patch, among(on_trial, patch.node_state().failover_groups))
    trials.require_sound(patch)
    trials.end(patch, [])


def _bring_back(patch: PatchRun) -> None:
    """Start the stopped groups, the load-balancing hosts last. After an update, they are on trial."""
    awaited = "until it is healthy, its instances are online and its replicas are in sync"
    patch.announce_wait(patch.limits.health_timeout_s, awaited)
    _await_recovery(patch, [])
    present = patch.node_state()
    returning = among(patch.turn.returns, present.withheld, present.instances, present.failover_groups)
    if patch.turn.is_updated and patch.state.trial is None:
        trials.begin(patch, returning, present.failed_ms)
    for hosts in (False, True):
        present = patch.node_state()
        if present.paused and present.left_over:
            patch.run.change(api.patch.bring_back(patch.node, hosts))
        _await_recovery(patch, without(returning, patch.node_state().withheld))
    if patch.turn.is_updated:
        trials.watch(patch, returning, only_trial=True)
        trials.end(patch, [patch.node])


def _await_recovery(patch: PatchRun, groups: Sequence[str]) -> None:
    run = patch.run
    limit_s = patch.limits.health_timeout_s
    if groups:
        waits.require(trials.wait_until_online(patch, groups, limit_s), "", "node-not-recovered")
    until_s = run.now_s() + limit_s
    last_problem_s = run.now_s()
    while True:
        trials.require_sound(patch, only_trial=True)
        problem = patch.node_state(awaited=groups).problem
        if problem and run.now_s() >= until_s:
            message = f"{patch.node} did not recover in time: {problem}."
            raise Failed(waits.STATUS_PENDING, message, "node-not-recovered")
        if problem:
            last_problem_s = run.now_s()
        elif not groups or run.now_s() - last_problem_s >= STABLE_FOR_S:
            return
        run.sleep(POLL_INTERVAL_S)

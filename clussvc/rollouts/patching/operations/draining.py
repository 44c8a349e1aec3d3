"""Takes the current node out of service."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, WaitState
from clussvc.model.patching.sentences import joined, listed_groups
from clussvc.model.programs.task_runs import TASK_RUNNING
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import report, trials
from clussvc.rollouts.patching.operations.patch_run import PatchRun, among, without
from clussvc.rollouts.patching.operations.state import Phase, obstacle_key

OBSTACLE_WAIT_S: Final = 60.0
"""How long an obstacle may take to go away, such as a replica that reconnects after a switchover."""
OBSTACLE_POLL_S: Final = 2.0


def obstacles(patch: PatchRun, *, reboots: bool) -> list[str]:
    """Return why the cluster cannot spare the node, except for what ``--force`` has accepted."""
    accepted = set(patch.state.accepted)
    rows = patch.run.call(api.patch.obstacles(patch.node, reboots))
    return [row["text"] for row in rows if obstacle_key(row["code"], row["group"]) not in accepted]


def require_spare(patch: PatchRun, *, reboots: bool) -> None:
    """Wait until the cluster can spare the node. Raises Failed."""
    limit_s = min(OBSTACLE_WAIT_S, patch.limits.health_timeout_s)
    began_s = patch.run.now_s()
    while True:
        reasons = obstacles(patch, reboots=reboots)
        if not reasons:
            return
        waited_s = patch.run.now_s() - began_s
        if waited_s >= limit_s and _awaits_task(patch, reboots=reboots):
            limit_s = patch.limits.health_timeout_s
        if waited_s >= limit_s:
            problem = f"The cluster cannot spare {patch.node}. {joined(reasons)}"
            raise Failed(Win32.INVALID_STATE, problem, "cannot-spare-node")
        patch.announce_wait(limit_s, f"until the cluster can spare it. {reasons[0].rstrip('.')}")
        patch.run.sleep(OBSTACLE_POLL_S)


def _awaits_task(patch: PatchRun, *, reboots: bool) -> bool:
    """Return whether the run of a scheduled task is an obstacle. It ends by itself, so it is worth a longer wait."""
    return any(row["code"] == TASK_RUNNING for row in patch.run.call(api.patch.obstacles(patch.node, reboots)))


def empty(patch: PatchRun) -> None:
    """Move the failover groups and drain the load balancers, and only then stop what they rely on."""
    node = patch.node
    order = patch.state.order
    later = list(order[order.index(node) + 1 :])
    for _ in range(patch.node_state().batches):
        patch.run.change(api.patch.hand_over(node, later))
    _await_drain(patch, "for its groups to move and its connections to drain")
    if patch.turn.phase is Phase.DRAINING:
        _try_moved(patch, later)

    present = patch.node_state()
    staying = list(present.failover_groups)
    accepted = set(patch.state.accepted)
    _require_gone(node, [group for group in staying if obstacle_key("cannot-move", group) not in accepted])
    for _ in range(present.batches):
        patch.run.change(api.patch.stop_rest(node, later, staying))
    _await_drain(patch, "for its remaining groups and instances to stop")
    present = patch.node_state()
    _require_gone(node, present.failover_groups + present.instances)


def _require_gone(node: str, groups: Sequence[str]) -> None:
    if groups:
        problem = f"{listed_groups(groups)} did not leave {node}. For the cause: {command('explain', groups[0])}"
        raise Failed(Win32.INVALID_STATE, problem, "drain-failed")


def _await_drain(patch: PatchRun, awaited: str) -> None:
    patch.announce_wait(patch.limits.health_timeout_s, awaited)
    run = patch.run
    until_s = run.now_s() + patch.limits.health_timeout_s
    while True:
        round_ends_s = min(until_s, run.now_s() + waits.ROUND_S)
        outcome = waits.wait_for(run, "node drain", [patch.node], round_ends_s - run.now_s())
        is_final = outcome.state is WaitState.DONE or run.now_s() < round_ends_s
        trials.require_sound(patch, only_trial=True)
        if is_final or run.now_s() >= until_s:
            break
    waits.require(outcome, f"The drain of {patch.node} did not finish.", "drain-failed")


def _try_moved(patch: PatchRun, later: Sequence[str]) -> None:
    """Watch the groups that were online before their move, and record the moves."""
    present = patch.node_state()
    groups = without(patch.turn.sources, present.failover_groups, present.withheld)
    sources = dict.fromkeys(groups, patch.node)
    report.record_moves(patch, sources)
    if patch.state.trial is not None:
        trials.watch(patch, among(groups, patch.turn.returns))
        moves = report.record_moves(patch, sources)
        trials.end(patch, without([move.target for move in moves], later))
    patch.save_turn(replace(patch.turn, phase=Phase.OUT_OF_SERVICE))

"""The steps of a run: five for each node, and a final check."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.run import Run
from clussvc.model.patching.jobs import Action
from clussvc.model.patching.stored_report import Outcome
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import draining, jobs, readiness, report, resuming, trials, versions
from clussvc.rollouts.patching.operations.patch_run import NodeState, PatchRun, among
from clussvc.rollouts.patching.operations.state import Phase, RebootPolicy, Trial, Turn

CONFIRM_WAIT_S: Final = 60.0


def check_node(run: Run, node: str) -> None:
    """Begin the node's turn. Download the updates while it still serves, and skip it if there is nothing to do."""
    patch = PatchRun(run)
    is_first = node == patch.state.order[0] and report.row_of(patch, node).outcome is Outcome.NOT_STARTED
    if is_first and len(patch.state.order) > 1 and not patch.limits.has_command:
        _check_all(patch)
    _begin_turn(patch, node)
    if patch.turn.phase is Phase.SKIPPED:
        return
    report.save_row(patch, replace(report.row_of(patch), outcome=Outcome.RUNNING))
    if patch.limits.has_command:
        run.skip("The run has an update command of its own.")
        return
    job = jobs.run_job(patch, Action.CHECK, "Checking for updates")
    if job.pending or patch.limits.reboot.reboots(job.reboot_reason) or patch.turn.doubtful:
        return
    patch.progress("All of its updates are kept back." if job.kept_back else "It is up to date.")
    report.note_kept_back(patch, job)
    report.note_pending_reboot(patch, job.reboot_reason)
    _try_again(patch)
    report.record_outcome(patch, Outcome.UP_TO_DATE)
    patch.save_turn(replace(patch.turn, phase=Phase.SKIPPED))


def drain_node(run: Run, node: str) -> None:
    """Check that the cluster can spare the node, and empty it."""
    patch = PatchRun(run)
    if _skips_node(patch):
        return
    if patch.turn.phase is Phase.CHECKING:
        draining.require_spare(patch, reboots=patch.limits.reboot is not RebootPolicy.NEVER)
        readiness.record_baseline(patch)
        present = _require_open_window(patch, node)
        trials.require_sound(patch)
        patch.progress("Draining...")
        # An instance that has stopped an earlier run must recover, even if it is not online now.
        suspects = present.instances if present.left_over else _failed_before(patch, present)
        returns = tuple(dict.fromkeys(present.online + present.withheld + suspects))
        trial = Trial(groups=among(present.failover_groups, returns), since_ms=present.failed_ms, except_on=node)
        turn = replace(patch.turn, phase=Phase.DRAINING, returns=returns, sources=present.failover_groups)
        patch.save(replace(patch.state, turn=turn, trial=trial))
    draining.empty(patch)
    readiness.record_baseline(patch)


def update_node(run: Run, _node: str) -> None:
    """Run the pre-update hook and the update."""
    patch = PatchRun(run)
    if _skips_node(patch):
        return
    if patch.limits.has_before and Action.BEFORE not in patch.turn.done:
        jobs.run_job(patch, Action.BEFORE, "Running the pre-update hook")
    if patch.turn.job is not Action.UPDATE and not patch.turn.is_updated:
        trials.require_sound(patch)
    if jobs.run_job(patch, Action.UPDATE, "Updating").reused:
        run.skip("An earlier run has updated the node.")


def reboot_node(run: Run, _node: str) -> None:
    """Reboot the node if the policy asks for that. Otherwise restart its service if that has been upgraded."""
    patch = PatchRun(run)
    turn = patch.turn
    if _skips_node(patch):
        return
    if Action.REBOOT in turn.done:
        run.skip("The node has been rebooted already.")
        return
    if patch.limits.reboot.reboots(turn.reboot_reason):
        if turn.job is not Action.REBOOT:
            # The update may have taken long. Another node may have failed, or somebody may have resumed this one.
            draining.require_spare(patch, reboots=True)
            draining.empty(patch)
        because = f", because {turn.reboot_reason}" if turn.reboot_reason else ""
        jobs.run_job(patch, Action.REBOOT, f"Rebooting{because}")
        return
    if turn.outdated and _restart_service(patch):
        run.skip("Only the cluster service was restarted.")
    elif patch.limits.reboot is RebootPolicy.NEVER:
        run.skip("This run never reboots.")
    else:
        run.skip("The node needs no reboot.")


def resume_node(run: Run, _node: str) -> None:
    """Bring the node's instances back, watch them, run the post-update hook, resume the node, and await failbacks."""
    patch = PatchRun(run)
    if _skips_node(patch):
        return
    if patch.turn.phase is not Phase.FINISHED:
        resuming.return_to_service(patch)
        report.record_outcome(patch, Outcome.PATCHED)
        patch.save_turn(replace(patch.turn, phase=Phase.FINISHED))
    resuming.await_failback(patch)
    patch.progress("Done.")


def confirm_groups(run: Run, _parameter: None) -> None:
    """Fail unless every group that the run has moved is online, even one that was broken before."""
    patch = PatchRun(run)
    trials.require_sound(patch)
    versions.note_differences(patch)
    moved = report.moved_names(patch)
    groups = set(patch.node_state().owners) if moved is None else moved & patch.wanted_groups()
    if not groups:
        run.skip("No group was moved.")
        return
    limit_s = min(CONFIRM_WAIT_S, patch.limits.health_timeout_s)
    run.progress(f"Waiting up to {limit_s:g}s until all moved groups are online...")
    outcome = waits.wait_until_online(run, sorted(groups), limit_s)
    verb = "may have" if moved is None else "has"
    waits.require(outcome, f"The run {verb} moved that group. All nodes are patched.", "group-failed")


def miss_window(_run: Run, problem: str) -> None:
    """Fail, so that status, the report and the event history show the missed window."""
    raise Failed(Win32.INVALID_STATE, problem, "window-missed")


OF_EACH_NODE: Final = (check_node, drain_node, update_node, reboot_node, resume_node)


def _skips_node(patch: PatchRun) -> bool:
    """Skip the current step if the node has nothing to install, and return whether that is so."""
    is_skipped = patch.turn.phase is Phase.SKIPPED
    if is_skipped:
        patch.run.skip("The node has nothing to install.")
    return is_skipped


def _restart_service(patch: PatchRun) -> bool:
    """Restart the upgraded cluster service unless quorum needs it, and return whether it was restarted."""
    if patch.turn.job is not Action.RESTART and draining.obstacles(patch, reboots=True):
        report.add_note(patch, "The cluster service still runs its old release, because quorum needs it.")
        return False
    jobs.run_job(patch, Action.RESTART, "Restarting the cluster service, which has been upgraded")
    return True


def _check_all(patch: PatchRun) -> None:
    """Refresh and download on all nodes at once, so that what is published during the run reaches none of them."""
    order = patch.state.order
    _require_open_window(patch, order[0])
    for node in order:
        patch.run.call(api.patch.job(node, Action.CHECK.value))
    for node in order:
        _begin_turn(patch, node)  # A failure belongs to this node.
        jobs.run_job(patch, Action.CHECK, "Downloading the updates")
    _begin_turn(patch, order[0])
    versions.require_same_updates(patch)


def _begin_turn(patch: PatchRun, node: str) -> None:
    if patch.node == node:
        return
    trials.require_sound(patch)
    present = _require_open_window(patch, node)
    _continue_turn(patch, node)
    doubtful = present.left_over or node in patch.state.continued
    patch.save_turn(Turn(node=node, began_ms=present.at_ms, doubtful=doubtful))


def _continue_turn(patch: PatchRun, node: str) -> None:
    turn = patch.state.continued.get(node)
    if turn is not None:
        report.save_open_turn(patch, replace(turn, since_ms=turn.since_ms or patch.run.current().started_ms))


def _require_open_window(patch: PatchRun, node: str) -> NodeState:
    present = patch.node_state(node)
    end_ms = patch.arguments.end_ms
    if end_ms is not None and present.at_ms >= end_ms:
        raise Failed(Win32.INVALID_STATE, f"The patch window ended before the turn of {node}.", "window-ended")
    return present


def _failed_before(patch: PatchRun, present: NodeState) -> tuple[str, ...]:
    """Return the node's instances that stopped the previous run."""
    return tuple(group for group in present.instances if (group, patch.node) in patch.state.retry)


def _try_again(patch: PatchRun) -> None:
    """Watch the instances that stopped the previous run, although their node has nothing to install."""
    present = patch.node_state()
    suspects = _failed_before(patch, present)
    trials.begin(patch, suspects, present.failed_ms)
    trials.watch(patch, suspects)
    trials.end(patch, [patch.node])

"""The end of a patch run. If it is cut short, the current node returns to service unless its state is doubtful."""

from __future__ import annotations

from dataclasses import replace

from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.run import Run
from clussvc.model.operations import CANCELLED
from clussvc.model.patching import sentences
from clussvc.model.patching.jobs import Action
from clussvc.model.patching.stored_report import Outcome
from clussvc.model.suggestions import command
from clussvc.rollouts.patching.operations import failed_groups, jobs, report, resuming, steps
from clussvc.rollouts.patching.operations.patch_run import PatchRun
from clussvc.rollouts.patching.operations.state import Phase


def clean_up(run: Run) -> None:
    """Deal with the groups that have failed and the node whose turn was cut short, and complete the report."""
    patch = PatchRun(run)
    error = run.current().progress.error
    if error is not None:
        _end_early(patch, is_cancelled=error.code == CANCELLED)
    if patch.node:
        report.record_groups(patch)


def _end_early(patch: PatchRun, *, is_cancelled: bool) -> None:
    is_scheduled = patch.arguments.end_ms is not None
    left = ""
    remedy = ""
    if patch.node:
        left = _restore_service(patch, is_cancelled=is_cancelled)
        remedy = f"{left or 'No node stays paused because of this run.'} {_how_to_continue(patch)}".strip()
    elif is_scheduled:
        remedy = f"To patch now: {command('patch')}"
    # Nobody watches a scheduled run, so status must report its failure.
    if left or (is_scheduled and not is_cancelled):
        patch.run.leave_behind(remedy)
    else:
        report.save(patch, replace(report.load(patch), remedy=remedy))


def _restore_service(patch: PatchRun, *, is_cancelled: bool) -> str:
    """Rescue the failed groups and the current node, and return the sentences that say what is left to do."""
    failed_groups.record(patch)
    failed_groups.add_notes(patch)
    turn = patch.turn
    is_untouched = turn.job is None and not turn.doubtful and not turn.is_changed
    failed_groups.move_back(patch, may_resume=is_untouched)
    paused = ""
    if not turn.phase.is_final:
        paused = _wind_down(patch, is_cancelled=is_cancelled)
        failed_groups.move_back(patch, may_resume=False)
    return f"{failed_groups.describe(patch)} {paused or _still_paused(patch)}".strip()


def _still_paused(patch: PatchRun) -> str:
    """Describe the node that an earlier run has left out of service, if this one has ended before its turn."""
    first = report.load(patch).nodes[0]
    if first.outcome is not Outcome.NOT_STARTED:
        return ""
    present = patch.node_state(first.node)
    return sentences.stays_paused(first.node, present.withheld) if present.left_over else ""


def _wind_down(patch: PatchRun, *, is_cancelled: bool) -> str:
    """Return the node to service, or else return the sentences that say in what state it is left."""
    patch.run.attempts_left = 1
    problem = ""
    if patch.turn.phase.is_drained:
        try:
            if is_cancelled:
                _finish_job(patch)
            if _may_return(patch, is_cancelled=is_cancelled):
                patch.save_turn(replace(patch.turn, returning=True))
                resuming.return_to_service(patch)
        except Failed as failed:
            problem = f"{failed.message} "
    present = patch.node_state()
    stays_out = present.left_over or (present.paused and patch.turn.phase.is_drained)
    if stays_out or not is_cancelled:  # An operation that leaves something behind has failed, even if it was cancelled.
        report.record_outcome(patch, Outcome.FAILED)
    else:
        report.record_outcome(patch, Outcome.PATCHED if _is_complete(patch) else Outcome.CANCELLED)
    if not stays_out:
        return ""
    return problem + sentences.stays_paused(patch.node, present.withheld)


def _is_complete(patch: PatchRun) -> bool:
    """Return whether the node has had its whole turn despite the cancellation, so that no later run repeats it."""
    turn = patch.turn
    if turn.phase is not Phase.RESUMED or not turn.is_updated:
        return False
    if patch.limits.reboot.reboots(turn.reboot_reason):
        return Action.REBOOT in turn.done
    return not turn.outdated or Action.RESTART in turn.done


def _may_return(patch: PatchRun, *, is_cancelled: bool) -> bool:
    """Return whether the node is sound, or was on its way back when the run was cancelled or interrupted."""
    was_resuming = _last_step(patch) == steps.resume_node.__name__
    if patch.turn.returning or (is_cancelled and was_resuming):
        return True
    return patch.turn.job is None and not patch.turn.doubtful


def _last_step(patch: PatchRun) -> str:
    operation = patch.run.current()
    return operation.steps[operation.progress.position].name


def _finish_job(patch: PatchRun) -> None:
    """Wait for the job that was under way, because neither a package manager nor a reboot can be stopped safely."""
    action = patch.turn.job
    if action is not None:
        jobs.run_job(patch, action, f"The {action.title} cannot be stopped")


def _how_to_continue(patch: PatchRun) -> str:
    rows = report.load(patch).nodes
    failed_on = {node for _, node in patch.state.failed or ()}
    left = [row.node for row in rows if not row.outcome.is_done or row.node in failed_on]
    if not left:
        return ""
    return sentences.how_to_continue(patch.run.current().number, needs_force=bool(patch.state.accepted))

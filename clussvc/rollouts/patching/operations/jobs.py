"""Runs a job on the node that is being patched, and waits for it. A job that is overdue is never killed."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.typed_state import from_json
from clussvc.model.patching.jobs import Action, JobPhase, JobStatus
from clussvc.model.user_input import units
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import report
from clussvc.rollouts.patching.operations.patch_run import PatchRun

POLL_INTERVAL_S: Final = 0.5
LAST_OUTPUT_LENGTH: Final = 300
_FAILED_PACKAGES: Final = ("Errors were encountered while processing:", "Failed:")


def run_job(patch: PatchRun, action: Action, announcement: str) -> JobStatus:
    """Start the job unless it has been started, and return it once it has succeeded. Raises Failed."""
    limit = units.exact(_limit_s(patch, action), "s")
    awaited = "the node to rejoin" if action.stops_service else "it to finish"
    sentence = f"{announcement}. Waiting up to {limit} for {awaited}..."
    patch.progress(sentence)
    patch.save_turn(replace(patch.turn, job=action))
    if action is Action.REBOOT:
        report.save_row(patch, replace(report.row_of(patch), reboot_started=True))
    job = _await_end(patch, action, sentence)
    has_succeeded = _has_returned(job, action) or job.state is JobPhase.SUCCEEDED

    row = report.row_of(patch)
    if job.packages is not None:
        row = replace(row, packages=job.packages, package_count=job.package_count)
    includes_reboot = action is Action.UPDATE and job.reused and job.rebooted
    if action is Action.REBOOT or includes_reboot:
        row = replace(row, rebooted=has_succeeded, reboot_started=has_succeeded)
    report.save_row(patch, row)

    if has_succeeded:
        if action is Action.UPDATE:
            _record_update(patch, job)
        if job.reused:
            report.add_note(patch, f"The {action.title} was not repeated, because an earlier run has done it.")
        finished = [action, Action.REBOOT] if includes_reboot else [action]
        done = tuple(dict.fromkeys([*patch.turn.done, *finished]))
        patch.save_turn(replace(patch.turn, job=None, done=done))
        return job
    is_harmless = action in (Action.CHECK, Action.BEFORE) or not job.began
    if job.state is JobPhase.FAILED and is_harmless:
        patch.save_turn(replace(patch.turn, job=None))
    cause = job.error or ("the machine rebooted" if job.rebooted else "its process was killed")
    raise _failure(patch, job, f"The {action.title} failed on {patch.node}: {cause}.", Win32.INSTALL_FAILURE)


def _record_update(patch: PatchRun, job: JobStatus) -> None:
    report.note_kept_back(patch, job)
    started = job.started_units
    if started:
        note = (
            f"The update started {', '.join(started)} outside the cluster. Such a unit can take the port or the data "
            "of a clustered server. Unless the machine needs it, run there: "
            f"systemctl disable --now {' '.join(started)}"
        )
        report.add_note(patch, note)
    patch.save_turn(replace(patch.turn, doubtful=False, reboot_reason=job.reboot_reason, outdated=job.is_outdated))


def _limit_s(patch: PatchRun, action: Action) -> int:
    return patch.limits.reboot_timeout_s if action.stops_service else patch.limits.update_timeout_s


def _await_end(patch: PatchRun, action: Action, sentence: str) -> JobStatus:
    run = patch.run
    is_ending = run.current().progress.error is not None
    limit_s = _limit_s(patch, action)
    began_s = run.now_s()
    answered_s = began_s
    while True:
        job = from_json(JobStatus, run.call(api.patch.job(patch.node, action.value)))
        if job.silent is None:
            answered_s = run.now_s()
            if _has_ended(job, action):
                run.end_wait()
                return job
        if run.now_s() - began_s >= limit_s:
            raise _overdue(patch, action, job, limit_s)
        if run.now_s() - answered_s >= patch.limits.reboot_timeout_s:
            raise _overdue(patch, action, job, patch.limits.reboot_timeout_s)
        if not is_ending:
            patch.progress(job.progress or sentence)
        elif not run.waits_for([patch.node], limit_s):
            problem = f"The run stopped waiting for the {action.title} on {patch.node}."
            raise Failed(Win32.TIMEOUT, problem, "patch-failed")
        run.sleep(POLL_INTERVAL_S)


def _has_ended(job: JobStatus, action: Action) -> bool:
    if action.stops_service:
        return _has_returned(job, action) or (job.state is JobPhase.FAILED and not job.restarted)
    return job.state not in (JobPhase.WAITING, JobPhase.RUNNING)


def _has_returned(job: JobStatus, action: Action) -> bool:
    if not action.stops_service or not job.is_member:
        return False
    return job.rebooted if action is Action.REBOOT else job.restarted


def _overdue(patch: PatchRun, action: Action, job: JobStatus, limit_s: int) -> Failed:
    node = patch.node
    limit = units.exact(limit_s, "s")
    if action.stops_service:
        cause = job.silent or ("it has not rejoined" if job.restarted else "it has not shut down yet")
        problem = f"{node} did not return from its {action.title} within {limit}: {cause}."
        problem += " Check its console, and that the cluster service starts there."
    elif job.silent is not None:
        problem = f"{node} was lost during the {action.title}: {job.silent}. Check its console."
    elif job.state is JobPhase.WAITING:
        problem = f"The {action.title} did not start on {node} within {limit}. {job.progress}"
    else:
        problem = f"The {action.title} on {node} has not finished within {limit}. It was left running."
        if job.unit:
            problem += f" Inspect it there with 'systemctl status {job.unit}'; 'systemctl kill {job.unit}' ends it."
    return _failure(patch, job, problem, Win32.TIMEOUT)


def _ending_of(output: str) -> str:
    """Return the last line, or all from the heading under which dpkg or dnf lists the packages that have failed."""
    lines = [line.strip() for line in output.splitlines()]
    start = max((index for index, line in enumerate(lines) if line in _FAILED_PACKAGES), default=-1)
    return " ".join(lines[start:])[-LAST_OUTPUT_LENGTH:]


def _failure(patch: PatchRun, job: JobStatus, problem: str, status: int) -> Failed:
    output = job.output.strip()
    if output:
        report.save(patch, replace(report.load(patch), output=output))
        problem += f" Its last output was {_ending_of(output)!r}; the rest is in {job.log} on that node."
    return Failed(status, problem, "patch-failed")

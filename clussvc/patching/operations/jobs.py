"""Runs a job on the node that is being patched, and waits for it. A job that is overdue is never killed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.compat.win32 import Win32
from clussvc.model.user_input import units
from clussvc.operations.cluster import Failed
from clussvc.operations.run import Run
from clussvc.patching.operations import report

if TYPE_CHECKING:
    from clussvc.patching.results import PatchJob

POLL_INTERVAL_S: Final = 0.5
LAST_OUTPUT_LENGTH: Final = 300
_FAILED_PACKAGES: Final = ("Errors were encountered while processing:", "Failed:")
_TITLES: Final = {
    "check": "check for updates",
    "before": "pre-update hook",
    "update": "update",
    "reboot": "reboot",
    "restart": "restart of the cluster service",
    "after": "post-update hook",
}


def run_job(run: Run, node: str, action: str) -> PatchJob:
    """Start the job unless it has been started, and return it once it has succeeded. Raises Failed.

    The state's ``job`` names a job whose outcome is unknown, or that has failed and may have damaged the node.
    """
    run.save(job=action)
    if action == "reboot":
        report.record(run, node, reboot_started=True)
    job = _await_end(run, node, action)
    has_succeeded = _has_returned(job, action) or job["state"] == "succeeded"
    if "packages" in job:
        report.record(run, node, packages=job["packages"], package_count=job["package_count"])
    if has_succeeded and action == "reboot":
        report.record(run, node, rebooted=True)
    is_harmless = job["state"] == "failed" and (action in ("check", "before") or not job["began"])
    if has_succeeded:
        run.save(job="", done=sorted({*run.state["done"], action}))
        return job
    if action == "reboot" and job["state"] == "failed":
        report.record(run, node, reboot_started=False)
    if is_harmless:
        run.save(job="")
    problem = job.get("error") or ("the machine rebooted" if job["rebooted"] else "its process was killed")
    raise _failure(run, job, f"The {_TITLES[action]} failed on {node}: {problem}.", Win32.INSTALL_FAILURE)


def _await_end(run: Run, node: str, action: str) -> PatchJob:
    limits, is_ending = run.state["limits"], run.current().progress.error is not None
    limit_s = limits["reboot_timeout_s" if action in ("reboot", "restart") else "update_timeout_s"]
    began_s = answered_s = run.now_s()
    while True:
        job = run.call(api.patch.job(node, action))
        if "silent" not in job:
            answered_s = run.now_s()
            if _has_ended(job, action):
                return job
        if run.now_s() - began_s >= limit_s:
            raise _overdue(run, node, action, job, limit_s)
        if run.now_s() - answered_s >= limits["reboot_timeout_s"]:
            raise _overdue(run, node, action, job, limits["reboot_timeout_s"])
        if is_ending and not run.waits_for([node], limit_s):
            raise Failed(Win32.TIMEOUT, f"The run stopped waiting for the {_TITLES[action]} on {node}.", "patch-failed")
        if not is_ending and job.get("progress"):
            run.progress(f"{node}: {job['progress']}")
        run.sleep(POLL_INTERVAL_S)


def _has_ended(job: PatchJob, action: str) -> bool:
    if action in ("reboot", "restart"):
        return _has_returned(job, action) or (job["state"] == "failed" and not job["restarted"])
    return job["state"] not in ("waiting", "running")


def _has_returned(job: PatchJob, action: str) -> bool:
    is_new = {"reboot": job["rebooted"], "restart": job["restarted"]}.get(action, False)
    return is_new and job["is_member"]


def _overdue(run: Run, node: str, action: str, job: PatchJob, limit_s: int) -> Failed:
    limit = units.exact(limit_s, "s")
    if action in ("reboot", "restart"):
        cause = job.get("silent") or ("it has not rejoined" if job["restarted"] else "it has not shut down yet")
        problem = f"{node} did not return from its {_TITLES[action]} within {limit}: {cause}."
        problem += " Check its console, and that the cluster service starts there."
    elif "silent" in job:
        problem = f"{node} was lost during the {_TITLES[action]}: {job['silent']}. Check its console."
    elif job["state"] == "waiting":
        problem = f"The {_TITLES[action]} did not start on {node} within {limit}. {job.get('progress', '')}"
    else:
        problem = f"The {_TITLES[action]} on {node} has not finished within {limit}. It was left running."
        if job["unit"]:
            problem += (
                f" Inspect it there with 'systemctl status {job['unit']}'; 'systemctl kill {job['unit']}' ends it."
            )
    return _failure(run, job, problem, Win32.TIMEOUT)


def _ending_of(output: str) -> str:
    """Return the last line, or all from the heading under which dpkg or dnf lists the packages that have failed."""
    lines = [line.strip() for line in output.splitlines()]
    start = max((index for index, line in enumerate(lines) if line in _FAILED_PACKAGES), default=-1)
    return " ".join(lines[start:])[-LAST_OUTPUT_LENGTH:]


def _failure(run: Run, job: PatchJob, problem: str, status: int) -> Failed:
    if output := job.get("output", "").strip():
        report.record_output(run, output)
        problem += f" Its last output was {_ending_of(output)!r}; the rest is in {job['log']} on that node."
    return Failed(status, problem, "patch-failed")

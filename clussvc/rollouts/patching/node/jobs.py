"""The node query ``patch``: facts about this machine, or with ``operation`` and ``action`` the state of a job.

A job is started when it is first asked for. The query names no command: this node reads those from the replicated log.
Each job has its own transient unit and keeps its state in the data directory, so it survives the service.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.api.engine.arguments import unpack
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.config import Config
from clussvc.model.operations import Operation
from clussvc.model.patching.inventory import Inventory
from clussvc.model.patching.jobs import (
    Action,
    HostFacts,
    HostQuestion,
    JobPhase,
    JobQuestion,
    JobRequest,
    JobState,
    JobStatus,
    unit_name,
    without_nulls,
)
from clussvc.model.patching.runs import patch_runs
from clussvc.model.patching.settings import PatchSettings, patch_settings
from clussvc.model.patching.stored_report import read_report
from clussvc.model.patching.upgrades import is_upgrade_unfinished
from clussvc.model.states import NodePhase
from clussvc.model.user_input.text import sanitize
from clussvc.plugin.masking import head, read_tail
from clussvc.rollouts.patching.node import host, packages
from clussvc.rollouts.patching.node.earlier_jobs import EarlierJobs, record_command
from clussvc.rollouts.patching.node.saved_updates import load_updates
from clussvc.system import masking
from clussvc.system.files import replace_file
from clussvc.system.process.installation import releases
from clussvc.system.process.procfs import boot_id, machine_up_ms
from clussvc.system.process.tree import started_at

RUNS_KEPT: Final = 10
OUTPUT_BYTES: Final = 8_192
OUTPUT_LINES: Final = 20
PENDING_TIMEOUT_S: Final = 8.0
START_WAIT_S: Final = 3.0
_STARTING: Final = threading.Lock()
_UNMANAGED: Final = "its cluster service is not a systemd service with a machine of its own, as in a lab or a demo"

Payload = Mapping[str, Any]


def answer_patch(access: ClusterAccess, directory: Path, question: Payload) -> Payload:
    """Answer the query. ``directory`` has the files of the jobs."""
    if "inventory" in question:
        return to_json(_inventory(access, directory))
    if "action" not in question:
        return to_json(_facts(from_json(HostQuestion, question), access.config()))
    try:
        job = from_json(JobQuestion, question)
    except ValueError:
        status = JobStatus(silent="its release does not know this job")
    else:
        status = _job(access, directory, job)
    return without_nulls(to_json(status))


def _job(access: ClusterAccess, directory: Path, question: JobQuestion) -> JobStatus:
    access.wait_for_index(question.index, access.config().timing.waits.peer_reply_ms)
    run = next((run for run in patch_runs(access.config()) if run.number == question.operation), None)
    if run is None or run.ended:
        return JobStatus(silent="it does not know this patch run yet")
    path = _run_directory(directory, run) / f"{question.action.value}.json"
    with _STARTING:
        obstacle = "" if path.exists() else _start(access, run, path)
    job = _state_of(path) if path.exists() else JobState(progress=obstacle)
    has_rebooted = job.boot not in (None, boot_id())
    has_updated = question.action is Action.UPDATE and job.state is JobPhase.SUCCEEDED
    log = path.with_suffix(".log")
    redact = access.redactor().redact
    return replace(
        JobStatus(**vars(job)),
        output=sanitize(redact(_last_output(log))),
        error=sanitize(redact(job.error)),
        progress=sanitize(redact(job.progress)),
        log=str(log),
        rebooted=has_rebooted,
        restarted=has_rebooted or job.service not in (None, _own_process()),
        is_member=access.view().phase is NodePhase.MEMBER,
        is_outdated=has_updated and bool(job.unit) and _is_outdated(),
    )


def _is_outdated() -> bool:
    release = releases()
    return release["runs"] != release["installed"]


def _run_directory(directory: Path, run: Operation) -> Path:
    # The time makes the name unique even if a restored cluster uses the number again.
    return directory / f"{run.started_ms}-{run.number}"


def _inventory(access: ClusterAccess, directory: Path) -> Inventory:
    config = access.config()
    manager = packages.find_manager(config.name) if host.service_unit() else None
    if manager is None:
        return Inventory()
    run = next((run for run in patch_runs(config) if not run.ended), None)
    updates = load_updates(_run_directory(directory, run)) if run else None
    return Inventory(platform=packages.platform_name(), installed=manager.versions(), updates=updates)


def _facts(question: HostQuestion, config: Config) -> HostFacts:
    unit = host.service_unit()
    if not unit:
        return HostFacts(unmanaged=_UNMANAGED)
    manager = packages.find_manager(config.name)
    pending = manager.pending(PENDING_TIMEOUT_S) if manager and question.pending else None
    return HostFacts(
        manager=manager.name if manager else "",
        starts_at_boot=host.starts_at_boot(unit),
        pending=None if pending is None else sorted(pending),
        reboot_reason=packages.reboot_reason(manager, _booted_s()) if question.details else "",
        update_command=shlex.join(manager.upgrade()) if manager and question.pending else "",
        enabled_units=tuple(filter(host.starts_at_boot, question.units)),
        upgrade_unfinished=is_upgrade_unfinished(config),
    )


def _booted_s() -> float:
    return time.time() - machine_up_ms() / 1_000


def _own_process() -> tuple[int, int | None]:
    return os.getpid(), started_at(os.getpid())


def _pid_of(job: JobState) -> int:
    assert job.process is not None
    assert job.process[0] is not None
    return job.process[0]


def _state_of(path: Path) -> JobState:
    job = from_json(JobState, json.loads(path.read_text()))
    if job.state is not JobPhase.RUNNING:
        return job
    pid = _pid_of(job)
    if job.boot == boot_id() and job.process == (pid, started_at(pid)):
        return job
    latest = from_json(JobState, json.loads(path.read_text()))  # It may have finished since the first reading.
    if latest.state is JobPhase.RUNNING:
        return replace(latest, state=JobPhase.INTERRUPTED)
    return latest


def _start(access: ClusterAccess, run: Operation, path: Path) -> str:
    """Start the job. Return a sentence if it has to wait. A second process for the same job exits by itself."""
    directory = path.parent.parent
    for other in directory.glob("*/*.json"):
        job = _state_of(other)
        if job.state is JobPhase.RUNNING:
            where = job.unit or f"process {_pid_of(job)}"
            return f"Waiting for an earlier job that is still running ({where})."
    directory.mkdir(mode=0o700, exist_ok=True)
    _remove_old_runs(directory)
    path.parent.mkdir(exist_ok=True)
    settings = patch_settings(access.config(), unpack(run.packed_arguments).get("settings", {}))
    request = _request(access, run, path, settings)
    record_command(path, request.command)
    since_ms = _turn_began_ms(access, run)
    if since_ms is not None and EarlierJobs(path.parent, since_ms, _commands(settings)).reuse(request.action):
        return ""
    replace_file(path.with_suffix(".request"), json.dumps(to_json(request)).encode(), mode=0o600)
    problem = _launch(path, request.unit)
    until_s = time.monotonic() + START_WAIT_S
    while not problem and not path.exists() and time.monotonic() < until_s:
        time.sleep(0.05)
    return problem


def _turn_began_ms(access: ClusterAccess, run: Operation) -> int | None:
    """Return the start of the earlier run whose work on this node the run continues."""
    turn = read_report(run.progress.result).open_turn
    if turn is None or turn.node != access.config().node_name(access.node_id()) or turn.since_ms == run.started_ms:
        return None
    return turn.since_ms


def _commands(settings: PatchSettings) -> dict[Action, str]:
    return {Action.BEFORE: settings.before, Action.UPDATE: settings.command, Action.AFTER: settings.after}


def _request(access: ClusterAccess, run: Operation, path: Path, settings: PatchSettings) -> JobRequest:
    config = access.config()
    action = Action(path.stem)
    service_unit = host.service_unit()
    reboot = path.with_name("reboot.json")
    environment = {
        "CLUSSVC_CLUSTER": config.name,
        "CLUSSVC_NODE": config.node_name(access.node_id()),
        "CLUSSVC_PATCH_OPERATION": str(run.number),
        "CLUSSVC_PATCH_STEP": action.value,
        "CLUSSVC_PATCH_REBOOTED": str(int(reboot.exists() and _state_of(reboot).boot != boot_id())),
        "CLUSSVC_PATCH_PACKAGES": str(path.with_name("update.packages")),
    }
    return JobRequest(
        action=action,
        command=_commands(settings).get(action, ""),
        environment=environment,
        lock_timeout_s=settings.lock_timeout_s,
        booted_s=_booted_s(),
        service=_own_process(),
        service_unit=service_unit,
        unit=unit_name(run.number, action) if service_unit else "",
        upgrade_unfinished=is_upgrade_unfinished(config),
    )


def _launch(path: Path, unit: str) -> str:
    argv = [sys.executable, "-m", "clussvc.rollouts.patching.node.job_main", str(path)]
    if not unit:
        process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, start_new_session=True)
        threading.Thread(target=process.wait, name="job", daemon=True).start()
        return ""
    # needrestart must not restart the unit, and what the job has started in the background outlives it.
    properties = ("RefuseManualStop=yes", "KillMode=process", "OOMPolicy=continue", "TasksMax=infinity")
    options = [f"--unit={unit}", "--description=Cluster patch job", *(f"--property={name}" for name in properties)]
    options += [f"--setenv={name}={os.environ[name]}" for name in ("PYTHONPATH",) if name in os.environ]
    options += selinux_options()
    started = host.query("systemd-run", "--quiet", "--collect", "--setenv=HOME=/root", *options, *argv, timeout_s=5)
    reason = head(started.stderr.strip(), 200)
    return f"The job could not be started yet: {reason}" if started.returncode else ""


def selinux_options(own_label: Path = Path("/proc/self/attr/current")) -> list[str]:
    """Return the options that pass on the SELinux context which the service's unit sets on Debian.

    A hook would otherwise run as an init script, which gets no replies from firewalld, for example.
    """
    try:
        label = own_label.read_text().strip("\0\n")
    except OSError:
        return []
    return [f"--property=SELinuxContext={label}"] if ":unconfined_t" in label else []


def _remove_old_runs(directory: Path) -> None:
    for old in sorted(directory.iterdir())[:-RUNS_KEPT]:
        for file in old.iterdir():
            file.unlink()
        old.rmdir()


def _last_output(log: Path) -> str:
    try:
        with log.open("rb") as file:
            text = read_tail(file, OUTPUT_BYTES)
    except OSError:
        return ""
    lines = masking.redactor().redact(text).splitlines()
    return "\n".join([line for line in lines if line.strip()][-OUTPUT_LINES:])

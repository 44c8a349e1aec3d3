"""The process that runs one job of a patch run. Its only argument is the path of the job's state file.

It imports everything at once, because the update may replace the files of clussvc and of Python.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, assert_never

from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.errors import error_text
from clussvc.model.patching.inventory import Updates
from clussvc.model.patching.jobs import Action, JobPhase, JobRequest, JobState, without_nulls
from clussvc.model.patching.sentences import listed
from clussvc.model.patching.upgrades import UNFINISHED_UPGRADE, upgrades_clussvc
from clussvc.rollouts.patching.node import host, packages
from clussvc.rollouts.patching.node.managers import zypper
from clussvc.rollouts.patching.node.managers.base import PackageManager
from clussvc.rollouts.patching.node.saved_updates import load_updates, save_updates
from clussvc.system.files import replace_file
from clussvc.system.process.priority import reset_priority
from clussvc.system.process.procfs import boot_id
from clussvc.system.process.tree import started_at

LOG_BYTES_MAX: Final = 1 << 20
"""A longer log replaces the file ``.log.1``, so a job keeps at most twice as much."""
PACKAGES_REPORTED_MAX: Final = 300
KEPT_BACK_REPORTED_MAX: Final = 15
POLL_INTERVAL_S: Final = 0.5


class JobFailed(Exception):
    """The job cannot go on. The text is a clause for the user."""


class Job:
    """One job, which saves its state after every change."""

    def __init__(self, path: Path, request: JobRequest) -> None:
        self._path = path
        self._request = request
        cluster = request.environment.get("CLUSSVC_CLUSTER", "")
        self._manager = packages.find_manager(cluster) if request.service_unit else None
        self._state = JobState(service=request.service, unit=request.unit)

    def run(self) -> None:
        """Do the work. The state file is on disk before anything happens, so no crash or reboot repeats the job."""
        process = (os.getpid(), started_at(os.getpid()))
        self._save(replace(self._state, state=JobPhase.RUNNING, process=process, boot=boot_id()))
        try:
            self._perform(self._request.action)
        except (JobFailed, OSError) as error:
            self._save(replace(self._state, state=JobPhase.FAILED, error=error_text(error), progress=""))
        else:
            self._save(replace(self._state, state=JobPhase.SUCCEEDED, progress=""))

    def _perform(self, action: Action) -> None:
        match action:
            case Action.CHECK:
                self._check()
            case Action.UPDATE:
                self._update()
            case Action.REBOOT:
                self._reboot()
            case Action.RESTART:
                self._restart()
            case Action.BEFORE | Action.AFTER:
                self._run_command()
            case _:
                assert_never(action)

    def _check(self) -> None:
        manager = self._require_manager()
        self._await_lock()
        self._execute(manager.refresh(), f"{manager.name} could not refresh its package lists, and")
        self._await_lock()
        updates = manager.updates()
        self._require_finished_upgrade(manager)
        count = 1 if updates is None else len(updates.versions)
        if count:
            self._await_lock()
            self._execute(manager.download(), f"{manager.name} could not download the updates, and")
        if updates is not None:
            save_updates(self._path.parent, updates)
        self._record_kept_back(updates)
        self._save(replace(self._state, pending=count, reboot_reason=self._reboot_reason()))

    def _update(self) -> None:
        manager = self._manager if self._request.command else self._require_manager()
        self._await_lock()
        before = manager.installed() if manager else {}
        units = host.running_units() if self._request.service_unit else set()
        try:
            if manager is None or self._request.command:
                self._install(("/bin/sh", "-c", self._request.command), "the command")
            else:
                self._require_checked_versions(manager)
                self._require_finished_upgrade(manager)  # The pre-update hook may have released a held package.
                self._install(manager.upgrade(), manager.name)
                self._record_kept_back(manager.updates())
        finally:
            changed = packages.changed_packages(before, manager.installed() if manager else {})
            self._log("".join(f"{line}\n" for line in changed).encode(), suffix=".packages")
            self._save(
                replace(self._state, packages=tuple(changed[:PACKAGES_REPORTED_MAX]), package_count=len(changed))
            )
        started = sorted(host.running_units() - units) if units else []
        reason = self._reboot_reason() or self._state.reboot_reason
        self._save(replace(self._state, started_units=tuple(started[:10]), reboot_reason=reason))

    def _require_finished_upgrade(self, manager: PackageManager) -> None:
        if self._request.upgrade_unfinished and upgrades_clussvc(manager.pending()):
            raise JobFailed(UNFINISHED_UPGRADE)

    def _require_checked_versions(self, manager: PackageManager) -> None:
        """Refuse versions that the other nodes do not get. A timer may have refreshed the lists since the check."""
        checked = load_updates(self._path.parent)
        if checked is None:
            return
        pending = manager.pending() or {}
        changed = [name for name, version in pending.items() if checked.versions.get(name) != version]
        if self._path.with_name(f"{Action.BEFORE.value}.json").exists():
            # The hook may have released a held package or enabled a repository.
            changed = [name for name in changed if name in checked.versions]
        if changed:
            names = listed([f"{name} {pending[name]}" for name in changed])
            raise JobFailed(
                f"its package lists have changed since the run began, and now offer {names}. "
                "Continue without --nodes, so that all nodes get the same versions"
            )

    def _record_kept_back(self, updates: Updates | None) -> None:
        names = updates.kept_back if updates else ()
        self._log("".join(f"Kept back: {name}\n" for name in names).encode())
        self._save(replace(self._state, kept_back=names[:KEPT_BACK_REPORTED_MAX], kept_back_count=len(names)))

    def _install(self, argv: Sequence[str], title: str) -> None:
        """Run the update. An administrator's command passes on the exit status of zypper."""
        if not isinstance(self._manager, zypper.Zypper) and "zypper" not in self._request.command:
            self._execute(argv, title)
            return
        for _ in range(zypper.RUNS_MAX):
            status = self._spawn(argv)
            if status != zypper.RUN_AGAIN:
                break
        if status == zypper.REBOOT_NEEDED:
            self._save(replace(self._state, reboot_reason="zypper has installed a patch that needs it"))
        elif status in zypper.FAILURES:
            raise JobFailed(f"{title} exited with status {status} ({zypper.FAILURES[status]})")
        else:
            _require_success(title, status)

    def _reboot(self) -> None:
        self._require_machine()
        self._await_lock()
        self._execute(("systemctl", "reboot"), "'systemctl reboot'", may_be_killed=True)

    def _restart(self) -> None:
        self._require_machine()
        self._execute(("systemctl", "restart", "--", self._request.service_unit), "'systemctl restart'")

    def _run_command(self) -> None:
        self._execute(("/bin/sh", "-c", self._request.command), "the command")

    def _require_machine(self) -> None:
        if not self._request.service_unit:
            raise JobFailed("the cluster service does not run as a systemd service of its own machine")

    def _require_manager(self) -> PackageManager:
        self._require_machine()
        if self._manager is None:
            raise JobFailed("it has none of apt, dnf and zypper")
        return self._manager

    def _reboot_reason(self) -> str:
        return packages.reboot_reason(self._manager, self._request.booted_s) if self._request.service_unit else ""

    def _await_lock(self) -> None:
        limit_s = self._request.lock_timeout_s
        until_s = time.monotonic() + limit_s
        while self._manager:
            holder = self._manager.lock_holder()
            if not holder:
                return
            if time.monotonic() >= until_s:
                raise JobFailed(f"{self._manager.name} is still locked by {holder} after {limit_s} s")
            if not self._state.progress:
                sentence = f"Waiting up to {limit_s} s for {holder}, which has locked {self._manager.name}."
                self._save(replace(self._state, progress=sentence))
            time.sleep(POLL_INTERVAL_S)

    def _execute(self, argv: Sequence[str], title: str, *, may_be_killed: bool = False) -> None:
        _require_success(title, self._spawn(argv), may_be_killed=may_be_killed)

    def _spawn(self, argv: Sequence[str]) -> int:
        """Run a program without input or a terminal, so that a question fails instead of waiting."""
        self._save(replace(self._state, began=True, progress=""))
        environment = os.environ | host.ENVIRONMENT | self._request.environment
        with subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=environment,
            cwd="/",
            start_new_session=True,
        ) as process:
            self._copy_output(process)
        return process.returncode

    def _copy_output(self, process: subprocess.Popen[bytes]) -> None:
        """Copy until the program exits. A daemon that it has started may keep the pipe open for ever."""
        assert process.stdout is not None
        while True:
            has_exited = process.poll() is not None
            if select.select([process.stdout], [], [], 0 if has_exited else POLL_INTERVAL_S)[0]:
                chunk = os.read(process.stdout.fileno(), LOG_BYTES_MAX)
                self._log(chunk)
                if not chunk:
                    return
            if has_exited:
                return

    def _log(self, chunk: bytes, suffix: str = ".log") -> None:
        log = self._path.with_suffix(suffix)
        with contextlib.suppress(OSError):  # A full disk must not block or kill the package manager.
            if log.exists() and log.stat().st_size + len(chunk) > LOG_BYTES_MAX:
                log.replace(f"{log}.1")
            with log.open("ab") as file:
                file.write(chunk)

    def _save(self, state: JobState) -> None:
        self._state = state
        replace_file(self._path, json.dumps(without_nulls(to_json(state))).encode(), mode=0o600, durable=True)


def _require_success(title: str, status: int, *, may_be_killed: bool = False) -> None:
    if status > 0:
        raise JobFailed(f"{title} exited with status {status}")
    if status < 0 and not may_be_killed:
        raise JobFailed(f"{title} was killed by signal {-status}")


def main() -> None:
    """Run the job, unless another process has."""
    reset_priority()
    os.umask(0o022)
    path = Path(sys.argv[1])
    with path.with_name("lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            request = json.loads(path.with_suffix(".request").read_text())
            path.with_suffix(".request").unlink()
            Job(path, from_json(JobRequest, request)).run()


if __name__ == "__main__":
    main()

"""Reuses the jobs that earlier runs have finished in a turn that is continued.

Only the node knows them, because a job can succeed after its run has stopped waiting. The directory of a run has the
state of each job in ``ACTION.json``, and the digest of its command in ``ACTION.command``.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.patching.jobs import Action, JobPhase, JobState, without_nulls
from clussvc.system.files import replace_file
from clussvc.system.process.procfs import boot_id


def record_command(path: Path, command: str) -> None:
    """Record which command the job with this state file runs."""
    replace_file(path.with_suffix(".command"), _digest(command), mode=0o600, durable=True)


class EarlierJobs:
    """The jobs of the runs since ``since_ms``, except for the run in ``directory``. None of them is running."""

    def __init__(self, directory: Path, since_ms: int, commands: Mapping[Action, str]) -> None:
        self._directory = directory
        self._commands = commands
        others = (run for run in directory.parent.glob("[0-9]*-*") if run != directory)
        self._runs = sorted(run for run in others if int(run.name.partition("-")[0]) >= since_ms)

    def reuse(self, action: Action) -> bool:
        """Copy the job into the present run if it need not be repeated. Return whether that is so."""
        source = self._succeeded(action)
        if source is None or not self._still_counts(action, source):
            return False
        job = replace(_read(source), reused=True)
        target = _path(self._directory, action)
        packages = source.with_suffix(".packages")
        if packages.exists():
            replace_file(target.with_suffix(".packages"), packages.read_bytes(), mode=0o600)
        if action is Action.UPDATE and job.boot != boot_id():
            reboot = JobState(state=JobPhase.SUCCEEDED, began=True, boot=job.boot, reused=True)
            _write(_path(self._directory, Action.REBOOT), reboot)
        _write(target, job)
        return True

    def _still_counts(self, action: Action, source: Path) -> bool:
        if action is Action.BEFORE:
            after = self._latest(Action.AFTER)
            is_undone = after is not None and after.parent >= source.parent
            return self._is_updated() or not is_undone
        if action is Action.AFTER:
            update = self._latest(Action.UPDATE)
            follows_update = update is not None and update.parent <= source.parent
            return self._is_updated() and follows_update and _read(source).boot == boot_id()
        return self._is_updated()

    def _is_updated(self) -> bool:
        check = _path(self._directory, Action.CHECK)
        has_new_packages = check.exists() and bool(_read(check).pending)
        return self._succeeded(Action.UPDATE) is not None and not has_new_packages

    def _succeeded(self, action: Action) -> Path | None:
        """Return the latest such job if it has succeeded with the present command."""
        path = self._latest(action)
        if action not in self._commands or path is None or _read(path).state is not JobPhase.SUCCEEDED:
            return None
        recorded = path.with_suffix(".command")
        return path if recorded.exists() and recorded.read_bytes() == _digest(self._commands[action]) else None

    def _latest(self, action: Action) -> Path | None:
        paths = (_path(run, action) for run in reversed(self._runs))
        return next((path for path in paths if path.exists()), None)


def _path(run: Path, action: Action) -> Path:
    return run / f"{action.value}.json"


def _digest(command: str) -> bytes:
    return hashlib.sha256(command.encode()).hexdigest().encode()


def _read(path: Path) -> JobState:
    return from_json(JobState, json.loads(path.read_text()))


def _write(path: Path, job: JobState) -> None:
    replace_file(path, json.dumps(without_nulls(to_json(job))).encode(), mode=0o600, durable=True)

"""The parts of one backup. An operation takes at most one for each group and occasion.

A backup is consistent because no program runs between the start of the job ``capture`` and its progress ``FIXED``. The
coordinator checks that before it lets another job declare the snapshots a backup.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import await_job
from clussvc.api.engine.run import Run
from clussvc.api.engine.running_job import JOB
from clussvc.api.engine.typed_state import StateStore
from clussvc.api.requests import Plain, Query
from clussvc.plugin.app_backup import settings
from clussvc.plugin.app_backup.operations import programs
from clussvc.plugin.app_backup.operations.common import WORD, describe, job_requests, owner_of, run_job, values_of
from clussvc.plugin.replica_admin.operations.replica_set import failure, set_private, start_time

FIXED: Final = "storing the dumps"
"""The progress of the job once nothing that the programs do can reach the backup."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """How far a backup has come. Field names are part of the stored format."""

    parents: Mapping[str, str] | None = None
    """The snapshots of the first pass, by directory."""
    node: str = ""
    epoch: int = 0
    """That of the group when its programs had stopped."""
    is_fixed: bool = False
    stopped_ms: int = 0
    snapshots: tuple[str, ...] = ()
    backup_id: str = ""
    """Set once the backup is complete."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Attempts:
    backup_attempts: Mapping[str, Attempt] = field(default_factory=dict)


_ATTEMPTS: Final = StateStore(_Attempts)


class Capture:
    """One backup of a group. Each method does nothing if it has succeeded before."""

    def __init__(self, run: Run, group: str, occasion: str) -> None:
        self._run = run
        self._group = group
        self._occasion = occasion
        self._key = f"{occasion}:{group}"

    @property
    def attempt(self) -> Attempt:
        """The saved state."""
        return _ATTEMPTS.load(self._run).backup_attempts.get(self._key, Attempt())

    def prepare(self, *, copies: bool) -> None:
        """Check the repository and the databases. With ``copies``, make the first pass over the files."""
        if self.attempt.parents is not None:
            return
        run = self._run
        if copies:
            run.progress(f"Copying the files of {self._group} while it runs...")
        result = run_job(run, self._group, "prepare", copies=copies)
        application = describe(run, self._group)
        if values_of(run, application).get(settings.KNOWN_REPOSITORY) != result["repository"]:
            run.change(set_private(application.resource, {settings.KNOWN_REPOSITORY: result["repository"]}))
        self._save(parents=result["parents"])

    def take_briefly(self, limit_s: float) -> None:
        """Stop the programs for at most that long, and store the data."""
        if self.attempt.snapshots:
            return
        if not self.attempt.is_fixed:
            programs.stop_tasks(self._run, self._group)
        began_s = self._run.now_s()
        if not self.attempt.is_fixed:
            programs.stop(self._run, self._group, limit_s)

        def supervise() -> None:
            if not self.attempt.is_fixed:
                self._require_stopped()
                if self._job_is_fixed():
                    self._fix(began_s)
                elif self._run.now_s() - began_s >= limit_s:
                    problem = f"The backup of {self._group} would have stopped it for more than {limit_s:g} s."
                    raise failure(f"{problem} Repeat it, or raise StopLimit.", "backup-too-slow")
            if self.attempt.is_fixed:
                programs.resume(self._run, self._group)

        self._store(began_s, supervise)

    def take_stopped(self) -> None:
        """Store the data of programs that have stopped, and stay so."""
        if not self.attempt.snapshots:
            self._run.progress(f"Backing up {self._group}...")
            self._store(self._run.now_s(), self._require_stopped)

    def complete(self) -> str:
        """Make the stored data a backup, and return its id."""
        if not self.attempt.backup_id:
            backup_id = "-".join(filter(None, (start_time(self._run), self._occasion)))
            snapshots = self.attempt.snapshots
            run_job(
                self._run, self._group, "complete", backup_id=backup_id, occasion=self._occasion, snapshots=snapshots
            )
            self._save(backup_id=backup_id)
        return self.attempt.backup_id

    def _store(self, began_s: float, supervise: Callable[[], None]) -> None:
        if not self.attempt.node:
            application = describe(self._run, self._group)
            self._save(node=owner_of(application), epoch=application.epoch)
        if not self.attempt.is_fixed:
            self._require_stopped()
        node = self.attempt.node
        made = job_requests(self._group, node, "capture", parents=self.attempt.parents or {}, fixed=FIXED)

        def requests(job_id: str) -> tuple[Query[Plain], Query[Plain]]:
            start, poll = made(job_id)
            return (poll if self.attempt.is_fixed else start), poll  # A new job would meet running programs.

        name = f"{WORD}:capture"
        snapshots = await_job(self._run, node, name, requests, variant=self._key, show=lambda _: supervise())
        if not self.attempt.is_fixed:
            self._fix(began_s)
        self._save(snapshots=tuple(snapshots))

    def _job_is_fixed(self) -> bool:
        job = JOB.load(self._run).running_job
        if job is None:
            return False
        try:
            return self._run.call(api.resource.job(job.node, job.id)).get("progress") == FIXED
        except Failed:
            return False  # The caller's own poll reports that.

    def _fix(self, began_s: float) -> None:
        self._require_stopped()
        self._save(is_fixed=True, stopped_ms=round(1_000 * (self._run.now_s() - began_s)))

    def _require_stopped(self) -> None:
        application = describe(self._run, self._group)
        if (application.node, application.epoch) != (self.attempt.node, self.attempt.epoch):
            problem = f"Group '{self._group}' left {self.attempt.node} during its backup"
        elif application.active:
            problem = f"{', '.join(application.active)} was started during the backup of {self._group}"
        else:
            return
        raise failure(f"{problem}, which is therefore not used. Repeat the command.", "backup-disturbed")

    def _save(self, **changes: Any) -> None:
        attempts = _ATTEMPTS.load(self._run).backup_attempts
        changed = {**attempts, self._key: replace(self.attempt, **changes)}
        _ATTEMPTS.save(self._run, _Attempts(backup_attempts=changed))

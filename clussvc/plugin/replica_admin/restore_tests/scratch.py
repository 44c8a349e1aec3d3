"""Runs a restore test in a scratch directory, protects the free space, and removes what the test leaves.

The programs of a test have a variable that identifies the directory, so they are found even after the job has died.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import signal
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.resources.data.restore_tests import Result
from clussvc.plugin import masking
from clussvc.plugin.jobs import Job
from clussvc.plugin.replication.restore_test import SKIPPED, RestoreTest, RestoreTestable
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.system.guarded import GuardedPath
from clussvc.system.process import tree
from clussvc.system.storage.free_space import free_space

MARKER: Final = "CLUSSVC_RESTORE_TEST"
RESERVE_MIN_BYTES: Final = 256 << 20
RESERVE_MAX_BYTES: Final = 2 << 30
RESERVE_PERCENT: Final = 5
WATCH_INTERVAL_S: Final = 0.1
KILL_TIMEOUT_S: Final = 60.0
REASON_LENGTH_MAX: Final = 600
NICENESS: Final = 5


@dataclass(frozen=True, kw_only=True)
class ScratchJob(Job):
    """A job that marks its programs."""

    marker: str = ""

    @property
    def subject(self) -> str:
        """A lock of its own, so that a test never holds up a rebuild or a real restore."""
        return f"restore test of {self.resource.casefold()}"

    def run(
        self, argv: Sequence[str | Path], *, environment: Mapping[str, str] | None = None, **options: Any
    ) -> FinishedCommand:
        """Run a marked program."""
        return super().run(argv, environment={**(environment or {}), MARKER: self.marker}, **options)


def lower_priority() -> None:
    """Make this process and its programs yield the processor and the memory to the running replica."""
    os.nice(NICENESS)
    with contextlib.suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")


def scratch_directories(kind: type[RestoreTestable], job: Job) -> list[GuardedPath]:
    """Return the scratch directory in use, and then the default one if that is another."""
    data = GuardedPath(kind.data_directory(job.values))
    default = data.with_name(f"{data.name}-restore-test")
    folder = str(job.values.get("RestoreTestFolder") or "")
    if not folder:
        return [default]
    digest = hashlib.sha256(f"{job.node}:{data}".encode()).hexdigest()[:8]  # Nodes and databases may share the folder.
    return [GuardedPath(folder) / f"restore-test-{digest}", default]


def remove_scratch(kind: type[RestoreTestable], job: Job) -> None:
    """Kill the programs of a test, and delete its data."""
    for directory in scratch_directories(kind, job):
        if directory.is_dir(follow_symlinks=False):
            _kill_programs(_marker_of(directory))
            directory.remove_tree()


def run_test(kind: type[RestoreTestable], job: ScratchJob, archived: Any) -> Result:
    """Run one test. Raises an error only for a defect, or if the scratch data cannot be removed."""
    remove_scratch(kind, job)
    directory = scratch_directories(kind, job)[0]
    if directory.resolve().is_relative_to(GuardedPath(kind.data_directory(job.values)).resolve()):
        return Result(outcome="skipped", reason="RestoreTestFolder is inside the data directory")
    try:
        directory.mkdir(mode=0o700)
    except OSError as error:
        return Result(outcome="skipped", reason=f"{directory} cannot be created: {error.strerror}")
    try:
        if job.values.get("User"):
            directory.give_to(str(job.values["User"]))
        share_bytes = free_space(str(directory)).size_bytes * RESERVE_PERCENT // 100
        test = RestoreTest(
            job=replace(job, marker=_marker_of(directory)),
            directory=directory,
            archived=archived,
            reserve_bytes=min(max(share_bytes, RESERVE_MIN_BYTES), RESERVE_MAX_BYTES),
            query=str(job.values.get("RestoreTestQuery") or "").strip(),
            database=str(job.values.get("RestoreTestDatabase") or ""),
        )
        return _run_watched(kind, test)
    finally:
        job.progress("removing the scratch data")
        remove_scratch(kind, job)


def _run_watched(kind: type[RestoreTestable], test: RestoreTest) -> Result:
    marker = _marker_of(test.directory)
    ended = threading.Event()
    ran_short = threading.Event()

    def watch() -> None:
        while not ended.wait(WATCH_INTERVAL_S):
            if ran_short.is_set() or test.directory.free_bytes() < test.reserve_bytes:
                ran_short.set()
                _kill_programs(marker)

    watcher = threading.Thread(target=watch, name="scratch-space", daemon=True)
    watcher.start()
    try:
        result = _attempt(kind, test)
    finally:
        ended.set()
        watcher.join()
    if ran_short.is_set() and result.outcome != "skipped":
        return Result(outcome="skipped", reason=f"{test.directory.parent} ran short of free space during the test")
    return result


def _attempt(kind: type[RestoreTestable], test: RestoreTest) -> Result:
    began_s = time.monotonic()
    try:
        test.require_space(0)
        restored = kind.test_restore(test)
    except ClusterError as error:
        result = _unsuccessful(error.message, is_skipped=error.code in (SKIPPED, "disk-full"))
    except OSError as error:
        result = _unsuccessful(error_text(error), is_skipped=error.errno in (errno.ENOSPC, errno.EDQUOT))
    else:
        result = Result(outcome="passed", backup=str(restored.backup), reached_s=int(restored.reached_s))
    return replace(result, duration_ms=round(1000 * (time.monotonic() - began_s)))


def _unsuccessful(message: str, *, is_skipped: bool) -> Result:
    reason = masking.head(message, REASON_LENGTH_MAX).rstrip(".")
    return Result(outcome="skipped" if is_skipped else "failed", reason=reason)


def _marker_of(directory: GuardedPath) -> str:
    status = directory.stat(follow_symlinks=False)
    return f"{status.st_dev}:{status.st_ino}"


def _kill_programs(marker: str) -> None:
    select = tree.tree_of(tuple, f"{MARKER}={marker}")
    deadline_s = time.monotonic() + KILL_TIMEOUT_S
    while True:
        programs = tree.living(select)
        if not programs:
            return
        if time.monotonic() > deadline_s:
            raise ClusterError("still-running", f"process {programs[0].pid} of the restore test cannot be killed")
        tree.signal_all(programs, signal.SIGKILL)
        time.sleep(WATCH_INTERVAL_S)

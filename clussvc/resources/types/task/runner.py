"""The thread that starts a task's runs, one at a time, and records them.

The start of a run is in the replicated log before the program starts, so no later owner repeats it, whatever its clock
shows. A run keeps the property values with which it began.
"""

from __future__ import annotations

import threading
import time
from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.programs.task_runs import LAST_RUN, RUN_REQUEST, RUNS, Outcome, TaskRecord, TaskRun
from clussvc.plugin import masking
from clussvc.plugin.sdk.cron import UnknownZoneError
from clussvc.plugin.types.base import Process, Resource
from clussvc.resources.types.application import program, settings
from clussvc.resources.types.application.file_writer import write_files
from clussvc.resources.types.application.settings import Values
from clussvc.resources.types.task.schedule import due_ms, with_schedule

POLL_INTERVAL_MS: Final = 5_000
"""The wait is split into steps, because the system clock may be set meanwhile."""
RESUME_POLL_S: Final = 0.05
EXIT_POLL_MS: Final = 200
STORE_TIMEOUT_MS: Final = 30_000
STOP_GRACE_MS: Final = 5_000
DETAIL_LENGTH_MAX: Final = 200


class Runner:
    """Runs a task from one start of its resource until the stop. Only its thread changes the record."""

    def __init__(self, resource: Resource, values: Values) -> None:
        self._resource = resource
        self._values = values
        self._record = TaskRecord.of(values)
        self._repeated: TaskRun | None = None
        """An interrupted run that is to start again."""
        self._process: Process | None = None
        self.time_limit_ms = 1_000 * int(str(values["TimeLimit"]))
        """The TimeLimit of the latest run."""
        self._stop_signal: int | None = None
        self._in_run = threading.Lock()
        self._wakeup = threading.Event()
        self._finishing = threading.Event()
        self._aborted = threading.Event()
        self._thread = threading.Thread(target=self._run_schedule, name="task", daemon=True)

    def start(self) -> None:
        """Resume the schedule from the record of the previous owner."""
        self._record = with_schedule(self._record, self._values, _now_ms())
        if self._values["IfMissed"] == "skip":
            self._record = self._record.skipping_to(_now_ms())
        unfinished = self._record.unfinished
        if unfinished is not None:
            self._record = self._record.with_end(replace(unfinished, outcome=Outcome.INTERRUPTED))
            self._repeated = unfinished if self._values["IfInterrupted"] == "run" else None
            sequel = "starts again" if self._repeated else "is not repeated, because IfInterrupted is skip"
            self._resource.report_event(f"its last run was interrupted, and {sequel}")
        self._thread.start()

    def is_alive(self) -> bool:
        """Return whether the thread runs."""
        return self._thread.is_alive()

    def update_files(self, values: Values) -> None:
        """Write the configuration files, unless a run still uses the former ones. Raises ClusterError."""
        if self._in_run.acquire(blocking=False):
            try:
                write_files(self._resource, values)
            finally:
                self._in_run.release()

    def update(self, values: Values) -> None:
        """Use these values from the next run on."""
        self._values = values
        self._wakeup.set()

    @property
    def has_run(self) -> bool:
        """Whether a run is in progress."""
        return self._record.unfinished is not None

    def finish(self, limit_ms: int) -> bool:
        """Start no more runs, and wait for the present one. Return whether it has ended and is recorded."""
        self._finishing.set()
        self._wakeup.set()
        if self._thread.is_alive():
            self._thread.join(limit_ms / 1_000)
        return not self._thread.is_alive()

    def abort(self) -> None:
        """Start and record nothing more. The next start finds a run in progress unfinished."""
        self._aborted.set()
        self._finishing.set()
        self._wakeup.set()

    def stop_processes(self, grace_ms: int) -> None:
        """Send StopSignal to the run's main process, then SIGTERM to all, and kill what remains."""
        process = self._process
        if process is not None and self._stop_signal:
            process.send_signal(self._stop_signal)
            if process.wait(grace_ms) is None:
                grace_ms = 0
        self._resource.stop_processes(grace_ms)

    def _run_schedule(self) -> None:
        try:
            while True:
                self._wakeup.clear()
                self._wait_for_lease()
                if self._finishing.is_set():
                    return
                self._run_or_wait(self._values)
        except ClusterError as error:
            if not self._finishing.is_set():
                self._resource.failed(error.message)

    def _run_or_wait(self, values: Values) -> None:
        now_ms = _now_ms()
        self._record = with_schedule(self._record, values, now_ms)
        request = self._latest_request()
        wait_ms = self._until_due_ms(now_ms)
        if self._repeated is not None:
            self._run(values, now_ms, self._repeated.request)
            self._repeated = None
        elif request not in (0, self._record.request):
            self._run(values, now_ms, request)
        elif wait_ms <= 0:
            self._run(values, now_ms, 0)
        else:
            self._publish()  # The schedule may be new, or a former owner's delayed record may have replaced this one.
            self._wakeup.wait(min(wait_ms, POLL_INTERVAL_MS) / 1_000)

    def _until_due_ms(self, now_ms: int) -> int:
        try:
            return due_ms(self._record) - now_ms
        except UnknownZoneError:  # Status names the package. The schedule continues when that is installed.
            return POLL_INTERVAL_MS

    def _run(self, values: Values, now_ms: int, request: int) -> None:
        run = TaskRun(started_ms=now_ms, node=self._resource.node_name, request=request)
        self.time_limit_ms = 1_000 * int(str(values["TimeLimit"]))
        self._record = self._record.with_start(run)
        self._store()
        self._wait_for_lease()
        if self._aborted.is_set():
            return
        self._resource.log_information("a run begins on request" if request else "a scheduled run begins")
        try:
            with self._in_run:
                process = self._execute(values)
        except ClusterError as error:
            self._end(replace(run, outcome=Outcome.FAILED, detail=error.message))
            raise
        if process.ended == 0:
            self._end(replace(run, outcome=Outcome.SUCCEEDED, exit_status=0))
        else:
            self._end(replace(run, outcome=Outcome.FAILED, exit_status=process.ended, detail=process.describe_end()))

    def _execute(self, values: Values) -> Process:
        """Run the program until it exits or the runner is aborted. Raises ClusterError."""
        argv = program.command_of(values)
        limit_s = int(str(values["TimeLimit"]))
        program.prepare(self._resource, values, argv, is_online=True)
        self._stop_signal = settings.signal_of(values, "StopSignal")
        process = program.start(self._resource, values, argv, essential=False)
        self._process = process
        status = self._wait_for_exit(process, limit_s * 1_000)
        if self._aborted.is_set():
            return process
        self._resource.report_memory_kills()
        self.stop_processes(STOP_GRACE_MS)
        self._process = None
        if status is None:
            raise ClusterError("command-stuck", f"it exceeded its TimeLimit of {limit_s} s")
        return process

    def _end(self, run: TaskRun) -> None:
        if self._aborted.is_set():
            return
        if run.outcome is Outcome.FAILED:
            self._resource.report_event(f"a run has failed: {run.detail}", error=True)
        else:
            self._resource.log_information("the run has succeeded")
        detail = masking.tail(run.detail, DETAIL_LENGTH_MAX)
        self._record = self._record.with_end(replace(run, ended_ms=_now_ms(), detail=detail))
        self._store()

    def _wait_for_lease(self) -> None:
        """Wait while the resource is suspended or about to be, until it resumes or is stopped."""
        while not self._resource.may_serve and not self._aborted.wait(RESUME_POLL_S):
            pass

    def _wait_for_exit(self, process: Process, limit_ms: int) -> int | None:
        """Return the exit status, or None on timeout. The time of a suspension does not count."""
        status = None
        while status is None and limit_ms > 0 and not self._aborted.is_set():
            status = process.wait(min(limit_ms, EXIT_POLL_MS))
            limit_ms -= EXIT_POLL_MS
            self._wait_for_lease()
        return status

    def _latest_request(self) -> int:
        return int(str(self._resource.properties.latest(RUN_REQUEST) or 0))

    def _publish(self) -> dict[str, str]:
        """Set the properties that hold the record, and return them."""
        texts = {RUNS: self._record.encoded(), LAST_RUN: self._record.as_last_run()}
        for name, text in texts.items():
            self._resource.properties[name] = text
        return texts

    def _store(self) -> None:
        """Wait until the cluster has stored the record, or the runner is aborted. Raises ClusterError."""
        self._resource.wait_until(self._is_stored, limit_ms=STORE_TIMEOUT_MS, every_ms=20)

    def _is_stored(self) -> bool:
        if self._aborted.is_set():
            return True
        texts = self._publish()  # Again each time, in case a former owner's delayed record has replaced it.
        return all(self._resource.properties.latest(name) == text for name, text in texts.items())


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

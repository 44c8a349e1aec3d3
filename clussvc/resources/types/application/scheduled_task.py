"""Scheduled Task resource type: a cluster-wide cron job that runs on the node which owns its group.

The start of a run is recorded in the replicated log (``LastRun``) before the program starts, so no later owner repeats
it, whatever its clock shows. Times that passed while the resource was offline everywhere result in one run or none.
Runs never overlap: a time that passes during a run is skipped.
"""

from __future__ import annotations

import shlex
import threading
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.resource_manager.hooks.results import Verdict
from clussvc.resource_manager.hooks.views import Change
from clussvc.resource_manager.value_rules import check_absolute
from clussvc.resources.sdk.change_checks import command_line_verdicts
from clussvc.resources.sdk.cron import CronSchedule
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application.interpreters import script_of
from clussvc.resources.types.application.settings import warn_if_exposed
from clussvc.resources.types.base import Process, Resource, ResourceType, text_property
from clussvc.resources.types.needs import missing

LAST_RUN: Final = "LastRun"
BEGUN: Final = "begun"
CHOICES: Final = ("run", "skip")
POLL_INTERVAL_S: Final = 5.0
"""The wait is split into steps, because the system clock may be set meanwhile."""
RESUME_POLL_S: Final = 0.05
EXIT_POLL_MS: Final = 1_000
STORE_TIMEOUT_MS: Final = 30_000
STOP_GRACE_MS: Final = 5_000


class ScheduledTask(ResourceType):
    """A program that runs on a schedule."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Scheduled Task",
        description="A program that runs on a schedule on the node that owns its group; once, even if the group moves.",
        private=(
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="The program and its arguments; no shell is run.",
                syntax="command",
            ),
            PropertyInfo(
                name="Schedule", kind="S", required=True, doc="Five fields as in a crontab, @daily, or: every 15m."
            ),
            PropertyInfo(
                name="TimeZone", kind="S", default="UTC", doc="The time zone of the schedule, such as Europe/Berlin."
            ),
            PropertyInfo(name="User", kind="S", default="", doc="The user that runs the program; empty: root."),
            PropertyInfo(name="CurrentDirectory", kind="S", default="/", doc="The working directory of the program."),
            PropertyInfo(
                name="IfMissed",
                kind="S",
                default="run",
                doc="If a run was due while the resource was offline: run (once) or skip.",
            ),
            PropertyInfo(
                name="IfInterrupted",
                kind="S",
                default="skip",
                doc="If a move or a failure interrupted a run: run (again) or skip.",
            ),
            PropertyInfo(
                name="TimeLimit",
                kind="D",
                default=86_400,
                minimum=1,
                maximum=2_000_000,
                doc="Seconds after which a run is killed and the resource fails. A non-zero exit status is only "
                "recorded.",
                unit="s",
            ),
            PropertyInfo(
                name=LAST_RUN,
                kind="S",
                default="",
                doc="The start time and outcome of the last run. Set automatically.",
                state="volatile",
            ),
        ),
        version=2,
    )
    processes_only = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the syntax of all properties."""
        problems = [
            f"{name} is {values[name]!r}; it must be run or skip"
            for name in ("IfMissed", "IfInterrupted")
            if values[name] not in CHOICES
        ]
        for name, read in (
            ("Schedule", lambda text: CronSchedule(text, str(values["TimeZone"]))),
            ("CommandLine", shlex.split),
            (LAST_RUN, _parse_last_run),
        ):
            try:
                read(str(values[name]))
            except ValueError as error:
                problems.append(f"{name} is {values[name]!r}: {error}")
        return [*problems, *check_absolute(values, "CurrentDirectory")]

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the command line."""
        return command_line_verdicts(change)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the program, its script, the directory and the user exist."""
        argv, directory = shlex.split(str(values["CommandLine"])), str(values.get("CurrentDirectory", ""))
        script = script_of(argv, directory) if directory else ""
        return missing(
            programs=argv[:1],
            files=filter(None, [script]),
            directories=filter(None, [directory]),
            users=filter(None, [str(values["User"])]),
        )

    def online(self) -> None:
        """Resume the schedule from the run that the previous owner recorded."""
        if self.resource.instance:
            raise ClusterError(
                "one-node", "a task runs on one node, but its group runs on several: move it to an ordinary group"
            )
        if problems := self.ready({name: self._text(name) for name in ("CommandLine", "User")}):
            raise ClusterError("not-ready", "; ".join(problems))
        warn_if_exposed(self.resource, shlex.split(self._text("CommandLine")))
        schedule, now = CronSchedule(self._text("Schedule"), self._text("TimeZone")), datetime.now(UTC)
        last, outcome = _parse_last_run(self._text(LAST_RUN))
        if last is None:
            self._record_run(last := now, "not yet")
        due = schedule.after(last if self._text("IfMissed") == "run" else max(last, now))
        if outcome == BEGUN:
            self.resource.log_warning(f"the run of {last:%Y-%m-%d %H:%M:%S} UTC was interrupted")
            if self._text("IfInterrupted") == "run":
                due = last
            else:
                self._record_run(last, "interrupted")
        self._thread = threading.Thread(target=self._run_schedule, args=(schedule, due), name="task", daemon=True)
        self._thread.start()

    def offline(self) -> None:
        """Stop a run in progress with SIGTERM. The group does not wait for it to finish."""
        self._stopping.set()
        self.resource.stop_processes(self.resource.stop_left_ms(STOP_GRACE_MS))

    def terminate(self) -> None:
        """Stop the schedule. The monitor kills a run in progress."""
        self._stopping.set()

    def looks_alive(self) -> bool:
        """Check that the scheduling thread runs."""
        return self._thread is not None and self._thread.is_alive()

    is_alive = looks_alive

    def _run_schedule(self, schedule: CronSchedule, due: datetime) -> None:
        try:
            while not self._stopping.wait(min((due - datetime.now(UTC)).total_seconds(), POLL_INTERVAL_S)):
                self._wait_for_lease()
                if (now := datetime.now(UTC)) >= due and not self._stopping.is_set():
                    self._run(now)
                    due = schedule.after(max(now, datetime.now(UTC)))
        except ClusterError as error:
            if not self._stopping.is_set():
                self.resource.failed(error.message)

    def _run(self, now: datetime) -> None:
        self._record_run(now, BEGUN)
        self._wait_for_lease()
        if self._stopping.is_set():
            return
        argv, limit_s = shlex.split(self._text("CommandLine")), int(self._text("TimeLimit"))
        process = self.resource.start_process(
            argv, folder=self._text("CurrentDirectory"), user=self._text("User"), essential=False
        )
        status = self._wait_for_exit(process, limit_s * 1000)
        if self._stopping.is_set():
            return
        summary = f"it exceeded its TimeLimit of {limit_s} s" if status is None else process.describe_end()
        self.resource.stop_processes(STOP_GRACE_MS)
        self._record_run(now, "succeeded" if status == 0 else f"failed: {summary}")
        if status is None:
            raise ClusterError("command-stuck", summary)
        if status:
            # The output stays in the service log, which fewer people may read than the event history.
            self.resource.log_error(f"{summary}: {self.resource.last_output(500)}")
            self.resource.report_event(f"a run has failed: {summary}", error=True)

    def _wait_for_lease(self) -> None:
        """Wait while the resource is suspended or about to be, until it resumes or is stopped."""
        while not self.resource.may_serve and not self._stopping.wait(RESUME_POLL_S):
            pass

    def _wait_for_exit(self, process: Process, limit_ms: int) -> int | None:
        """Return the exit status, or None on timeout. The time of a suspension does not count."""
        status = None
        while status is None and limit_ms > 0 and not self._stopping.is_set():
            status = process.wait(min(limit_ms, EXIT_POLL_MS))
            limit_ms -= EXIT_POLL_MS
            self._wait_for_lease()
        return status

    def _record_run(self, moment: datetime, outcome: str) -> None:
        """Set LastRun, and wait until the cluster has stored it or the resource is stopping."""
        self.resource.properties[LAST_RUN] = f"{moment.isoformat(timespec='milliseconds')} {outcome}"
        self.resource.wait_until(self._is_recorded, limit_ms=STORE_TIMEOUT_MS, every_ms=20)

    def _is_recorded(self) -> bool:
        return self._stopping.is_set() or self.resource.properties.is_stored(LAST_RUN)

    def _text(self, name: str) -> str:
        return text_property(self.resource, name)


def _parse_last_run(text: str) -> tuple[datetime | None, str]:
    """Parse LastRun into the start time and the outcome. Raises ValueError."""
    moment, _, outcome = text.partition(" ")
    return datetime.fromisoformat(moment).astimezone(UTC) if moment else None, outcome

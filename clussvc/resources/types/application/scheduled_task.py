"""Scheduled Task resource type: a cluster-wide cron job that runs on the node which owns its group.

Changed properties apply from the next run on, and a planned stop waits for a run in progress.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.programs.task_runs import (
    LAST_RUN,
    NOT_PARALLEL,
    RUN_REQUEST,
    RUNS,
    TASK_TYPE,
    TaskRecord,
    parse_last_run,
    stop_wait_ms,
)
from clussvc.model.resources.duties import Duty, zone_duties
from clussvc.model.resources.stops import with_time_advice
from clussvc.model.states import StateChangeReason
from clussvc.model.suggestions import advice, command
from clussvc.model.user_input.config_files import FILES, SECRET_FILES
from clussvc.model.user_input.programs import ENVIRONMENT, SECRET_ENVIRONMENT
from clussvc.plugin.sdk.change_checks import command_line_verdicts
from clussvc.plugin.sdk.cron import CronSchedule
from clussvc.plugin.sdk.duties import WithDuties
from clussvc.plugin.types.base import Resource, ResourceType, values_of
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application import program, settings
from clussvc.resources.types.application.generic_application import GenericApplication
from clussvc.resources.types.application.hook_properties import HOOK_PROPERTIES
from clussvc.resources.types.application.preparation import await_preparations, is_prepared
from clussvc.resources.types.application.user_directory import USER_DIRECTORY_PROPERTY
from clussvc.resources.types.application.user_properties import USER_PROPERTIES
from clussvc.resources.types.task.runner import STOP_GRACE_MS, STORE_TIMEOUT_MS, Runner
from clussvc.state.hooks.results import ResourceProblem, Verdict
from clussvc.state.hooks.views import Change, ResourceView
from clussvc.system.syscalls import monotonic_ms

CHOICES: Final = ("run", "skip")
STOP_POLL_MS: Final = 500
_UTC: Final = ("", "UTC", "Etc/UTC")
_RELOADED: Final = (
    "Group",
    ENVIRONMENT,
    SECRET_ENVIRONMENT,
    FILES,
    SECRET_FILES,
    "OpenFilesLimit",
    "StopSignal",
    "PrivilegedPorts",
    "UseNetworkName",
)
_RESTARTED: Final = ("MemoryLimit", "CpuLimit")
"""They belong to the resource's control group, which lasts until its stop."""
PROGRAM_PROPERTIES: Final = tuple(
    replace(known, level=4, default=None, reloadable=False if known.name in _RESTARTED else None)
    for known in GenericApplication.info.private
    if known.name in (*_RELOADED, *_RESTARTED)
)


class ScheduledTask(WithDuties, ResourceType):
    """A program that runs on a schedule."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name=TASK_TYPE,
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
                name="TimeZone",
                kind="S",
                default="UTC",
                doc="The time zone of the schedule, such as Europe/Berlin. A new task takes the cluster's.",
                state="learned",
            ),
            PropertyInfo(name="User", kind="S", default="", doc="The user that runs the program; empty: root."),
            PropertyInfo(name="CurrentDirectory", kind="S", default="/", doc="The working directory of the program."),
            USER_DIRECTORY_PROPERTY,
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
                doc="Seconds after which a run is killed and the resource fails. A non-zero exit status only "
                "degrades it.",
                unit="s",
            ),
            PropertyInfo(
                name="StopTimeout",
                kind="D",
                maximum=86_400,
                doc="Seconds for which a planned stop waits for a run to finish. If unset, it waits until the run "
                "ends; at a shutdown or with IfInterrupted=run, for PendingTimeout.",
                unit="s",
                level=4,
            ),
            *PROGRAM_PROPERTIES,
            *USER_PROPERTIES,
            *HOOK_PROPERTIES,
            PropertyInfo(name=RUNS, kind="S", doc="The recent runs. Set automatically.", state="volatile", level=4),
            PropertyInfo(
                name=RUN_REQUEST,
                kind="D",
                doc="Counts the requests to run now. Set automatically.",
                state="volatile",
                level=4,
            ),
            PropertyInfo(
                name=LAST_RUN,
                kind="S",
                default="",
                doc="The start time and outcome of the last run. Set automatically.",
                state="volatile",
            ),
        ),
        version=4,
        reloadable=True,
    )
    processes_only = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._runner: Runner | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the syntax of all properties."""
        problems = [
            f"{name} is {values[name]!r}; it must be run or skip"
            for name in ("IfMissed", "IfInterrupted")
            if values[name] not in CHOICES
        ]
        parsers: dict[str, Callable[[str], object]] = {
            "Schedule": CronSchedule,
            "CommandLine": shlex.split,
            LAST_RUN: parse_last_run,
        }
        for name, read in parsers.items():
            try:
                read(str(values[name]))
            except ValueError as error:
                problems.append(f"{name} is {values[name]!r}: {error}")
        return [*problems, *GenericApplication.check(values)]

    @classmethod
    def optional_duties(cls, values: Mapping[str, PropertyValue]) -> Sequence[Duty]:
        """Name the time zone. Without it the task waits, because a run by UTC could repeat one of another node."""
        consequence = "that node may start no run that is due at a time of day"
        return zone_duties("schedule", consequence, "TimeZone", values.get("TimeZone"))

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the command line and the kind of group, and report when a change applies."""
        yield from command_line_verdicts(change)
        if change.new.parallel:
            yield Verdict.refusal("", f"Resource {change.new.name!r}: {NOT_PARALLEL}", code="one-node")
        if change.sets(RUN_REQUEST):
            yield Verdict.effect("")
        elif change.old is not None and change.changed and not change.needs_restart:
            yield Verdict.effect(f"Task {change.new.name!r} applies {', '.join(change.changed)} from its next run on.")

    @classmethod
    def initial_values(cls, resource: ResourceView) -> Mapping[str, PropertyValue]:
        """Store the cluster's time zone, so that a later change of that shifts no schedule."""
        zone = resource.cluster.time_zone
        return {} if zone in _UTC else {"TimeZone": zone}

    @classmethod
    def find_problems(cls, resource: ResourceView) -> Iterable[ResourceProblem]:
        """Report failed runs until one succeeds."""
        record = TaskRecord.of(resource.stored)
        if record.failures and resource.online:
            runs = "its last run" if record.failures == 1 else f"its last {record.failures} runs"
            intro = f"Fix the cause that '{command('logs', resource.name)}' shows, and wait for the next run"
            yield ResourceProblem(
                code="task-failed",
                summary=f"{resource.name} failed in {runs}",
                cause=record.failure,
                remedy=advice(f"{intro} or start one:", "task run", resource=resource.name),
            )

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that this node has the program, script, directory and accounts, and can enforce the limits."""
        return program.node_problems(values, [program.command_of(values)])

    def online(self) -> None:
        """Write the files, and resume the schedule."""
        if self.resource.instance:
            raise ClusterError("one-node", NOT_PARALLEL.rstrip("."))
        await_preparations(self.resource)
        values = values_of(self.resource)
        argv = program.command_of(values)
        program.prepare(self.resource, values, argv)
        user, _ = settings.account_of(values)
        users = [user] if user and not user.isdecimal() else []
        problems = missing(programs=[program.locate(values, argv[0])], users=users)
        if problems:
            raise ClusterError("not-ready", "; ".join(problems))
        self._runner = Runner(self.resource, values)
        self._runner.start()
        self.stop_during_start = "offline"

    def reload(self, changed: Sequence[str]) -> bool:
        """Use the new values from the next run on."""
        if self._runner is None or self.info.needing_restart(changed) or not is_prepared(self.resource):
            return False
        self.check_again()
        values = values_of(self.resource)
        if {FILES, SECRET_FILES, "CurrentDirectory"}.intersection(changed):
            self._runner.update_files(values)
        self._runner.update(values)
        return True

    def offline(self) -> None:
        """In a planned stop, wait for a run in progress. Then stop it."""
        runner = self._runner
        if runner is None:
            return
        began_ms = monotonic_ms()
        if self.resource.reason.is_planned:
            self._await_run(runner, began_ms)
        runner.abort()
        timeout_ms = monotonic_ms() - began_ms + 2 * STOP_GRACE_MS
        runner.stop_processes(min(self.resource.stop_left_ms(STOP_GRACE_MS, timeout_ms=timeout_ms), STOP_GRACE_MS))

    def _await_run(self, runner: Runner, began_ms: int) -> None:
        """Wait until the run has ended and is recorded. A change of StopTimeout applies during the wait."""
        if runner.has_run:
            self.resource.log_information("the stop waits for the run to finish")
        while True:
            limit_ms = self._stop_timeout_ms(runner)
            waited_ms = monotonic_ms() - began_ms
            self.resource.stop_left_ms(timeout_ms=max(limit_ms, waited_ms) + 2 * STOP_GRACE_MS)
            if runner.finish(max(0, min(limit_ms - waited_ms, STOP_POLL_MS))):
                return
            if waited_ms >= limit_ms:
                if limit_ms and runner.has_run:
                    reason = f"its run had not finished after {limit_ms / 1_000:.0f} s"
                    self.resource.report_kill(with_time_advice(reason, "StopTimeout"))
                return

    def terminate(self) -> None:
        """Stop the schedule. The monitor kills a run in progress."""
        if self._runner is not None:
            self._runner.abort()

    def looks_alive(self) -> bool:
        """Check that the scheduling thread runs."""
        return self._runner is not None and self._runner.is_alive()

    is_alive = looks_alive

    def _stop_timeout_ms(self, runner: Runner) -> int:
        properties = self.resource.properties
        limit_ms = stop_wait_ms(
            {name: properties.latest(name) for name in ("StopTimeout", "IfInterrupted")},
            self.resource.pending_timeout_ms,
            is_shutdown=self.resource.reason is StateChangeReason.SHUTDOWN,
        )
        return runner.time_limit_ms + STORE_TIMEOUT_MS if limit_ms is None else limit_ms

"""Scheduled Task: a program that is run at its times, on the node that has its group.

That a run begins is in the log before its program starts (``LastRun``), so no later owner runs it again, whatever its
clock says. Moments that have passed while it was online nowhere become one run, or none. Runs never overlap: a moment
that passes during one is left out.
"""

from __future__ import annotations

import shlex
import threading
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import Resource, ResourceType, text_property
from clussvc.resources.types.needs import missing
from clussvc.resources.types.timetable import Timetable
from clussvc.resources.value_rules import check_absolute

LAST: Final = "LastRun"
BEGUN: Final = "begun"
CHOICES: Final = ("run", "skip")
LOOK_EVERY_S: Final = 5.0
"""The time of day may be set meanwhile."""
STORE_LIMIT_MS: Final = 30_000
STOP_GRACE_MS: Final = 5_000


class ScheduledTask(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Scheduled Task",
        description="A program that is run at its times where its group is: once, also when the group moves.",
        private=(
            PropertyInfo(
                name="CommandLine", kind="S", required=True, doc="The program and its arguments; no shell is run."
            ),
            PropertyInfo(
                name="Schedule", kind="S", required=True, doc="Five fields as in a crontab, @daily, or: every 15m."
            ),
            PropertyInfo(name="TimeZone", kind="S", default="UTC", doc="Of the schedule, such as Europe/Berlin."),
            PropertyInfo(name="User", kind="S", default="", doc="Who runs it; empty: root."),
            PropertyInfo(name="CurrentDirectory", kind="S", default="/", doc="The folder in which it is started."),
            PropertyInfo(
                name="IfMissed",
                kind="S",
                default="run",
                doc="Its time came while it was not online: run (once) or skip.",
            ),
            PropertyInfo(
                name="IfInterrupted",
                kind="S",
                default="skip",
                doc="A move or a failure ended a run: run (again) or skip.",
            ),
            PropertyInfo(
                name="TimeLimit",
                kind="D",
                default=86_400,
                minimum=1,
                maximum=2_000_000,
                doc="After so many seconds a run is ended, and the resource has failed. An exit status is only noted.",
            ),
            PropertyInfo(
                name=LAST, kind="S", default="", doc="When it last began and what came of it; filled in then."
            ),
        ),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._over = threading.Event()
        self._thread: threading.Thread | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """All of it can be read."""
        wrong = [
            f"{name} is {values[name]!r}; it must be run or skip"
            for name in ("IfMissed", "IfInterrupted")
            if values[name] not in CHOICES
        ]
        for name, read in (
            ("Schedule", lambda text: Timetable(text, str(values["TimeZone"]))),
            ("CommandLine", shlex.split),
            (LAST, _last),
        ):
            try:
                read(str(values[name]))
            except ValueError as error:
                wrong.append(f"{name} is {values[name]!r}: {error}")
        return [*wrong, *check_absolute(values, "CurrentDirectory")]

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the program and the user are there."""
        return missing(programs=shlex.split(str(values["CommandLine"]))[:1], users=filter(None, [str(values["User"])]))

    def online(self) -> None:
        """Go on where the last owner has left it."""
        if self.resource.instance:
            raise ClusterError(
                "one-node", "a task runs on one node, and its group runs on several: put it into another"
            )
        if lacking := self.ready({name: self._text(name) for name in ("CommandLine", "User")}):
            raise ClusterError("not-ready", "; ".join(lacking))
        timetable, now = Timetable(self._text("Schedule"), self._text("TimeZone")), datetime.now(UTC)
        last, outcome = _last(self._text(LAST))
        if last is None:
            self._note(last := now, "not yet")
        due = timetable.after(last if self._text("IfMissed") == "run" else max(last, now))
        if outcome == BEGUN:
            self.resource.log_warning(f"the run of {last:%Y-%m-%d %H:%M:%S} UTC was interrupted")
            if self._text("IfInterrupted") == "run":
                due = last
            else:
                self._note(last, "interrupted")
        self._thread = threading.Thread(target=self._keep, args=(timetable, due), name="task", daemon=True)
        self._thread.start()

    def offline(self) -> None:
        """A run is asked to end; its group does not wait until it is done."""
        self._over.set()
        self.resource.stop_processes(STOP_GRACE_MS)

    def terminate(self) -> None:
        """A run is killed."""
        self._over.set()

    def looks_alive(self) -> bool:
        """Whether it waits for its time, or runs."""
        return self._thread is not None and self._thread.is_alive()

    is_alive = looks_alive

    def _keep(self, timetable: Timetable, due: datetime) -> None:
        try:
            while not self._over.wait(min((due - datetime.now(UTC)).total_seconds(), LOOK_EVERY_S)):
                if (now := datetime.now(UTC)) >= due:
                    self._run(now)
                    due = timetable.after(max(now, datetime.now(UTC)))
        except ClusterError as error:
            if not self._over.is_set():
                self.resource.failed(error.message)

    def _run(self, now: datetime) -> None:
        self._note(now, BEGUN)
        if self._over.is_set():
            return
        words, limit_s = shlex.split(self._text("CommandLine")), int(self._text("TimeLimit"))
        process = self.resource.start_process(
            words, folder=self._text("CurrentDirectory"), user=self._text("User"), essential=False
        )
        status = process.wait(limit_s * 1000)
        if self._over.is_set():
            return
        said = f"it has not ended within its TimeLimit of {limit_s} s" if status is None else process.describe_end()
        self.resource.stop_processes(STOP_GRACE_MS)
        self._note(now, "succeeded" if status == 0 else f"failed: {said}")
        if status is None:
            raise ClusterError("command-stuck", said)
        if status:
            # The output stays in the service log, which fewer people may read than the event history.
            self.resource.log_error(f"{said}: {self.resource.last_output()[-500:]}")
            self.resource.report_event(f"a run has failed: {said}", error=True)

    def _note(self, moment: datetime, outcome: str) -> None:
        """Returns when the log has it, or the resource is to stop."""
        self.resource.properties[LAST] = f"{moment.isoformat(timespec='milliseconds')} {outcome}"
        self.resource.wait_until(self._is_noted, limit_ms=STORE_LIMIT_MS, every_ms=20)

    def _is_noted(self) -> bool:
        return self._over.is_set() or self.resource.properties.is_stored(LAST)

    def _text(self, name: str) -> str:
        return text_property(self.resource, name)


def _last(text: str) -> tuple[datetime | None, str]:
    """Raises ValueError."""
    moment, _, outcome = text.partition(" ")
    return datetime.fromisoformat(moment).astimezone(UTC) if moment else None, outcome

"""A resource lives its whole life on this machine, without a cluster, and is judged as a cluster would judge it.

It runs in a monitor of its own: its values are checked, it comes online, is polled, goes offline, is terminated, and
its processes are killed to see whether that is noticed. Nothing is left afterwards.
"""

from __future__ import annotations

import contextlib
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.linux.cgroups import ControlGroup
from clussvc.model.errors import ClusterError
from clussvc.model.ids import GroupId
from clussvc.model.monitoring import (
    BringOnline,
    CloseResource,
    LogLevel,
    MonitorDied,
    MonitorReport,
    OpenResource,
    PropertyValue,
    ResourceLogged,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.resource_type import TypeDeclaration, check_kinds, complete_private, missing_values
from clussvc.model.settings import PROFILES
from clussvc.model.states import ResourceState
from clussvc.resources.monitor.processes import (
    RESOURCE_MARKER,
    RUN_MARKER,
    descendants,
    kill_all,
    living,
    look,
    tree_of,
)
from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.generic_script import ALIVE_WHILE_STOPPED, TRIAL_ID, GenericScript
from clussvc.resources.types.questions import ask_check, ask_ready
from clussvc.service.driven_monitor import DrivenMonitor

PENDING_MS: Final = 60_000
POLLS_S: Final = 3.0
"""How long it is left online; it is polled each second."""
NOTICE_S: Final = 10.0
"""How long the end of its processes may go unnoticed."""
SLOW_S: Final = 5.0
TROUBLE_MAX: Final = 500
NAME: Final = TRIAL_ID
_SCRIPT_ERROR: Final = re.compile(rf"\w+ of the script (failed:|returned) .*|{ALIVE_WHILE_STOPPED}.*", re.DOTALL)
"""What a cluster only logs about a script, although it is a mistake."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One step of its life."""

    name: str
    took_ms: int
    trouble: str = ""


@dataclass(slots=True, kw_only=True)
class Outcome:
    """What was seen, and what a cluster would think of it."""

    steps: list[Step] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)
    said: list[str] = field(default_factory=list)
    """The warnings of the resource, and the end of what it printed."""

    @property
    def good(self) -> bool:
        """Whether a cluster would run it."""
        return not any(step.trouble for step in self.steps)


def values_of(info: TypeDeclaration, first: str, given: Mapping[str, str]) -> dict[str, PropertyValue]:
    """Private properties as they were typed; ``first`` is that of the type's first one. Raises ClusterError."""
    typed = {info.private[0].name: first, **given} if info.private else dict(given)
    values: dict[str, PropertyValue] = {}
    for name, text in typed.items():
        known = info.property_named(name)
        if known is not None and known.kind == "D" and text.strip().isdecimal():
            values[known.name] = int(text)
        else:
            values[known.name if known else name] = (text,) if known is not None and known.kind == "M" else text
    if wrong := (*check_kinds(info, values), *missing_values(info, values)):
        raise ClusterError("bad-property", "; ".join(wrong))
    return complete_private(info, values)


def try_out(type_name: str, first: str, given: Mapping[str, str]) -> Outcome:
    """Run a resource of that type through its life. Raises ClusterError when it cannot even begin."""
    found = TypeCatalogue().find(type_name)
    values = values_of(found.info, first, given)
    outcome = Outcome()
    questions: dict[str, Callable[[], Sequence[str]]] = {
        "check": lambda: ask_check(found, values),
        "ready": lambda: ask_ready(found, values).problems,
    }
    for name, ask in questions.items():
        began_s = time.monotonic()
        problems = "; ".join(ask())
        outcome.steps.append(Step(name=name, took_ms=_since_ms(began_s), trouble=problems))
        if problems and name == "check":
            outcome.remarks.append("A cluster refuses these values, so it was not started.")
            return outcome
    with tempfile.TemporaryDirectory(prefix="clussvc-trial-", ignore_cleanup_errors=True) as folder:
        _Life(Path(folder) / "run", found.info.name, values, outcome).live()
    return outcome


class _Life:
    """From open to close in one monitor."""

    def __init__(self, folder: Path, type_name: str, values: Mapping[str, PropertyValue], outcome: Outcome) -> None:
        self._folder, self._outcome = folder, outcome
        self._monitor = DrivenMonitor(folder, wait_s=PENDING_MS / 1000 + 10)
        self._spec = ResourceSpec(
            resource=NAME,
            name="trial",
            type=type_name,
            group=GroupId("trial"),
            group_name="trial",
            private=values,
            looks_alive_interval_ms=1_000,
            is_alive_interval_ms=1_000,
            pending_timeout_ms=PENDING_MS,
        )
        self._markers = f"{RESOURCE_MARKER}={NAME}", f"{RUN_MARKER}={folder.resolve()}"

    def live(self) -> None:
        """All steps; those after a failed start are left out."""
        self._monitor.start()
        try:
            self._monitor.send(OpenResource(spec=self._spec))
            if self._online("online"):
                self._polls()
                self._end("offline", TakeOffline(resource=NAME, epoch=1))
                if self._online("online again"):
                    self._judge_end(self._end("terminate", TerminateResource(resource=NAME, epoch=1)))
                    if self._online("online a third time"):
                        self._crash()
            self._end("terminate at last", TerminateResource(resource=NAME, epoch=1))
            self._monitor.send(CloseResource(resource=NAME))
        finally:
            with self._step("end of the monitor") as trouble:
                if not self._monitor.stop():
                    trouble.append("it could not end everything")
                kill_all(tree_of(tuple, *self._markers), limit_ms=2_000)
                self._remove_groups()
            self._read()

    def _online(self, name: str) -> bool:
        with self._step(name) as trouble:
            self._monitor.send(BringOnline(resource=NAME, epoch=1))
            report = self._settled(ResourceState.ONLINE, ResourceState.FAILED)
            if report.state is ResourceState.FAILED:
                trouble.append(report.detail)
        took_s = self._outcome.steps[-1].took_ms / 1000
        if not trouble and name == "online" and took_s > SLOW_S:
            self._outcome.remarks.append(f"It takes {took_s:.1f} s to come online, and as long with every failover.")
        return not trouble

    def _polls(self) -> None:
        with self._step("polls") as trouble, contextlib.suppress(ClusterError):
            trouble.append(self._settled(ResourceState.FAILED, limit_s=POLLS_S).detail)

    def _end(self, name: str, command: TakeOffline | TerminateResource) -> int:
        with self._step(name) as trouble:
            self._monitor.send(command)
            report = self._settled(ResourceState.OFFLINE, ResourceState.FAILED)
            if report.state is ResourceState.FAILED or report.detail:
                trouble.append(report.detail or "it did not end")
        return self._outcome.steps[-1].took_ms

    def _judge_end(self, took_ms: int) -> None:
        late = [
            f"{each.profile} ({each.release_budget_ms} ms)"
            for each in PROFILES.values()
            if each.release_budget_ms < took_ms and each.profile != "loopback"
        ]
        if late:
            self._outcome.remarks.append(
                f"It takes {took_ms} ms to terminate. That is longer than a node has that must let go at once with the"
                f" profile {' or '.join(late)}: such a node needs a way to be fenced."
            )

    def _crash(self) -> None:
        chosen = tree_of(self._started, *self._markers)
        if not living(chosen):
            self._outcome.remarks.append("It has no processes of its own, so their end could not be tried.")
            return
        with self._step("its processes killed") as trouble:
            kill_all(chosen, limit_ms=2_000)
            try:
                self._settled(ResourceState.FAILED, limit_s=NOTICE_S)
            except ClusterError:
                self._outcome.remarks.append(
                    f"Nothing was noticed for {NOTICE_S:.0f} s when its processes were killed. If it needs them,"
                    " is_alive has to find out whether it works."
                )
                if self._spec.type == GenericScript.info.name:
                    trouble.append("the health checks of the script report it alive although nothing runs")

    def _settled(self, *states: ResourceState, limit_s: float | None = None) -> ResourceReported:
        def wanted(report: MonitorReport) -> bool:
            return isinstance(report, MonitorDied) or (isinstance(report, ResourceReported) and report.state in states)

        report = self._monitor.next(wanted, limit_s)
        if isinstance(report, ResourceReported):
            return report
        assert isinstance(report, MonitorDied)
        return ResourceReported(resource=NAME, epoch=1, state=ResourceState.FAILED, detail=report.why)

    @contextlib.contextmanager
    def _step(self, name: str) -> Iterator[list[str]]:
        trouble: list[str] = []
        began_s = time.monotonic()
        try:
            yield trouble
        except ClusterError as error:
            trouble.append(error.message[:TROUBLE_MAX])
        self._outcome.steps.append(Step(name=name, took_ms=_since_ms(began_s), trouble="; ".join(trouble)))

    def _started(self) -> set[int]:
        """Processes of the resource, also those that a script has started without the monitor's help."""
        monitor = self._monitor.host.pid or 0
        grouped = {pid for group in self._groups() for pid in ControlGroup(group / "resources").members()}
        return grouped | (descendants(look(), {monitor}) - {monitor})

    def _groups(self) -> Sequence[Path]:
        with contextlib.suppress(OSError):
            return [Path(line) for line in (self._folder / "groups").read_text().splitlines()]
        return ()

    def _remove_groups(self) -> None:
        """Those of a monitor that did not end by itself."""
        for group in self._groups():
            ControlGroup(group).remove(limit_ms=2_000)

    def _read(self) -> None:
        """What it has said meanwhile."""
        warned = [
            report.text
            for report in self._monitor.seen
            if isinstance(report, ResourceLogged) and report.level is not LogLevel.INFORMATION
        ]
        self._outcome.said += dict.fromkeys(warned)
        known = " ".join(step.trouble for step in self._outcome.steps)
        errors = dict.fromkeys(found[0] for found in map(_SCRIPT_ERROR.search, warned) if found)
        if new := [error[:TROUBLE_MAX] for error in errors if error not in known]:
            self._outcome.steps.append(Step(name="entry points", took_ms=0, trouble="; ".join(new)))
        for log in (self._folder / "monitor.log", *self._folder.glob("log/*.log")):
            self._outcome.said += _last_lines(log)


def _last_lines(log: Path) -> Sequence[str]:
    try:
        return log.read_text(errors="replace").splitlines()[-5:]
    except OSError:
        return ()


def _since_ms(began_s: float) -> int:
    return round((time.monotonic() - began_s) * 1000)

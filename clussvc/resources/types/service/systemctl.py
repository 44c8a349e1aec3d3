"""systemctl client: queries and controls systemd units.

Decisions use only the properties from ``systemctl show``, never the exit status or messages of a command. A stop of an
unknown unit "fails" with status 5, and an accepted start "fails" if systemd re-executes itself meanwhile. A query
therefore returns properties, or raises ``cannot-ask``.

- LoadState: ``loaded``; with ``not-found``, ``masked``, ``bad-setting`` or ``error`` the unit cannot be started, but
  may be running.
- ActiveState: ``active`` and ``reloading`` mean up, ``inactive`` and ``failed`` mean down, and all others are
  transitions.
- SubState: the detailed state; ``exited`` means up without a process.
- Job: the pending job. A unit that waits for its start is about to run.
- ControlGroup: remains set for an inactive unit whose processes survive (``KillMode=process``).
"""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin import masking
from clussvc.plugin.types.base import CANNOT_ASK, Finished
from clussvc.resources.types.service.unit_processes import members

SYSTEMD_DIRECTORY: Final = Path("/run/systemd/system")  # unguarded: root's system directory
"""Exists if systemd runs the machine, and may hold unit files until the next boot."""
QUERY_TIMEOUT_MS: Final = 5_000
"""Timeout for a query. systemd replies in milliseconds unless it is reloading or re-executing itself."""
TEXT_MAX: Final = 500
"""Maximum length of program output in a message."""
JOURNAL_LINES: Final = 4
JOURNAL_TIMEOUT_MS: Final = 2_000

Run = Callable[[Sequence[str], int], Finished]
"""A function that runs a command with a timeout in ms, and raises ClusterError(``command-stuck``) when it expires."""

_PREFIX: Final = ("env", "LC_ALL=C", "systemctl", "--no-pager", "--no-ask-password")
_PROPERTIES: Final = (
    "Id,LoadState,LoadError,ActiveState,SubState,Result,Job,Type,MainPID,ControlGroup,ConditionResult,ExecStop,"
    "DropInPaths,SourcePath,After,Wants,Requires,BindsTo,ConsistsOf,Triggers,TriggeredBy,UnitFileState,"
    "ExecStopPost,OnFailure,WatchdogUSec,RuntimeMaxUSec,Names,Before,Upholds,WantedBy,RequiredBy,BoundBy,UpheldBy,"
    "DefaultDependencies,Documentation,Accept,Slice,TimeoutStopUSec,ExecMainStatus,Where"
)
_SUFFIXES: Final = (
    ".service",
    ".socket",
    ".timer",
    ".path",
    ".target",
    ".mount",
    ".automount",
    ".swap",
    ".slice",
    ".scope",
    ".device",
)
_VALID: Final = re.compile(r"[A-Za-z0-9:_.\\-][A-Za-z0-9:_.\\@-]*")
NAME_MAX: Final = 255
_SPAN_MS: Final = {"ms": 1, "s": 1_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_RESULTS: Final = {
    "resources": "a resource that it needs to start was not available",
    "timeout": "it took longer than its unit allows",
    "exit-code": "one of its processes exited with an error",
    "signal": "one of its processes was killed by a signal",
    "core-dump": "one of its processes crashed",
    "watchdog": "it did not answer systemd's watchdog in time",
    "start-limit-hit": "it was started too often",
    "oom-kill": "the kernel killed it for lack of memory",
}


def unit_name(typed: str) -> str:
    """Return the full unit name as ``systemctl`` would. A name without a known suffix is a service.

    Raises ClusterError ``no-instance`` for a template, which cannot run, and ``bad-property`` for an invalid name,
    which would make systemd refuse the whole query.
    """
    name = typed if typed.endswith(_SUFFIXES) else f"{typed}.service"
    stem, _, kind = name.rpartition(".")
    if stem.endswith("@") and len(stem) > 1:
        raise ClusterError("no-instance", f"{name} is a template: name an instance, such as {stem}NAME")
    if not _VALID.fullmatch(stem) or len(name) > NAME_MAX:
        raise ClusterError("bad-property", f"ServiceName is {typed!r}, which cannot be the name of a unit")
    return f"{stem}.{kind}"


@dataclass(frozen=True, slots=True, kw_only=True)
class UnitStatus:
    """A snapshot of one unit's properties."""

    id: str
    """The unit's real name, even if it was queried by an alias."""
    load: str
    load_error: str
    active: str
    sub: str
    result: str
    job: bool
    type: str
    main_pid: int
    """0 if there is no main process, or systemd does not know it."""
    control_group: str
    conditions_met: bool
    """Whether its conditions were met at the last attempt to start it."""
    stop_commands: bool
    """Whether its unit file has ExecStop commands."""
    drop_ins: tuple[str, ...]
    """The drop-in files that systemd has loaded. They may no longer exist."""
    source: str
    """The init script from which the unit was generated, if any."""
    after: frozenset[str]
    parts: tuple[str, ...]
    """Units that are started with it and stopped with it (``PartOf=``)."""
    triggers: tuple[str, ...]
    """Units that it activates, as a timer does."""
    triggered_by: tuple[str, ...]
    """Sockets, timers and paths that can activate it at any time."""
    enabled: bool
    """Whether systemd starts it at boot."""
    acts_later: tuple[str, ...] = ()
    """The settings under which systemd would act on it while it is frozen, or after it was killed."""
    names: tuple[str, ...]
    """Its name and aliases."""
    before: frozenset[str]
    wants: tuple[str, ...]
    """Units that are started with it."""
    used_by: frozenset[str]
    """The loaded units that want or activate it."""
    is_infrastructure: bool
    """Whether it belongs to the machine: a device, a slice, a unit of early boot, or one of systemd's own targets."""
    connections: str
    """For a socket with ``Accept=yes``, the pattern of the units that serve its connections."""
    slice: str
    mount_point: str
    stop_timeout_ms: int
    """0 if it has none."""
    ended_cleanly: bool
    """Whether its last run ended as after a stop request, and not by a crash."""
    on_demand: bool = False
    """Whether another unit of its family activates it."""

    @property
    def expected_group(self) -> str:
        """The control group that a service has when it runs."""
        words = self.slice.removesuffix(".slice").split("-")
        slices = "".join(f"/{'-'.join(words[: depth + 1])}.slice" for depth in range(len(words)))
        return self.control_group or f"{slices}/{self.id}"

    @property
    def is_active(self) -> bool:
        """Whether it has started and not yet stopped."""
        return self.active in ("active", "reloading")

    @property
    def settled(self) -> bool:
        """Whether it is in a stable state, with no job pending."""
        return not self.job and self.active in ("active", "inactive", "failed")

    @property
    def has_leftover_processes(self) -> bool:
        """Whether systemd counts it as stopped although some of its processes still run."""
        return self.active in ("inactive", "failed") and bool(self.control_group and members(self.control_group))

    @property
    def undone_by_commands(self) -> bool:
        """Whether it has no process to kill, so that only its stop commands can undo its effects."""
        return self.sub == "exited" or (self.type == "oneshot" and self.active == "deactivating")

    @property
    def needs_systemd_to_stop(self) -> bool:
        """Whether killing its processes is not enough, because systemd itself does its work, it has stop commands to
        run, or it could be activated again.
        """
        if not self.id.endswith((".service", ".target")):
            return True
        return bool(self.triggered_by) or (self.stop_commands and not self.control_group)

    @property
    def relies_on_stop_commands(self) -> bool:
        """Whether systemd runs its ExecStop even after a kill, as it has no main process whose death is a failure."""
        has_no_main_process = self.type == "oneshot" or bool(self.source) or (self.is_active and not self.main_pid)
        return self.stop_commands and has_no_main_process

    @property
    def runs(self) -> bool:
        """Whether any part of it runs or is about to."""
        return not self.settled or self.is_active or self.has_leftover_processes

    def describe(self) -> str:
        """Describe the state for a message."""
        text = f"{self.id} is {self.active} ({self.sub})"
        if self.active != "active" and (reason := _RESULTS.get(self.result)):
            text += f": {reason}"
        return text


class Systemctl:
    """Runs systemctl and journalctl. Thread-safe."""

    def __init__(self, run: Run) -> None:
        self._run = run

    def show(self, names: Sequence[str]) -> list[UnitStatus]:
        """Return the status of these units, whether or not systemd knows them. Raises ClusterError ``cannot-ask``.

        A pattern with ``*`` stands for the loaded units that match it.
        """
        if not names:
            return []
        status, output = self.call("show", f"--property={_PROPERTIES}", "--", *names, limit_ms=QUERY_TIMEOUT_MS)
        units = [_read(block) for block in _blocks(output)] if status == 0 else []
        if status != 0 or len(units) < sum("*" not in name for name in names):
            raise ClusterError(
                CANNOT_ASK, f"systemd did not report the state of {' '.join(names)}: {output or '-'}", retryable=True
            )
        return units

    def recent_journal(self, name: str, since: str = "-1min") -> str:
        """Return the unit's most recent journal lines; empty if they are not available."""
        argv = ["env", "LC_ALL=C", "journalctl", "--no-pager", "--quiet", "--output=cat", f"--since={since}"]
        with contextlib.suppress(ClusterError):
            result = self._run([*argv, f"--lines={JOURNAL_LINES}", f"--unit={name}"], JOURNAL_TIMEOUT_MS)
            if result.status == 0:
                lines = list(dict.fromkeys(result.output.splitlines()))
                while len(lines) > 1 and len(" / ".join(lines)) > TEXT_MAX:
                    del lines[0]
                return masking.head(" / ".join(lines), TEXT_MAX)
        return ""

    def reset_start_limits(self, names: Sequence[str]) -> None:
        """Make systemd forget the recent starts of these units. It refuses one that is not loaded, which has none."""
        if names:
            self.call("reset-failed", "--", *names, limit_ms=QUERY_TIMEOUT_MS)

    def call(self, *argv: str, limit_ms: int) -> tuple[int | None, str]:
        """Run systemctl. Return its exit status, or None on timeout, and its output."""
        try:
            result = self._run([*_PREFIX, *argv], max(limit_ms, 1))
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            return None, error.message
        return result.status, result.output if argv[0] == "show" else masking.tail(result.output, TEXT_MAX)


def _blocks(output: str) -> Iterator[dict[str, str]]:
    """Yield the properties of each unit. Units are separated by an empty line."""
    for block in output.strip().split("\n\n"):
        pairs = (line.partition("=") for line in block.splitlines())
        values = {name: value for name, equals, value in pairs if equals}
        if "ActiveState" in values and "Id" in values:
            yield values


def _read(values: dict[str, str]) -> UnitStatus:
    def items(name: str) -> tuple[str, ...]:
        text = values.get(name, "")
        return tuple(shlex.split(text) if '"' in text else text.split())  # A name with a backslash is quoted.

    unit_id = values["Id"]
    started = {*items("Wants"), *items("Requires"), *items("BindsTo"), *items("Upholds")}
    accepts = values.get("Accept") == "yes"
    users = ("WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy")
    stop_timeout = re.findall(r"([\d.]+)([a-z]+)", values.get("TimeoutStopUSec", ""))
    return UnitStatus(
        id=unit_id,
        load=values.get("LoadState", ""),
        load_error=values.get("LoadError", "").partition(" ")[2].strip('"'),
        active=values["ActiveState"],
        sub=values.get("SubState", ""),
        result=values.get("Result", ""),
        job=values.get("Job", "") not in ("", "0"),
        type=values.get("Type", ""),
        main_pid=int(values.get("MainPID") or 0),
        control_group=values.get("ControlGroup", ""),
        conditions_met=values.get("ConditionResult") != "no",
        stop_commands=bool(values.get("ExecStop")),
        drop_ins=items("DropInPaths"),
        source=values.get("SourcePath", ""),
        after=frozenset(items("After")),
        parts=tuple(name for name in items("ConsistsOf") if name in started),
        triggers=() if accepts else items("Triggers"),
        names=items("Names"),
        before=frozenset(items("Before")),
        wants=tuple(sorted(started)),
        used_by=frozenset(name for relation in users for name in items(relation)),
        is_infrastructure=unit_id.endswith((".device", ".slice", ".scope"))
        or (values.get("DefaultDependencies") == "no" and not unit_id.endswith(".target"))
        or "systemd.special" in values.get("Documentation", ""),
        connections=f"{unit_id.removesuffix('.socket').partition('@')[0]}@*.service" if accepts else "",
        mount_point=values.get("Where", ""),
        slice=values.get("Slice", ""),
        stop_timeout_ms=round(sum(float(number) * _SPAN_MS.get(unit, 0) for number, unit in stop_timeout)),
        # Shells and Java exit with 143 after SIGTERM.
        ended_cleanly=values.get("Result") == "success" or values.get("ExecMainStatus") == "143",
        triggered_by=items("TriggeredBy"),
        enabled=values.get("UnitFileState", "") in ("enabled", "enabled-runtime"),
        acts_later=tuple(
            name.replace("USec", "Sec")
            for name in ("ExecStopPost", "OnFailure", "WatchdogUSec", "RuntimeMaxUSec")
            if values.get(name, "") not in ("", "0", "infinity")
        ),
    )

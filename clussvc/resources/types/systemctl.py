"""What systemd says of its units, as values, and the one who asks it.

``systemctl`` is asked for properties; neither its exit status nor its texts decide anything, since a stop of a unit
that nobody knows "fails" (5), and a start that systemd has accepted "fails" when systemd re-executes itself meanwhile.
So there are two kinds of answers to "does it run?": properties, and none at all. The second is ``cannot-ask``.

==============  ================================================================================================
LoadState       loaded; ``not-found``, ``masked``, ``bad-setting``, ``error``: it cannot be started, but may run
ActiveState     ``active`` and ``reloading``: it serves; ``inactive`` and ``failed``: it does not; others: on the way
SubState        tells which way; ``exited``: it serves without a process
Job             what systemd is about to do with it; a unit that waits for its start will run
ControlGroup    left over by a unit that is inactive when processes of it live on (``KillMode=process``)
==============  ================================================================================================
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import CANNOT_ASK, Finished
from clussvc.resources.types.unit_processes import members

SYSTEMD_FOLDER: Final = Path("/run/systemd/system")
"""It exists where systemd runs the machine, and may hold unit files until the next boot."""
ASK_LIMIT_MS: Final = 5_000
"""How long a question may take; systemd answers in milliseconds, or it is busy with itself."""
TEXT_MAX: Final = 500
"""How much of what a program wrote is shown."""
JOURNAL_LINES: Final = 4
JOURNAL_LIMIT_MS: Final = 2_000

Run = Callable[[Sequence[str], int], Finished]
"""Runs a command for so many milliseconds at most; raises ClusterError(``command-stuck``) when they have passed."""

_PREFIX: Final = ("env", "LC_ALL=C", "systemctl", "--no-pager", "--no-ask-password")
_PROPERTIES: Final = (
    "Id,LoadState,LoadError,ActiveState,SubState,Result,Job,Type,MainPID,ControlGroup,ConditionResult,ExecStop,"
    "DropInPaths,SourcePath,After,Wants,Requires,BindsTo,ConsistsOf,Triggers,TriggeredBy,UnitFileState"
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
_RESULTS: Final = {
    "resources": "there was not enough of something that it needs to be started",
    "timeout": "it took longer than its unit allows",
    "exit-code": "a process of it ended with an error",
    "signal": "a process of it was ended by a signal",
    "core-dump": "a process of it crashed",
    "watchdog": "it did not answer systemd's watchdog in time",
    "start-limit-hit": "it was started too often",
    "oom-kill": "the kernel ended it for lack of memory",
}


def unit_name(typed: str) -> str:
    """The name of the unit that ``systemctl`` would take: without a known suffix it is a service.

    Raises ClusterError ``no-instance`` for a template, of which there is nothing to run, and ``bad-property`` for what
    cannot be a name; systemd would refuse to answer, also about others.
    """
    name = typed if typed.endswith(_SUFFIXES) else f"{typed}.service"
    stem, _, kind = name.rpartition(".")
    if stem.endswith("@") and len(stem) > 1:
        raise ClusterError(
            "no-instance", f"{name} is a template: name what it is to be started for, such as {stem}NAME"
        )
    if not _VALID.fullmatch(stem) or len(name) > NAME_MAX:
        raise ClusterError("bad-property", f"ServiceName is {typed!r}, which cannot be the name of a unit")
    return f"{stem}.{kind}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Unit:
    """One unit at one moment."""

    id: str
    """Its own name, also when it was asked for by an alias."""
    load: str
    load_error: str
    active: str
    sub: str
    result: str
    job: bool
    type: str
    main_pid: int
    """0: there is none, or systemd does not know which it is."""
    control_group: str
    wanted_here: bool
    """Its conditions were met when it was last to be started."""
    stop_commands: bool
    """Its unit file has commands to stop it."""
    drop_ins: tuple[str, ...]
    """Files that are in force for it, which is not to say that they still exist."""
    source: str
    """The init script that it was made of, if it was."""
    after: frozenset[str]
    parts: tuple[str, ...]
    """Units that are started with it and stopped with it (``PartOf=``)."""
    triggers: tuple[str, ...]
    """Units that it starts now and then, as a timer does."""
    triggered_by: tuple[str, ...]
    """Sockets, timers and paths that start it whenever they like."""
    enabled: bool
    """systemd starts it at boot."""

    @property
    def serves(self) -> bool:
        """It has been started, and has not ended."""
        return self.active in ("active", "reloading")

    @property
    def settled(self) -> bool:
        """Nothing is about to change by itself."""
        return not self.job and self.active in ("active", "inactive", "failed")

    @property
    def left_over(self) -> bool:
        """It counts as stopped for systemd, and some of its processes run on."""
        return self.active in ("inactive", "failed") and bool(self.control_group and members(self.control_group))

    @property
    def undone_by_commands(self) -> bool:
        """It has no process to kill; what it did is undone by the commands of its stop, if by anything."""
        return self.sub == "exited" or (self.type == "oneshot" and self.active == "deactivating")

    @property
    def needs_systemd_to_end(self) -> bool:
        """Killing its processes would not be all: there is something to undo, or to keep from starting it again."""
        return bool(self.triggered_by) or (self.stop_commands and not self.control_group)

    @property
    def runs(self) -> bool:
        """Anything of it runs, or is about to."""
        return not self.settled or self.serves or self.left_over

    def describe(self) -> str:
        """Where it stands, for people."""
        text = f"{self.id} is {self.active} ({self.sub})"
        if self.active != "active" and (reason := _RESULTS.get(self.result)):
            text += f": {reason}"
        return text


class Systemctl:
    """Asks systemd, and tells it what to do. May be used from any thread."""

    def __init__(self, run: Run) -> None:
        self._run = run

    def show(self, names: Sequence[str]) -> list[Unit]:
        """The units of these names, known to systemd or not. Raises ClusterError: ``cannot-ask``."""
        if not names:
            return []
        status, output = self.call("show", f"--property={_PROPERTIES}", "--", *names, limit_ms=ASK_LIMIT_MS)
        units = [_read(block) for block in _blocks(output)] if status == 0 else []
        if len(units) != len(names):
            raise ClusterError(
                CANNOT_ASK, f"systemd does not say how {' '.join(names)} is: {output or '-'}", retryable=True
            )
        return units

    def last_words(self, name: str) -> str:
        """What was said lately about a unit, and by it; empty where nobody knows."""
        words = ["env", "LC_ALL=C", "journalctl", "--no-pager", "--quiet", "--output=cat", "--since=-1min"]
        with contextlib.suppress(ClusterError):
            answer = self._run([*words, f"--lines={JOURNAL_LINES}", f"--unit={name}"], JOURNAL_LIMIT_MS)
            if answer.status == 0:
                return " / ".join(answer.output.splitlines())[-TEXT_MAX:]
        return ""

    def call(self, *words: str, limit_ms: int) -> tuple[int | None, str]:
        """Exit status, None if it did not end in time, and what it wrote."""
        try:
            answer = self._run([*_PREFIX, *words], max(limit_ms, 1))
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            return None, error.message
        return answer.status, answer.output if words[0] == "show" else answer.output[-TEXT_MAX:]


def _blocks(output: str) -> Iterator[dict[str, str]]:
    """Properties unit by unit; an empty line stands between two."""
    for block in output.strip().split("\n\n"):
        pairs = (line.partition("=") for line in block.splitlines())
        values = {name: value for name, equals, value in pairs if equals}
        if "ActiveState" in values and "Id" in values:
            yield values


def _read(values: dict[str, str]) -> Unit:
    def words(name: str) -> tuple[str, ...]:
        return tuple(values.get(name, "").split())

    unit_id = values["Id"]
    started = {*words("Wants"), *words("Requires"), *words("BindsTo")}
    return Unit(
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
        wanted_here=values.get("ConditionResult") != "no",
        stop_commands=bool(values.get("ExecStop")),
        drop_ins=words("DropInPaths"),
        source=values.get("SourcePath", ""),
        after=frozenset(words("After")),
        parts=tuple(name for name in words("ConsistsOf") if name in started),
        triggers=words("Triggers"),
        triggered_by=words("TriggeredBy"),
        enabled=values.get("UnitFileState", "") in ("enabled", "enabled-runtime"),
    )

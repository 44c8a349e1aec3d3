"""Fake systemd: an in-memory ``systemctl`` for tests that need no machine.

It implements as much of systemd as Generic Service relies on, with the real exit statuses, messages and properties.
``transcripts.py`` has the commands for which it is verified against a real systemd.

In a unit file it understands Type, RemainAfterExit, KillMode, PartOf, Wants and a few programs. ``sleep`` keeps
running, and ``true`` and ``false`` exit immediately. A command line that contains ``stubborn`` ignores a stop request,
and one that contains ``child`` leaves another process behind.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.finished_command import FinishedCommand

NO_CONNECTION = "Failed to get properties: Transport endpoint is not connected"
PREFIX_WORDS = 5
"""Number of arguments in ``env LC_ALL=C systemctl --no-pager --no-ask-password``."""


@dataclass
class FakeUnit:
    """An installed unit."""

    name: str
    settings: dict[str, str]
    active: str = "inactive"
    sub: str = "dead"
    result: str = "success"
    job: int = 0
    leftovers: bool = False
    drop_ins: tuple[str, ...] = ()
    kills: int = 0
    starts: int = 0
    unloads: bool = False
    """Whether the unit is unreferenced, so that systemd rereads its files at each request while it is inactive."""
    held: bool = False
    """Whether a stop job waits in systemd's queue for the cluster service to stop."""

    @property
    def program(self) -> str:
        return self.settings.get("ExecStart", "")

    @property
    def main_pid(self) -> int:
        return 4_000 + self.starts if self.group else 0

    @property
    def group(self) -> str:
        has_some = self.sub in ("running", "stop-sigterm") or self.leftovers
        return f"/system.slice/{self.name}" if has_some else ""


@dataclass(frozen=True)
class FakeControlGroup:
    """The control group of a unit."""

    systemd: FakeSystemd
    unit: str

    def members(self) -> set[int]:
        """Return the ids of the group's processes."""
        known = self.systemd.units.get(self.unit)
        return {known.main_pid} if known and known.group else set()

    def kill(self) -> bool:
        """Kill the group's processes."""
        self.systemd.die(self.unit)
        return True


@dataclass
class FakeSystemd:
    """All units of a machine. Drop-ins are written to ``directory``."""

    directory: Path
    units: dict[str, FakeUnit] = field(default_factory=dict)
    masked: set[str] = field(default_factory=set)
    failing_calls: int = 0
    """Number of upcoming calls that fail with a connection error."""
    calls: list[tuple[str, ...]] = field(default_factory=list)
    reloads: int = 0
    _jobs: itertools.count[int] = field(default_factory=lambda: itertools.count(100))

    def install(self, units: dict[str, str]) -> None:
        """Install units, given as a mapping from name to unit file text."""
        for name, text in units.items():
            pairs = (line.partition("=") for line in text.splitlines())
            self.units[name] = FakeUnit(name, {key.strip(): value.strip() for key, equals, value in pairs if equals})

    def run(self, words: Sequence[str], limit_ms: int) -> FinishedCommand:
        """Run a command, as the runner of :class:`clussvc.resources.types.service.systemctl.Systemctl`."""
        assert limit_ms > 0
        if "journalctl" in words:
            return FinishedCommand(status=0, output="")
        status, output = self.systemctl(*words[PREFIX_WORDS:])
        return FinishedCommand(status=status, output=output)

    def systemctl(self, *words: str) -> tuple[int, str]:
        """Return the exit status and output of a ``systemctl`` command."""
        self.calls.append(words)
        if self.failing_calls > 0:
            self.failing_calls -= 1
            return 1, NO_CONNECTION
        verb = words[0]
        options = [word for word in words[1:] if word.startswith("--") and word != "--"]
        names = [word for word in words[1:] if not word.startswith("--")]
        if verb == "daemon-reload":
            self.reloads += 1
            for unit in self.units.values():
                unit.drop_ins = self._files(unit)
            return 0, ""
        answers = [self._one(verb, options, name) for name in names]
        separator = "\n\n" if verb == "show" else "\n"
        return max((status for status, _ in answers), default=0), separator.join(text for _, text in answers if text)

    def _one(self, verb: str, options: list[str], typed: str) -> tuple[int, str]:
        name = typed if "." in typed else f"{typed}.service"
        unit = self.units.get(name)
        if unit and unit.unloads and unit.active == "inactive":
            unit.drop_ins = self._files(unit)
        if verb == "show":
            return 0, self._show(name, unit, options[0].removeprefix("--property=").split(","))
        if verb == "start":
            return self._start(name, unit)
        if name in self.masked:
            return 0, ""
        if unit is None:
            return (1, f"Failed to kill unit {name}: Unit {name} not loaded.") if verb == "kill" else (
                5, f"Failed to stop {name}: Unit {name} not loaded."
            )  # fmt: skip
        if verb == "kill":
            return self._kill(unit)
        assert verb == "stop"
        if "--no-block" in options:
            return 0, ""
        if unit.held and "--job-mode=ignore-dependencies" not in options:
            raise ClusterError("command-stuck", "env did not end in time")
        for part in self.units.values():
            if part.settings.get("PartOf") == name:
                # systemd does not wait for the stop of a part.
                self._stop(part)
        return self._stop(unit)

    def _start(self, name: str, unit: FakeUnit | None) -> tuple[int, str]:
        if name in self.masked:
            return 1, f"Failed to start {name}: Unit {name} is masked."
        if unit is None:
            return 5, f"Failed to start {name}: Unit {name} not found."
        for wanted in unit.settings.get("Wants", "").split():
            self._start(wanted, self.units.get(wanted))
        if unit.active == "active":
            return 0, ""
        unit.starts += 1
        unit.result = "success"
        remains = unit.settings.get("RemainAfterExit") == "yes" or self._remains_by_drop_in(unit)
        if "false" in unit.program:
            unit.active, unit.sub, unit.result = "failed", "failed", "exit-code"
            return (1, f"Job for {name} failed because the control process exited with error code.") if (
                unit.settings.get("Type") == "oneshot"
            ) else (0, "")  # fmt: skip
        if "true" in unit.program:
            unit.active, unit.sub = ("active", "exited") if remains else ("inactive", "dead")
            return 0, ""
        unit.active, unit.sub = "active", "running"
        return 0, ""

    def _stop(self, unit: FakeUnit) -> tuple[int, str]:
        if unit.active in ("inactive", "failed"):
            return 0, ""
        if "stubborn" in unit.program and unit.active == "active":
            unit.active, unit.sub = "deactivating", "stop-sigterm"
            raise ClusterError("command-stuck", "env did not end in time")
        if "stubborn" in unit.program:
            raise ClusterError("command-stuck", "env did not end in time")
        unit.active, unit.sub, unit.held, unit.job = "inactive", "dead", False, 0
        unit.leftovers = "child" in unit.program and unit.settings.get("KillMode") == "process"
        return 0, ""

    def _kill(self, unit: FakeUnit) -> tuple[int, str]:
        if unit.sub == "exited":
            return 0, ""
        if not unit.group:
            return 1, f"Failed to kill unit {unit.name}: Unit {unit.name} not loaded."
        unit.kills += 1
        if unit.leftovers:
            unit.leftovers = False
        else:
            unit.active, unit.sub, unit.result = "failed", "failed", "signal"
        return 0, ""

    def find_group(self, name: str) -> FakeControlGroup:
        """Replacement for :func:`clussvc.system.process.cgroups.find_group`."""
        return FakeControlGroup(self, name.rpartition("/")[2])

    def die(self, name: str, result: str = "signal") -> None:
        """Simulate the unexpected exit of a unit's processes."""
        unit = self.units[name]
        unit.active, unit.sub, unit.result = "failed", "failed", result

    def _files(self, unit: FakeUnit) -> tuple[str, ...]:
        return tuple(str(path) for path in sorted((self.directory / f"{unit.name}.d").glob("*.conf")))

    def _remains_by_drop_in(self, unit: FakeUnit) -> bool:
        return any("RemainAfterExit=yes" in Path(path).read_text() for path in unit.drop_ins if Path(path).exists())

    def _show(self, name: str, unit: FakeUnit | None, wanted: Sequence[str]) -> str:
        known = unit or FakeUnit(name, {})
        load = "masked" if name in self.masked else "loaded" if unit else "not-found"
        errors = {
            "masked": f'org.freedesktop.systemd1.UnitMasked "Unit {name} is masked."',
            "not-found": f'org.freedesktop.systemd1.NoSuchUnit "Unit {name} not found."',
        }
        values = {
            "Id": name,
            "LoadState": load,
            "LoadError": errors.get(load, ""),
            "ActiveState": known.active,
            "SubState": known.sub,
            "Result": known.result,
            "Job": str(known.job or ""),
            "Type": known.settings.get("Type", "simple"),
            "MainPID": str(known.main_pid),
            "ControlGroup": known.group,
            "ConditionResult": "yes" if known.starts else "no",
            "ExecStop": known.settings.get("ExecStop", ""),
            "DropInPaths": " ".join(known.drop_ins),
            "Wants": known.settings.get("Wants", ""),
            "ConsistsOf": " ".join(unit.name for unit in self.units.values() if unit.settings.get("PartOf") == name),
        }
        return "\n".join(f"{key}={values.get(key, '')}" for key in wanted)

"""Generic Service resource type: a system service, started as a systemd unit or by an init script.

The unit is used if systemd runs the machine (/run/systemd/system exists), and the init script otherwise. The service
must not be enabled at boot, or it would run on every node.

A service that runs before the cluster has started it is stopped first. It may have been started without its address or
disk, and so write to the wrong location. With AdoptRunning=1 it is adopted instead.

Processes that an init script starts belong to the resource and are killed with it. Those of a unit belong to systemd,
which outlives the resource monitor. The unit is therefore written to the undo record before it is started, and the
successor of a dead monitor kills it at once, just as the processes of other resources are killed.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import subprocess
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.traits import Capability
from clussvc.model.service_log.resource_logs import ExternalLog
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.types.base import STILL_RUNNING, Finished, Resource, ResourceType, text_property, update_warning
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.service import systemctl, unit_family, unit_guard, unit_override, unit_warnings
from clussvc.resources.types.service.init_script import InitScript, check_installed
from clussvc.resources.types.service.systemd_unit import SystemdUnit, check_startable
from clussvc.state.hooks.results import HostNeeds, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.state.resources.value_rules import check_service
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.written_files import STATE_DIRECTORIES, ProgramFiles

KILL_TIMEOUT_MS: Final = 3_000
"""Timeout for killing the service. The monitor retries, and gives up shortly afterwards."""
INIT_SCRIPT_OBSTACLE: Final = "an init script may change anything on its node"
UPGRADE_WARNING: Final = "package-upgrade"
MEMBERS_WARNING: Final = "missing-units"
BUSY_WARNING: Final = "mount-busy"
OUTPUT_MAX: Final = 65_536
TIMEOUT_SHARE: Final = 0.9
"""The share of the pending timeout that is used, which leaves time to report an error."""


class GenericService(ResourceType):
    """A system service. Private properties: ServiceName, StartupParameters, InitScriptFolder, AdoptRunning."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Service",
        description="A system service: a systemd unit, or an init script where systemd does not run.",
        private=(
            PropertyInfo(name="ServiceName", kind="S", required=True, doc="The unit or init script, without its path."),
            PropertyInfo(
                name="StartupParameters",
                kind="S",
                default="",
                doc="Further arguments to the init script's start.",
                syntax="command",
            ),
            PropertyInfo(
                name="InitScriptFolder",
                kind="S",
                default="/etc/init.d",
                doc="The directory of the init script, used if systemd does not run the machine.",
            ),
            PropertyInfo(
                name="AdoptRunning",
                kind="D",
                default=0,
                maximum=1,
                doc="0: a service that is already running is stopped first. 1: it is adopted.",
            ),
        ),
        version=2,
        capabilities=(Capability.RUNS_ANY_PROGRAM,),
    )
    suspension_limits = (
        "It must be a systemd service without ExecStopPost, OnFailure, WatchdogSec or RuntimeMaxSec that no socket,"
        " timer or path activates. With ExecStop it must have a main process; ExecStop is not run if the suspended"
        " service is terminated. Init scripts cannot be suspended."
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._unit: SystemdUnit | None = None

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the quoting of StartupParameters."""
        try:
            shlex.split(change.new.text("StartupParameters"))
        except ValueError as error:
            yield Verdict.refusal("StartupParameters", f"it cannot be split into arguments: {str(error).lower()}")

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the unit."""
        try:
            return HostNeeds(units=tuple(map(systemctl.unit_name, resource.items("ServiceName"))))
        except ClusterError:
            return HostNeeds()  # The readiness check reports an invalid name.

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the service is installed, and that its override can be written."""
        name = str(values.get("ServiceName") or "").strip()
        if systemctl.SYSTEMD_DIRECTORY.is_dir():
            _require_room_for_override()
            client = systemctl.Systemctl(_run)
            check_startable(client, unit_family.family_of(client, client.show([systemctl.unit_name(name)])[0]))
        else:
            check_installed(GuardedPath(str(values.get("InitScriptFolder") or "")) / name)
        return ()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Check that ServiceName is a valid service name."""
        return check_service(values)

    @classmethod
    def node_warnings(cls, values: Mapping[str, PropertyValue]) -> Sequence[tuple[str, str]]:
        """Name the units that want this one or that it leaves running, and an order that cannot be kept."""
        client = systemctl.Systemctl(_run)
        families = [unit_family.family_of(client, root) for root in client.show(_unit_names([values]))]
        return [warning for family in families for warning in unit_warnings.warnings_of(client, family)]

    @classmethod
    def external_log(cls, values: Mapping[str, PropertyValue]) -> ExternalLog | None:
        """Return the journal of the unit."""
        return next((ExternalLog("unit", name) for name in _unit_names([values])), None)

    @classmethod
    def guard_starts(
        cls, node: Path, started: Sequence[Mapping[str, PropertyValue]], stopped: Sequence[Mapping[str, PropertyValue]]
    ) -> None:
        """Guard the units and their families. One that the cluster has never started may still have another manager."""
        client = systemctl.Systemctl(_run)
        wanted = _unit_names(started)
        names = [*wanted, *_unit_names(stopped)]
        roots = []
        holders: dict[str, str] = {}
        for name, root in zip(names, client.show(names), strict=True):
            held_as = unit_guard.holder(root.id)
            if name in wanted or held_as:
                roots.append(root)
                holders[root.id] = name if name == held_as else holders.get(root.id, name)
        guards: dict[str, set[str]] = {}
        for root in roots:
            for unit in unit_family.family_of(client, root):
                guards.setdefault(unit.id, set()).add(root.id)
        guards |= {root.id: {root.id} for root in roots}
        if unit_guard.replace_all(node, guards, holders) and systemctl.SYSTEMD_DIRECTORY.is_dir():
            unit_override.reload(client)

    @classmethod
    def claims(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Claim the unit under its real name and those that it runs, or the init script with its arguments."""
        typed = str(values["ServiceName"]).strip()
        if not systemctl.SYSTEMD_DIRECTORY.is_dir():
            script = GuardedPath(str(values["InitScriptFolder"]), typed.removesuffix(".service"))
            return [f"unit:{script} {values['StartupParameters']}"]
        client = systemctl.Systemctl(_run)
        family = unit_family.family_of(client, client.show([systemctl.unit_name(typed)])[0])
        of_resources = filter(unit_guard.is_resource, unit_family.wanted_by_targets(family))
        return [f"unit:{name}" for name in dict.fromkeys((*(unit.id for unit in family), *of_resources))]

    def online(self) -> None:
        """Start the service and wait until the system reports it as running."""
        self.stop_during_start = "offline"
        service = self._service()
        if isinstance(service, SystemdUnit):
            self.resource.remember({"unit": self._name()})
            service.start(self._timeout_ms())
            self.resource.remember(service.record)
        else:
            self.resource.remember({"script": str(service.path)})
            service.start(shlex.split(text_property(self.resource, "StartupParameters")), self._timeout_ms())

    def offline(self) -> None:
        """Stop the service cleanly."""
        if self._name():
            service, limit_ms = self._service(), self.resource.stop_left_ms(self._timeout_ms())
            progress = self.resource.report_progress if self.resource.reason.is_planned else None
            if isinstance(service, InitScript):
                service.stop(limit_ms)
            elif killed := service.stop(limit_ms, progress, partial(self.resource.raise_warning, BUSY_WARNING)):
                self.resource.report_kill(killed)
            for key in (BUSY_WARNING, MEMBERS_WARNING, UPGRADE_WARNING):
                self.resource.clear_warning(key)
        self.resource.forget()

    def terminate(self) -> None:
        """Kill the service."""
        if self._name():
            service = self._service()
            if isinstance(service, SystemdUnit):
                service.kill(KILL_TIMEOUT_MS)
            else:
                self.resource.stop_processes(grace_ms=0)
                _stop_escaped_daemon(service)
        self.resource.forget()

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Query systemd for the settings of the unit."""
        if not systemctl.SYSTEMD_DIRECTORY.is_dir():
            return INIT_SCRIPT_OBSTACLE
        return SystemdUnit(str(values.get("ServiceName") or "").strip(), _run, _log).suspension_obstacle()

    def start_proves_readiness(self) -> bool:
        """Return False for a unit that systemd reports as started as soon as its process exists."""
        return self._unit is None or self._unit.reports_readiness

    def program_files(self) -> ProgramFiles:
        """Return the processes of a unit, and the conventional state directory of the service."""
        pids = self._unit.pids() if self._unit is not None else None
        return ProgramFiles(directories=[f"{STATE_DIRECTORIES}/{self._name().removesuffix('.service')}"], pids=pids)

    def running_suspension_obstacle(self) -> str:
        """Use the settings that the unit had at its start."""
        return self._unit.suspension_obstacle() if self._unit is not None else INIT_SCRIPT_OBSTACLE

    def suspend(self) -> None:
        """Freeze the control groups of the unit."""
        assert self._unit is not None
        self._unit.freeze(lambda: self.resource.suspend_left_ms)

    def resume(self) -> None:
        """Thaw the control groups of the unit."""
        assert self._unit is not None
        self._unit.thaw()

    def service_runs(self) -> bool:
        """Query systemd or the init script."""
        return bool(self._name()) and self._service().runs()

    def find_running(self) -> str:
        """Report the service if systemd or the init script shows it as running."""
        kind = "systemd unit" if systemctl.SYSTEMD_DIRECTORY.is_dir() else "service"
        return f"the {kind} {self._name()} is running" if self.service_runs() else ""

    def looks_alive(self) -> bool:
        """Check the processes of a unit, or run the init script's ``status``."""
        service = self._service()
        if isinstance(service, InitScript):
            return service.runs()
        return service.looks_alive() and not service.has_lost_override()

    def is_alive(self) -> bool:
        """Query systemd or the init script."""
        service = self._service()
        if isinstance(service, InitScript):
            return service.runs()
        is_alive = service.check()
        if service.awaits_upgrade:
            text = f"{self._name()} is stopped for a package upgrade, and is started when that has finished"
            self.resource.raise_warning(UPGRADE_WARNING, text)
        else:
            self.resource.clear_warning(UPGRADE_WARNING)
        with contextlib.suppress(ClusterError):  # A busy systemd is no failure.
            absent = service.absent_members()
            update_warning(self.resource, MEMBERS_WARNING, absent and f"{self._name()} runs without {absent}")
        return is_alive

    @classmethod
    def cgroups_to_kill(cls, record: Mapping[str, Any]) -> Sequence[str] | None:
        """Return the unit's cgroups, unless stopping it needs systemd."""
        return record.get("groups")

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Kill the service that a dead monitor left running."""
        unit, script = record.get("unit"), record.get("script")
        if isinstance(unit, str) and systemctl.SYSTEMD_DIRECTORY.is_dir():
            SystemdUnit(unit, _run, _log, record).kill(KILL_TIMEOUT_MS)
        elif isinstance(script, str):
            _stop_escaped_daemon(InitScript(GuardedPath(script), _run, _log))

    def _service(self) -> SystemdUnit | InitScript:
        name = self._name()
        if not name:
            raise ClusterError(
                "bad-property", "ServiceName is not set: set it with cluster resource set NAME ServiceName=NAME"
            )
        if not systemctl.SYSTEMD_DIRECTORY.is_dir():
            directory = text_property(self.resource, "InitScriptFolder")
            return InitScript(GuardedPath(directory) / name, self._run, self.resource.log_warning)
        if self._unit is None:
            self._unit = SystemdUnit(name, self._run, self.resource.log_warning)
        return self._unit

    def _name(self) -> str:
        return text_property(self.resource, "ServiceName")

    def _timeout_ms(self) -> int:
        return int(self.resource.pending_timeout_ms * TIMEOUT_SHARE)

    def _run(self, argv: Sequence[str], limit_ms: int) -> Finished:
        return self.resource.run(argv, limit_ms=limit_ms)


def _require_room_for_override() -> None:
    directory = systemctl.SYSTEMD_DIRECTORY
    space = os.statvfs(directory)  # unguarded: root's system directory
    if (space.f_blocks and not space.f_bfree) or (space.f_files and not space.f_ffree):
        raise ClusterError("override-failed", f"{directory} cannot be written: No space left on device")


def _unit_names(resources: Sequence[Mapping[str, PropertyValue]]) -> list[str]:
    """Return the valid unit names of these resources; none if systemd does not run the machine."""
    names = []
    for values in resources if systemctl.SYSTEMD_DIRECTORY.is_dir() else ():
        with contextlib.suppress(ClusterError):
            names.append(systemctl.unit_name(str(values.get("ServiceName") or "").strip()))
    return names


def _stop_escaped_daemon(script: InitScript) -> None:
    """Stop a daemon that survived the kill of the resource's processes. Raises ClusterError ``still-running``."""
    if script.runs(KILL_TIMEOUT_MS // 3):
        script.stop(KILL_TIMEOUT_MS)
        if script.runs(KILL_TIMEOUT_MS // 3):
            raise ClusterError(STILL_RUNNING, f"{script.path} reports that the service is still running")


def _run(argv: Sequence[str], limit_ms: int) -> Finished:
    """Run a command without a resource, for ``clean``."""
    raise_if_aborted()
    # Use a file, because a daemon that the script leaves behind would keep a pipe open forever.
    with tempfile.TemporaryFile() as output:
        try:
            done = subprocess.run(
                argv,
                timeout=limit_ms / 1000,
                check=False,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        except subprocess.TimeoutExpired as error:
            raise ClusterError(
                "command-stuck", f"{argv[0]} did not end within {limit_ms} ms", retryable=True
            ) from error
        output.seek(0)
        return FinishedCommand(status=done.returncode, output=output.read(OUTPUT_MAX).decode(errors="replace").strip())


def _log(text: str) -> None:
    """Write to the monitor's own output, which is not kept for long."""
    print(text, flush=True)

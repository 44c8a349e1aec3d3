"""Generic Service: a service that the system knows how to start, as a systemd unit or an init script.

Where systemd runs the machine (the folder /run/systemd/system exists), its unit is used; elsewhere the init script. The
service must not be started at boot by the system itself, or it would run on every node.

A service that runs before the cluster has started it is stopped first: it may have been started without the address
or the disk that it depends on here, and so write where its data are not. With AdoptRunning 1 it is taken over as it is.

Processes that an init script starts belong to the resource and are killed with it. Those of a unit belong to systemd,
which outlives the resource monitor; so the unit is written down before it is started, and whoever comes after a dead
monitor ends it at once, as the kernel ends the processes of other resources.
"""

from __future__ import annotations

import shlex
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.monitor import handle
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import systemctl
from clussvc.resources.types.base import STILL_RUNNING, Finished, Resource, ResourceType, text_property
from clussvc.resources.types.init_script import InitScript, check_installed
from clussvc.resources.types.systemd_unit import SystemdUnit, check_loaded
from clussvc.resources.value_rules import check_service

END_LIMIT_MS: Final = 3_000
"""How long ending at once may take; the monitor asks again, and gives up after little more."""
OUTPUT_MAX: Final = 65_536
SPARE: Final = 0.9
"""The part of the pending timeout that is used, so that what went wrong can still be said."""


class GenericService(ResourceType):
    """Private properties: ServiceName, StartupParameters, InitScriptFolder."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Service",
        description="A service of the system: a systemd unit, or an init script where systemd does not run.",
        private=(
            PropertyInfo(name="ServiceName", kind="S", required=True, doc="The unit or init script, without its path."),
            PropertyInfo(
                name="StartupParameters", kind="S", default="", doc="Further arguments to the init script's start."
            ),
            PropertyInfo(
                name="InitScriptFolder",
                kind="S",
                default="/etc/init.d",
                doc="Where the init script is looked for when systemd does not run the machine.",
            ),
            PropertyInfo(
                name="AdoptRunning",
                kind="D",
                default=0,
                maximum=1,
                doc="0: a service that runs before the cluster has started it is stopped first. 1: it is taken over.",
            ),
        ),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._unit: SystemdUnit | None = None

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the service is installed."""
        name = str(values.get("ServiceName") or "").strip()
        if systemctl.SYSTEMD_FOLDER.is_dir():
            check_loaded(systemctl.Systemctl(_run).show([systemctl.unit_name(name)])[0])
        else:
            check_installed(Path(str(values.get("InitScriptFolder") or "")) / name)
        return ()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """The name can be that of a service."""
        return check_service(values)

    def online(self) -> None:
        """Start the service and wait until the system says that it runs."""
        service = self._service()
        if isinstance(service, SystemdUnit):
            self.resource.remember({"unit": self._name()})
            service.start(self._limit_ms())
            self.resource.remember({"unit": self._name(), "groups": service.groups})
        else:
            self.resource.remember({"script": str(service.path)})
            service.start(shlex.split(text_property(self.resource, "StartupParameters")), self._limit_ms())

    def offline(self) -> None:
        """Stop the service in order."""
        if self._name():
            self._service().stop(self._limit_ms())
        self.resource.forget()

    def terminate(self) -> None:
        """End the service at once."""
        if self._name():
            service = self._service()
            if isinstance(service, SystemdUnit):
                service.end(END_LIMIT_MS)
            else:
                self.resource.stop_processes(grace_ms=0)
                _end_script(service)
        self.resource.forget()

    def service_runs(self) -> bool:
        """Ask the system."""
        return bool(self._name()) and self._service().runs()

    def find_running(self) -> str:
        """Whether systemd or the init script reports the service as running."""
        kind = "systemd unit" if systemctl.SYSTEMD_FOLDER.is_dir() else "service"
        return f"the {kind} {self._name()} is running" if self.service_runs() else ""

    def looks_alive(self) -> bool:
        """Look at the processes of a unit, or ask the init script."""
        service = self._service()
        return service.looks_alive() if isinstance(service, SystemdUnit) else service.runs()

    def is_alive(self) -> bool:
        """Ask the system."""
        service = self._service()
        return service.check() if isinstance(service, SystemdUnit) else service.runs()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """End the service that a dead monitor left running."""
        unit, script = record.get("unit"), record.get("script")
        if isinstance(unit, str) and systemctl.SYSTEMD_FOLDER.is_dir():
            SystemdUnit(unit, _run, _say, record.get("groups")).end(END_LIMIT_MS)
        elif isinstance(script, str):
            _end_script(InitScript(Path(script), _run, _say))

    def _service(self) -> SystemdUnit | InitScript:
        name = self._name()
        if not name:
            raise ClusterError("bad-property", "ServiceName is not set: set it with /priv ServiceName=NAME")
        if not systemctl.SYSTEMD_FOLDER.is_dir():
            folder = text_property(self.resource, "InitScriptFolder")
            return InitScript(Path(folder) / name, self._run, self.resource.log_warning)
        if self._unit is None:
            self._unit = SystemdUnit(name, self._run, self.resource.log_warning)
        return self._unit

    def _name(self) -> str:
        return text_property(self.resource, "ServiceName")

    def _limit_ms(self) -> int:
        return int(self.resource.pending_timeout_ms * SPARE)

    def _run(self, words: Sequence[str], limit_ms: int) -> Finished:
        return self.resource.run(words, limit_ms=limit_ms)


def _end_script(script: InitScript) -> None:
    """When its processes were killed: stop what went out of sight. Raises ClusterError ``still-running``."""
    if script.runs(END_LIMIT_MS // 3):
        script.stop(END_LIMIT_MS)
        if script.runs(END_LIMIT_MS // 3):
            raise ClusterError(STILL_RUNNING, f"{script.path} says that the service runs on")


def _run(words: Sequence[str], limit_ms: int) -> Finished:
    """For ``clean``, which has no resource any more."""
    # A file and not a pipe: a daemon that a script leaves behind would hold a pipe open for ever.
    with tempfile.TemporaryFile() as output:
        try:
            done = subprocess.run(
                words,
                timeout=limit_ms / 1000,
                check=False,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        except subprocess.TimeoutExpired as error:
            raise ClusterError(
                "command-stuck", f"{words[0]} did not end within {limit_ms} ms", retryable=True
            ) from error
        output.seek(0)
        return handle.Finished(status=done.returncode, output=output.read(OUTPUT_MAX).decode(errors="replace").strip())


def _say(text: str) -> None:
    """Into the log of the monitor, which nobody reads for long."""
    print(text, flush=True)

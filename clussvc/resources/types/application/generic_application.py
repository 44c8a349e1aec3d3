"""Generic Application resource type: runs a program, and fails immediately when the program exits.

As in MSCS, the resource is alive while the process exists; the program is not queried. Offline sends SIGTERM to all its
processes, and kills those that remain after a grace period.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.sdk.foreign_processes import running_command
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import Process, Resource, ResourceType, text_property
from clussvc.resources.types.needs import missing
from clussvc.resources.value_rules import check_absolute

FAILOVER_GRACE_MS: Final = 10_000
"""Grace period after SIGTERM in a stop that follows a failure. A planned stop has the pending timeout."""


class GenericApplication(ResourceType):
    """A foreground program. Private properties: CommandLine, CurrentDirectory, UseNetworkName."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Application",
        description="A program that runs until it is stopped. Its exit is a failure, detected at once.",
        private=(
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="The program and its arguments, split as a shell would; no shell is run.",
            ),
            PropertyInfo(name="CurrentDirectory", kind="S", default="/", doc="The working directory of the program."),
            PropertyInfo(
                name="UseNetworkName",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the program sees the Network Name on which the resource depends as its host name.",
            ),
        ),
        version=3,
    )
    processes_only = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the program is installed."""
        return missing(programs=_split(str(values.get("CommandLine") or ""))[:1])

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Check that CurrentDirectory is absolute."""
        return check_absolute(values, "CurrentDirectory")

    def open(self) -> None:
        """Report a malformed command line early. A missing one is reported only at online."""
        if text_property(self.resource, "CommandLine"):
            self._argv()

    def find_running(self) -> str:
        """Report a process outside the cluster that has the same command line."""
        found = running_command(self.resource, self._argv(), text_property(self.resource, "CurrentDirectory"))
        return next((f"{process} has the same command line" for process in found), "")

    def online(self) -> None:
        """Start the program."""
        named = self.resource.properties.get("UseNetworkName") == 1
        self._process = self.resource.start_process(
            self._argv(),
            folder=text_property(self.resource, "CurrentDirectory") or "/",
            host_name=str(self.resource.provider("Network Name").Name) if named else "",
        )

    def offline(self) -> None:
        """Send SIGTERM, wait, and kill the remaining processes."""
        self.resource.stop_processes(self.resource.stop_left_ms(FAILOVER_GRACE_MS))

    def looks_alive(self) -> bool:
        """Return whether the process exists."""
        return self._process is not None and self._process.ended is None

    def is_alive(self) -> bool:
        """Return whether the process exists, and log how it exited."""
        if self._process is not None and self._process.ended is not None:
            self.resource.log_error(self._process.describe_end())
        return self.looks_alive()

    def _argv(self) -> list[str]:
        return _split(text_property(self.resource, "CommandLine"))


def _split(line: str) -> list[str]:
    try:
        argv = shlex.split(line)
    except ValueError as error:
        raise ClusterError("bad-property", f"CommandLine {line!r} cannot be split into words: {error}") from error
    if not argv:
        raise ClusterError(
            "bad-property", 'CommandLine is not set: set it with cluster resource set NAME CommandLine="program …"'
        )
    return argv

"""Generic Application: a program that is to run; its end is a failure, noticed in the same moment.

Alive means that the process exists, as with MSCS: the program is not asked anything. Offline asks it to end (SIGTERM to
all its processes) and kills what is left after a grace period.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import Process, Resource, ResourceType, text_property
from clussvc.resources.types.foreign_processes import running_command
from clussvc.resources.types.needs import missing
from clussvc.resources.value_rules import check_absolute

STOP_GRACE_MS_MAX: Final = 10_000
"""How long a program may take to end by itself, unless its pending timeout is shorter."""


class GenericApplication(ResourceType):
    """Private properties: CommandLine, CurrentDirectory, UseNetworkName."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Application",
        description="A program that runs until it is stopped; its end is a failure, noticed at once.",
        private=(
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="The program and its arguments, split as a shell would; no shell is run.",
            ),
            PropertyInfo(
                name="CurrentDirectory", kind="S", default="/", doc="The folder in which the program is started."
            ),
            PropertyInfo(
                name="UseNetworkName",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the program takes the Network Name on which the resource depends for the name of the machine.",
            ),
        ),
        version=2,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the program is there."""
        return missing(programs=_split(str(values.get("CommandLine") or ""))[:1])

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """The folder is absolute."""
        return check_absolute(values, "CurrentDirectory")

    def open(self) -> None:
        """A command line that cannot be read is reported early; a missing one only when it is needed."""
        if text_property(self.resource, "CommandLine"):
            self._words()

    def find_running(self) -> str:
        """Whether a process outside the cluster has the same command line."""
        found = running_command(self.resource, self._words(), text_property(self.resource, "CurrentDirectory"))
        return next((f"{process} has the same command line" for process in found), "")

    def online(self) -> None:
        """Start the program."""
        named = self.resource.properties.get("UseNetworkName") == 1
        self._process = self.resource.start_process(
            self._words(),
            folder=text_property(self.resource, "CurrentDirectory") or "/",
            host_name=str(self.resource.provider("Network Name").Name) if named else "",
        )

    def offline(self) -> None:
        """Ask, wait, kill."""
        # What does not heed the signal has to be killed before this call takes too long.
        self.resource.stop_processes(min(self.resource.pending_timeout_ms * 3 // 4, STOP_GRACE_MS_MAX))

    def looks_alive(self) -> bool:
        """Whether the process exists."""
        return self._process is not None and self._process.ended is None

    def is_alive(self) -> bool:
        """Whether the process exists."""
        if self._process is not None and self._process.ended is not None:
            self.resource.log_error(self._process.describe_end())
        return self.looks_alive()

    def _words(self) -> list[str]:
        return _split(text_property(self.resource, "CommandLine"))


def _split(line: str) -> list[str]:
    try:
        words = shlex.split(line)
    except ValueError as error:
        raise ClusterError("bad-property", f"CommandLine {line!r} cannot be split into words: {error}") from error
    if not words:
        raise ClusterError("bad-property", 'CommandLine is not set: set it with /priv CommandLine="program …"')
    return words

"""Generic Application resource type: runs a program, and fails immediately when the program exits.

Without checks, the resource is alive while the process exists, as in MSCS. Changed properties wait for the next start,
except that a reload on request applies the configuration files.
"""

from __future__ import annotations

import signal
from collections.abc import Iterable, Sequence
from typing import ClassVar, Final

from clussvc.model.resources.stops import with_time_advice
from clussvc.model.resources.traits import Capability
from clussvc.model.user_input.programs import ENVIRONMENT, LIVENESS_CHECK, READINESS_CHECK, RELOAD_SIGNAL
from clussvc.plugin.sdk.change_checks import command_line_verdicts
from clussvc.plugin.sdk.foreign_processes import running_command
from clussvc.plugin.types.base import Finished, Process, Resource, ResourceType, text_property, values_of
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application import program, settings
from clussvc.resources.types.application.checks import ProgramChecks, check_commands, checked_ports
from clussvc.resources.types.application.data_directories import program_files
from clussvc.resources.types.application.file_writer import write_files
from clussvc.resources.types.application.hook_properties import HOOK_PROPERTIES
from clussvc.resources.types.application.preparation import await_preparations
from clussvc.resources.types.application.settings import Values
from clussvc.resources.types.application.user_directory import USER_DIRECTORY_PROPERTY
from clussvc.resources.types.application.user_properties import USER_PROPERTIES
from clussvc.state.hooks.results import HostNeeds, OpenPort, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.process.written_files import ProgramFiles

FAILOVER_GRACE_MS: Final = 10_000
"""Grace period of a stop that follows a failure. A planned stop has StopTimeout, or else the pending timeout."""


class GenericApplication(ResourceType):
    """A foreground program."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Application",
        description="A program that runs until it is stopped. Its exit is a failure, detected at once.",
        private=(
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="The program and its arguments, split as a shell would, or in YAML a list; no shell is run.",
                syntax="command",
            ),
            PropertyInfo(name="CurrentDirectory", kind="S", default="/", doc="The working directory of the program."),
            USER_DIRECTORY_PROPERTY,
            PropertyInfo(
                name="UseNetworkName",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the program sees the Network Name on which the resource depends as its host name.",
            ),
            PropertyInfo(name=ENVIRONMENT, kind="M", doc="Each NAME=VALUE, or in YAML a mapping.", level=3),
            PropertyInfo(
                name="StopTimeout",
                kind="D",
                maximum=86_400,
                doc="Seconds before a program that does not stop is killed. If unset: PendingTimeout.",
                unit="s",
                level=3,
            ),
            *settings.SHARED_PROPERTIES,
            *USER_PROPERTIES,
            *HOOK_PROPERTIES,
        ),
        version=7,
        capabilities=(Capability.QUICK_RELEASE,),
    )
    processes_only = True
    probes_in_service = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None
        self._checks = ProgramChecks(resource, self._run_check)

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the command line."""
        return command_line_verdicts(change)

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the ports of the checks, which are the only ports of the program that the cluster knows."""
        members = resource.cluster.resources(group=resource.group)
        floating = [address for member in members for address in member.claimed("address")]
        numbers = checked_ports(resource.values, [*floating, *node.addresses])
        purpose = f"{resource.name}, if clients use the port of its check"
        return HostNeeds(ports=tuple(OpenPort(number, purpose=purpose) for number in numbers))

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that this node has the programs, scripts, directory and accounts, and can enforce the limits."""
        return program.node_problems(values, [program.command_of(values), *check_commands(values)])

    @classmethod
    def check(cls, values: Values) -> tuple[str, ...]:
        """Check the syntax of the properties."""
        return (
            *check_absolute(values, "CurrentDirectory"),
            *check_absolute(values, "UserDirectory"),
            *settings.variable_problems(values, ENVIRONMENT),
            *settings.problems_in(values),
        )

    def open(self) -> None:
        """Report a malformed command line early. A missing one is reported only at online."""
        if text_property(self.resource, "CommandLine"):
            self._argv()

    def find_running(self) -> str:
        """Report a process outside the cluster that has the same command line."""
        found = running_command(self.resource, self._argv(), text_property(self.resource, "CurrentDirectory"))
        return next((f"{process} has the same command line" for process in found), "")

    def online(self) -> None:
        """Write the files, start the program, and wait until its checks pass."""
        await_preparations(self.resource)
        values = values_of(self.resource)
        argv = self._argv()
        program.prepare(self.resource, values, argv)
        self._process = program.start(self.resource, values, argv)
        self.stop_during_start = "offline"
        self._checks.start(values)

    def start_proves_readiness(self) -> bool:
        """Return whether the start has waited for a check."""
        return any(self.resource.properties.get(name) for name in (READINESS_CHECK, LIVENESS_CHECK))

    def program_files(self) -> ProgramFiles:
        """Return the directories and files that the settings name."""
        return program_files(values_of(self.resource), self._argv())

    def reload_program(self) -> None:
        """Write the files and send the reload signal."""
        values = values_of(self.resource)
        write_files(self.resource, values)
        if self._process is not None and (number := settings.signal_of(values, RELOAD_SIGNAL)):
            self._process.send_signal(number)

    def offline(self) -> None:
        """Send StopSignal to the main process and wait for it. Then send SIGTERM to all, and kill what remains."""
        self._checks.stop()
        number = settings.signal_of(values_of(self.resource), "StopSignal")
        if self._process is not None:
            self._process.send_signal(signal.SIGCONT)  # A stopped process would not handle the next signal.
        if self._process is not None and number:
            limit_ms = self._stop_left_ms()
            self._process.send_signal(number)
            if self._process.wait(limit_ms) is None:
                reason = f"it had not exited {limit_ms / 1000:.0f} s after {number.name}"
                self.resource.report_kill(with_time_advice(reason, "StopTimeout"))
                self.resource.stop_processes(0)
                return
        self.resource.stop_processes(self._stop_left_ms())

    def terminate(self) -> None:
        """End the checks. The monitor kills the processes."""
        self._checks.stop()

    def close(self) -> None:
        self._checks.close()

    def resume(self) -> None:
        self._checks.resume()

    def looks_alive(self) -> bool:
        """Return whether the process exists. Raises the failure of the liveness check."""
        self._checks.require_alive()
        self.resource.report_memory_kills()
        return self._process is not None and self._process.ended is None

    def is_alive(self) -> bool:
        """Like ``looks_alive``, but also log how the process exited."""
        if self._process is not None and self._process.ended is not None:
            self.resource.log_error(self._process.describe_end())
        return self.looks_alive()

    def _argv(self) -> list[str]:
        return program.command_of(values_of(self.resource))

    def _stop_left_ms(self) -> int:
        timeout_s = self.resource.properties.get("StopTimeout")
        if isinstance(timeout_s, int):
            return self.resource.stop_left_ms(FAILOVER_GRACE_MS, timeout_ms=1000 * timeout_s)
        if self._checks.seems_hung:  # Otherwise a hung release would delay its revert by minutes.
            limit_ms = min(FAILOVER_GRACE_MS, self.resource.pending_timeout_ms)
            return self.resource.stop_left_ms(FAILOVER_GRACE_MS, timeout_ms=limit_ms)
        return self.resource.stop_left_ms(FAILOVER_GRACE_MS)

    def _run_check(self, argv: Sequence[str], limit_ms: int) -> Finished:
        return program.run(self.resource, values_of(self.resource), argv, limit_ms=limit_ms)

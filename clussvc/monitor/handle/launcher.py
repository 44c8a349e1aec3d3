"""Starts the servers and commands of one resource, if its permit allows that."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import CommandTimedOut
from clussvc.model.monitor_messages import (
    ResourceSpec,
)
from clussvc.monitor.handle.limits import ProcessLimits
from clussvc.monitor.handle.permit import RunPermit
from clussvc.monitor.handle.processes import ResourceProcesses
from clussvc.monitor.isolation import arguments
from clussvc.monitor.process.outputs import Outputs
from clussvc.monitor.process.spawner import ManagedProcess, Spawner, SpawnRequest
from clussvc.plugin.masking import decoded_tail
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.system.process.run_as import RunAs
from clussvc.system.process.tree import (
    GROUP_MARKER,
    RESOURCE_MARKER,
    RUN_MARKER,
)

OUTPUT_BYTES_MAX: Final = 65_536
"""How much of a command's output is kept."""


class Launcher:
    """Prepares the arguments, environment and output of a process, and passes it to the spawner."""

    def __init__(
        self,
        *,
        run_dir: Path,
        spawner: Spawner,
        outputs: Outputs,
        permit: RunPermit,
        processes: ResourceProcesses,
        limits: ProcessLimits,
    ) -> None:
        self._run_dir = run_dir
        self._spawner = spawner
        self._outputs = outputs
        self._permit = permit
        self._processes = processes
        self._limits = limits

    def start(
        self,
        spec: ResourceSpec,
        words: Sequence[str],
        directory: str,
        environment: Mapping[str, str] | None,
        run_as: RunAs,
    ) -> ManagedProcess:
        """Start a process under the resource's limits, with its output in the resource's log."""
        wrapper = self._limits.command_prefix()
        with open(self._outputs.logs.open_output(spec.resource), "wb") as log:
            return self._spawn(spec, words, directory, environment, log.fileno(), run_as, wrapper)

    def run(
        self,
        spec: ResourceSpec,
        words: Sequence[str],
        directory: str,
        environment: Mapping[str, str] | None,
        run_as: RunAs,
        limit_ms: int,
    ) -> FinishedCommand:
        """Run a command to its end. It is killed after ``limit_ms``, or if the call is aborted."""
        spool = self._outputs.for_command()
        with open(spool.open(), "wb") as output:
            process = self._spawn(spec, words, directory, environment, output.fileno(), run_as)
        try:
            self._processes.note_command(process)
            status = process.wait(limit_ms)
            if status is None:
                message = CommandTimedOut(program=str(words[0]), limit_ms=int(limit_ms))
                raise ClusterError("command-stuck", message, retryable=True)
        finally:
            self._processes.end_command(process)
        tail, _ = spool.recent()
        return FinishedCommand(status=status, output=decoded_tail(tail, OUTPUT_BYTES_MAX).strip())

    def _spawn(
        self,
        spec: ResourceSpec,
        words: Sequence[str],
        directory: str,
        environment: Mapping[str, str] | None,
        output: int,
        run_as: RunAs,
        wrapper: Sequence[str] = (),
    ) -> ManagedProcess:
        if isinstance(words, str) or not words:
            raise ClusterError("bad-command", f"a command must be a list of arguments, not {words!r}")
        allowed = self._permit.check_for_spawner()
        self._processes.has_spawned = True
        request = SpawnRequest(
            resource=spec.resource,
            argv=[arguments.system_text("each argument of a command", str(word)) for word in words],
            directory=arguments.system_text("folder", directory),
            environment=self._environment(spec, environment, run_as),
            output=output,
            run_as=run_as,
            wrapper=wrapper,
            allowed=allowed,
        )
        return self._spawner.spawn(request, self._processes.track)

    def _environment(self, spec: ResourceSpec, more: Mapping[str, str] | None, run_as: RunAs) -> dict[str, str]:
        environment = {**run_as.environment(), **arguments.environment(more or {})}
        environment[RESOURCE_MARKER] = spec.resource
        environment[RUN_MARKER] = str(self._run_dir)
        environment[GROUP_MARKER] = f"{spec.group} {spec.group_name}"
        environment["CLUSSVC_NODE"] = spec.node_name
        environment["CLUSSVC_INSTANCE"] = str(spec.instance or "")
        if name := run_as.host_name or spec.network_name:
            environment["HOSTNAME"] = environment["COMPUTERNAME"] = name
        return environment


def checked_run_as(user: str | int, group: str | int, limits: Mapping[str, int | str] | None, host_name: str) -> RunAs:
    """Check the arguments with which a resource type chooses the identity of a process."""
    if limits and not hasattr(limits, "items"):
        raise arguments.wrong("limits", limits, "a dict")
    host_name = arguments.system_text("host_name", host_name or "")
    return RunAs(user=user, group=group, limits=limits or {}, host_name=host_name)

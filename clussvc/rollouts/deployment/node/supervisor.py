"""Runs the processes of a command within its limits, and leaves none of them behind."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.programs.hooks import STOP_GRACE_S, CommandState
from clussvc.monitor.process.spawner import SpawnRequest, launch_of
from clussvc.resources.types.application import settings
from clussvc.rollouts.deployment.node.output import Output
from clussvc.rollouts.deployment.node.records import MARKER, CommandRecord, Job
from clussvc.system.process.cgroups import ControlGroup, own_group
from clussvc.system.process.launch import Launch
from clussvc.system.process.limits import Limits
from clussvc.system.process.run_as import RunAs
from clussvc.system.process.tree import kill_all, living, signal_all, tree_of
from clussvc.system.syscalls import become_subreaper, private_host_name

POLL_S: Final = 0.05
READ_BYTES: Final = 16_384
_DESCENDANTS: Final = tree_of(lambda: (os.getpid(),))


class Unsuccessful(Exception):
    """A command has ended otherwise than with status 0."""

    def __init__(self, state: CommandState) -> None:
        super().__init__(state.reason)
        self.state = state


class Supervisor:
    """The processes of one job, which share its time limit."""

    def __init__(self, record: CommandRecord, job: Job) -> None:
        self.record = record
        self.job = job
        self._deadline_s = time.monotonic() + job.timeout_s
        self._is_terminated = False
        become_subreaper()
        signal.signal(signal.SIGTERM, self._terminate)

    def _terminate(self, _number: int, _frame: object) -> None:
        self._is_terminated = True

    def require_wanted(self) -> None:
        """Raise Unsuccessful if the job has to end."""
        if self._is_terminated:
            raise Unsuccessful(CommandState(phase="lost", reason="was interrupted by a shutdown"))
        if self.record.must_stop():
            raise Unsuccessful(CommandState(phase="failed", reason="was stopped on request"))
        if not self.record.has_lease():
            raise Unsuccessful(CommandState(phase="lost", reason="was stopped, because its node was cut off"))
        if time.monotonic() > self._deadline_s:
            setting = "" if self.job.purpose == "run" else " (HookTimeout)"
            reason = f"did not finish within {self.job.timeout_s} s{setting}, and was stopped"
            raise Unsuccessful(CommandState(phase="failed", reason=reason))

    def run(self, command: Launch, run_as: RunAs, output: Output, *, limited: bool = True) -> None:
        """Run a command to its end. Raises Unsuccessful, and ClusterError or OSError if it cannot start."""
        self.require_wanted()
        with self._limits(self.job.spec.private if limited else {}) as limits:
            launch = self._launch(command, run_as, limits.command_prefix())
            with private_host_name(run_as.host_name):
                status = self._follow(launch, output)
            cause = ", out of memory (MemoryLimit)" if limits.memory_kills() else ""
        if status and self._is_terminated:
            self.require_wanted()
        if status:
            reason = f"exited with status {status}" if status > 0 else f"was killed by signal {-status}"
            exit_status = status if status > 0 else 128 - status
            raise Unsuccessful(CommandState(phase="failed", exit_status=exit_status, reason=reason + cause))

    def _launch(self, command: Launch, run_as: RunAs, wrapper: Sequence[str]) -> Launch:
        own = {MARKER: str(self.record.directory), "CLUSSVC_NODE": self.job.spec.node_name}
        request = SpawnRequest(
            resource=self.job.spec.resource,
            argv=command.argv,
            directory=command.directory,
            environment={**run_as.environment(), **command.environment, **own},
            output=subprocess.PIPE,
            allowed=lambda: True,
            run_as=run_as,
            wrapper=wrapper,
        )
        return launch_of(request)

    def _follow(self, launch: Launch, output: Output) -> int:
        pipes = {"stdout": os.pipe(), "stderr": os.pipe()}
        for _, writer in pipes.values():
            os.fchmod(writer, 0o622)  # The user may reopen it as /dev/stdout.
        process = subprocess.Popen(
            launch.argv,
            stdin=subprocess.DEVNULL,
            stdout=pipes["stdout"][1],
            stderr=pipes["stderr"][1],
            cwd=launch.directory,
            env=launch.environment,
            start_new_session=True,
        )
        for _, writer in pipes.values():
            os.close(writer)
        streams = {reader: name for name, (reader, _) in pipes.items()}
        try:
            while process.poll() is None:
                self.require_wanted()
                _copy(streams, output)
        finally:
            _stop_all(streams, output)
        return process.returncode

    @contextlib.contextmanager
    def _limits(self, values: settings.Values) -> Iterator[Limits]:
        memory_bytes = int(settings.text_of(values, "MemoryLimit") or 0) << 20
        cpu_percent = settings.cpu_percent(values)
        name = f"clussvc-command-{self.record.directory.name}-{self.job.spec.node_name}"
        top = None
        if memory_bytes or cpu_percent:
            with contextlib.suppress(ClusterError):  # The controllers may be those of cgroup v1.
                top = own_group().path
        limits = Limits(top / name if top else None, top, name)
        try:
            limits.apply(memory_bytes, cpu_percent)
            yield limits
        finally:
            limits.remove()
            if top is not None:
                ControlGroup(top / name).remove()


def _copy(streams: dict[int, str], output: Output) -> None:
    for reader in select.select([*streams], [], [], POLL_S)[0]:
        data = os.read(reader, READ_BYTES)
        output.write(streams[reader], data)
        if not data:
            os.close(reader)
            del streams[reader]


def _stop_all(streams: dict[int, str], output: Output) -> None:
    deadline_s = time.monotonic() + STOP_GRACE_S
    signal_all(living(_DESCENDANTS), signal.SIGTERM)
    try:
        while (streams or living(_DESCENDANTS)) and time.monotonic() < deadline_s:
            _copy(streams, output)
    finally:
        kill_all(_DESCENDANTS, limit_ms=3_000)
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:  # podman takes a zombie for a running container.
                pass

"""Notices and describes the exit of an essential process, which is a failure of its resource."""

from __future__ import annotations

import signal
from collections.abc import Callable
from typing import Final

from clussvc.model.facts.resources.causes import ProcessEnded, ProcessExited
from clussvc.model.ids import ResourceId
from clussvc.monitor.handle.limits import ProcessLimits
from clussvc.monitor.handle.sink import HandleSink
from clussvc.monitor.handle.watched_fds import WatchedFds
from clussvc.monitor.logs.resource_log import ResourceLog
from clussvc.monitor.process.spawner import ManagedProcess
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.plugin.sdk.property_bag import plain_text

LAST_OUTPUT_BYTES: Final = 4_096

_CRASH_SIGNALS: Final = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)


class ExitWatch:
    """The essential processes of one resource in its current run."""

    def __init__(
        self,
        resource: ResourceId,
        *,
        sink: HandleSink,
        fds: WatchedFds,
        limits: ProcessLimits,
        resource_log: ResourceLog,
        has_command_line: Callable[[], bool],
    ) -> None:
        """``has_command_line`` returns whether the program is one that the user has chosen."""
        self._resource = resource
        self._sink = sink
        self._fds = fds
        self._limits = limits
        self._resource_log = resource_log
        self._has_command_line = has_command_line
        self._essential: list[tuple[ManagedProcess, int]] = []
        """The essential processes of this run, each with the offset at which its output begins."""
        self.exited_in_run = -1
        """The number of the latest run in which an essential process exited or crashed, and was not killed."""

    def begin_run(self) -> None:
        """Forget the processes of the previous run."""
        self._essential = []

    def watch(self, process: ManagedProcess, run: int, printed: int) -> None:
        """Treat the exit of the process as a failure of this run.

        ``printed`` is the position in the resource's output at which that of the process, and usually its error
        message, begins.
        """

        def ended() -> None:
            self._fds.unwatch(process.pidfd)
            self._sink.failed(self._resource, run, self._record_exit(process, run, printed))

        self._essential.append((process, printed))
        self._fds.watch(process.pidfd, ended)

    def take_essential(self) -> list[ManagedProcess]:
        """Return the essential processes and forget them. The caller removes their watches."""
        essential, self._essential = self._essential, []
        return [process for process, _ in essential]

    def describe_exit(self) -> str:
        """Describe the exit of an essential process of this run; empty if all of them are alive."""
        for process, printed in self._essential:
            if process.ended is not None:
                return self._describe_end(process, printed)
        return ""

    def explain_failure(self, run: int) -> str:
        """Like ``describe_exit``, for a health check that has noticed the exit before its watcher."""
        for process, printed in self._essential:
            if process.ended is not None:
                return self._record_exit(process, run, printed)
        return ""

    def _record_exit(self, process: ManagedProcess, run: int, printed: int) -> str:
        """Note whether the program ended by its own fault, which counts towards a crash loop, and describe its end."""
        status = process.ended or 0
        if status >= 0 or -status in _CRASH_SIGNALS or self._limits.ran_out_of_memory(process):
            self.exited_in_run = run
        return self._describe_end(process, printed)

    def _describe_end(self, process: ManagedProcess, printed: int) -> str:
        cause = process.describe_end()
        if isinstance(cause, ProcessEnded) and self._limits.ran_out_of_memory(process):
            cause = cause.with_fields(out_of_memory=True)
        if isinstance(cause, ProcessExited) and cause.status == 0 and self._has_command_line():
            cause = cause.with_fields(may_have_daemonized=True)
        return plain_text(with_output(cause, self._resource_log.last_output(LAST_OUTPUT_BYTES, printed)))

"""Run a command (subprocess) with a timeout, bounded output and no leftover processes.

Used for checks that run without a resource, so that no resource monitor tracks their processes. A command may print
endlessly, hang or fork into the background. Its output is truncated, and its descendants are found by a marker in their
environment.
"""

from __future__ import annotations

import itertools
import os
import select
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.linux.process.tree import kill_all, tree_of
from clussvc.linux.syscalls import monotonic_ms, pidfd_open
from clussvc.model.errors import ClusterError

OUTPUT_BYTES_MAX: Final = 1 << 20
"""Maximum size of each output stream."""
KILL_TIMEOUT_MS: Final = 1_000
MARKER: Final = "CLUSSVC_ASKED"

_numbers = itertools.count(1)


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """Exit status and output of a command."""

    status: int
    output: bytes
    errors: bytes

    @property
    def overflowed(self) -> bool:
        """Whether the command was killed for exceeding the output limit."""
        return OUTPUT_BYTES_MAX in (len(self.output), len(self.errors))


def run_command(argv: Sequence[str], environment: Mapping[str, str], limit_ms: int) -> CommandResult:
    """Run a command to completion. Raises ClusterError: ``start-failed``, ``command-stuck``."""
    mark = f"{os.getpid()}-{next(_numbers)}"
    try:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd="/",
            env={**environment, MARKER: mark},
            start_new_session=True,
        )
    except OSError as error:
        raise ClusterError("start-failed", f"{argv[0]} cannot be started: {error.strerror}") from error
    assert process.stdout is not None
    assert process.stderr is not None
    with process.stdout, process.stderr:
        buffers = {process.stdout.fileno(): bytearray(), process.stderr.fileno(): bytearray()}
        try:
            exited = _collect_output(process.pid, buffers, monotonic_ms() + limit_ms)
        finally:
            kill_all(tree_of(lambda: (process.pid,), f"{MARKER}={mark}"), KILL_TIMEOUT_MS)
            process.wait()
    if not exited:
        raise ClusterError(
            "command-stuck", f"{' '.join(argv)} did not end within {limit_ms} ms and was killed", retryable=True
        )
    output, errors = (bytes(each) for each in buffers.values())
    return CommandResult(status=process.returncode, output=output, errors=errors)


def _collect_output(pid: int, buffers: dict[int, bytearray], until_ms: int) -> bool:
    """Read the output until the process exits or exceeds the output limit. Return False on timeout.

    End of file does not indicate the exit, because other processes may keep the pipes open.
    """
    pidfd = pidfd_open(pid)
    poller = select.poll()
    for number in (pidfd, *buffers):
        os.set_blocking(number, False)
        poller.register(number, select.POLLIN)
    exited = False
    try:
        while not exited and (left_ms := until_ms - monotonic_ms()) > 0:
            for number, _ in poller.poll(left_ms):
                if number == pidfd:
                    exited = True
                elif not _read_pipe(number, buffers[number]):
                    poller.unregister(number)
            exited = exited or any(len(buffer) >= OUTPUT_BYTES_MAX for buffer in buffers.values())
    finally:
        os.close(pidfd)
    for number, buffer in buffers.items():
        _read_pipe(number, buffer)
    return exited


def _read_pipe(number: int, buffer: bytearray) -> bool:
    """Read the data available in a pipe. Return False at end of file."""
    for _ in range(16):  # The writer may fill the pipe as fast as it is read.
        try:
            chunk = os.read(number, 1 << 16)
        except BlockingIOError:
            return True
        if not chunk:
            return False
        buffer += chunk[: OUTPUT_BYTES_MAX - len(buffer)]
    return True

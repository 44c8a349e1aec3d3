"""Run a command (subprocess) with a timeout, bounded output and no leftover processes.

Used for checks that run without a resource, so that no resource monitor tracks their processes. A command may print
endlessly, hang or fork into the background. Its output is truncated, and its descendants are found by a marker in their
environment.
"""

from __future__ import annotations

import itertools
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.process.programs import communicate
from clussvc.system.process.tree import kill_all, tree_of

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
        try:
            printed = communicate(process, limit_ms, OUTPUT_BYTES_MAX, until_full=True)
        finally:
            kill_all(tree_of(lambda: (process.pid,), f"{MARKER}={mark}"), KILL_TIMEOUT_MS)
            process.wait()
    if printed is None:
        raise ClusterError(
            "command-stuck", f"{' '.join(argv)} did not end within {limit_ms} ms and was killed", retryable=True
        )
    output, errors = printed
    return CommandResult(status=process.returncode, output=output, errors=errors)

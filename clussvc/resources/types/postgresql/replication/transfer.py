"""Runs a program that copies a database, without a timeout and with progress and an optional rate limit."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import time
from collections.abc import Mapping, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.replication.stall import StallWatch, Step, written_bytes
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS
from clussvc.resources.types.postgresql.server.data_directory import failure_reason
from clussvc.resources.types.postgresql.server.worker import LocalServer

_PERCENT: Final = re.compile(r"(\d+)(?:\.\d+)?%\)")
"""Both pg_basebackup and pgBackRest print their progress in parentheses."""


def transfer(
    server: LocalServer, watch: StallWatch, argv: Sequence[str], environment: Mapping[str, str], *, limit_mb: int = 0
) -> None:
    """Run the program. ``limit_mb`` limits what it writes per second. Raises ClusterError(``not-copied``)."""
    resource = server.resource
    earlier = resource.last_output()[-200:]  # Only a marker, which must not be masked.
    process = resource.start_process(argv, user=server.layout.user, essential=False, environment=environment)
    throttle = Throttle(process.pid, limit_mb << 20)

    def output() -> str:
        return resource.last_output().split(earlier, 1)[-1] if earlier else resource.last_output()

    def has_ended() -> bool:
        if process.ended is not None:
            return True
        if found := _PERCENT.findall(output()):
            server.figures["clone_percent"] = int(found[-1])
        if limit_mb:
            throttle.poll()
        return False

    def remark() -> str:
        if (pause_s := throttle.pause_left_s) >= 1:
            return f"CloneRateMB pauses it for another {pause_s:.0f} s"
        lines = output().strip().splitlines()
        return f"its last output was: {lines[-1]}" if lines else "it has printed nothing"

    watch.step = Step("copying the data", process.pid, remark)
    server.figures["clone_percent"] = 0
    try:
        resource.wait_until(has_ended, limit_ms=NO_LIMIT_MS, every_ms=50)
    finally:
        server.figures.pop("clone_percent", None)
    watch.step = Step("putting the new data in place")
    if process.ended:
        errors = re.findall(r"ERROR: \[\d+\]: (.*)", output())
        raise ClusterError("not-copied", errors[-1] if errors else failure_reason(resource.last_output()))


class Throttle:
    """Pauses a process group while it is ahead of its rate, because pgBackRest has no limit of its own."""

    def __init__(self, group: int, bytes_per_s: int) -> None:
        self._group, self._bytes_per_s = group, bytes_per_s
        self._written: dict[int, int] = {}
        self._due_s = time.monotonic()

    @property
    def pause_left_s(self) -> float:
        """How long the processes stay stopped. It is negative while they may run."""
        return self._due_s - time.monotonic()

    def poll(self) -> None:
        """Stop or continue the processes."""
        before = sum(self._written.values())
        self._written |= written_bytes(self._group)
        # The leader only coordinates, and inherits the counts of its children when they exit.
        self._written.pop(self._group, None)
        now_s = time.monotonic()
        self._due_s = max(self._due_s, now_s - 1) + (sum(self._written.values()) - before) / self._bytes_per_s
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._group, signal.SIGSTOP if self._due_s > now_s else signal.SIGCONT)

"""Waits for a server that is in crash recovery, which may take any time as long as it advances."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql.server.data_directory import processes_in
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.system.guarded import GuardedPath


def wait_while_recovering[T](
    resource: Resource, data: GuardedPath, question: Callable[[], T], problem: str, *, every_ms: int = 100
) -> T:
    """Wait like ``wait_for``, but give up only after a whole pending timeout in which the recovery did not advance."""
    seen: set[tuple[str, int]] = set()
    while True:
        try:
            return wait_for(resource, question, problem, every_ms=every_ms)
        except ClusterError as error:
            if error.code != "not-in-time" or (state := recovery_state(data)) is None or state in seen:
                raise
            seen.add(state)
            resource.log_information(f"the recovery of {data} continues{state[0] and f' at WAL segment {state[0]}'}")


def describe_recovery(state: tuple[str, int] | None) -> str:
    """Describe a result of ``recovery_state``."""
    segment, written_mb = state or ("", 0)
    return f"it is in crash recovery{segment and f' at WAL segment {segment}'}, and has written {written_mb} MB"


def recovery_state(data: GuardedPath) -> tuple[str, int] | None:
    """Return the segment being replayed and the MB that the last checkpoint has written, or None without a recovery."""
    segment, written = None, 0
    for pid in processes_in(data):
        with contextlib.suppress(OSError):
            title = Path(f"/proc/{pid}/cmdline").read_text(errors="replace")
            if ": startup" in title:
                segment = "".join(re.findall("[0-9A-F]{24}", title))
            elif ": checkpointer" in title:
                written = int(re.findall(r"wchar: (\d+)", Path(f"/proc/{pid}/io").read_text())[0])
    return None if segment is None else (segment, written >> 20)

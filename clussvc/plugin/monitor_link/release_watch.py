"""Detects within the release budget that a monitor which should be releasing its resources is stuck.

Silence alone does not prove that. After a pause of the machine, a healthy monitor may wait long for a processor, and
killing it would turn a resume into a restart. A silent monitor is therefore stuck only if none of its threads wants to
run, or if one thread computes and keeps the main loop from answering.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

from clussvc.system.process.procfs import stat_fields

CHECKS_PER_BUDGET: Final = 15
SILENT_CHECKS: Final = 5
"""A third of the budget. Checks are counted instead of time, so that a pause of the service does not count."""
IDLE_CHECKS: Final = 3
COMPUTING_SHARE: Final = 0.2
"""The share of the budget for which one thread may compute while the monitor is silent."""


class ReleaseWatch:
    """Watches one monitor from a TerminateEverything until its reply."""

    def __init__(self, pid: int, ticket: int, budget_ms: int) -> None:
        self._pid = pid
        self.ticket = ticket
        self.interval_ms = max(budget_ms // CHECKS_PER_BUDGET, 1)
        self._computing_ns_max = budget_ms * COMPUTING_SHARE * 1e6
        self.silent_checks = self._idle_checks = 0
        self._used_ns: dict[int, int] = {}

    def heard(self) -> None:
        """Note a message from the monitor."""
        self.silent_checks = self._idle_checks = 0
        self._used_ns = {}

    def check(self) -> str:
        """Return how the monitor is stuck, or "". Call this every ``interval_ms``."""
        self.silent_checks += 1
        if self.silent_checks == 1:
            return ""
        runnable, used_ns = _sample(self._pid)
        self._used_ns = used_ns | self._used_ns
        self._idle_checks += not runnable
        if self.silent_checks <= SILENT_CHECKS:
            return ""
        if not runnable and self._idle_checks >= IDLE_CHECKS:
            return "stopped or blocked"
        computed_ns = max((used_ns[thread] - self._used_ns[thread] for thread in used_ns), default=0)
        return "occupied by one thread" if computed_ns >= self._computing_ns_max else ""


def _sample(pid: int) -> tuple[bool, dict[int, int]]:
    """Return whether any thread wants to run, and the processor time of the threads that may delay a release."""
    runnable, used_ns = False, {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError, IndexError):
            fields = stat_fields(f"{pid}/task/{thread.name}")
            runnable |= fields[0] == b"R"
            # The monitor takes real-time priority for the release itself.
            if int(thread.name) != pid and not int(fields[37]):
                used_ns[int(thread.name)] = int((thread / "schedstat").read_bytes().split()[0])
    return runnable, used_ns

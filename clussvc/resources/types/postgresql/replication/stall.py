"""Detects that the build of a replica makes no progress, and describes what it waits for."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.process.procfs import all_processes, describe_process, describe_state

STALLED_AFTER_S: Final = 60.0
PROCESSES_SHOWN: Final = 3


def written_bytes(group: int) -> dict[int, int]:
    """Return how much each process of a process group has written."""
    written = {}
    for pid in all_processes():
        with contextlib.suppress(OSError):
            if os.getpgid(pid) == group:
                written[pid] = int(re.findall(r"wchar: (\d+)", Path(f"/proc/{pid}/io").read_text())[0])
    return written


@dataclass(frozen=True, slots=True, eq=False)
class Step:
    """One step of a build. Progress is a new step, or a write by its processes."""

    activity: str
    group: int | None = None
    """The process group that does the work."""
    remark: Callable[[], str] = str
    """Returns more about the step, or an empty string."""


class StallWatch:
    """The building thread sets ``step``. Another thread calls ``check``, since the first may be the one that hangs."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.step: Step | None = None
        self._clock = clock
        self._seen: tuple[Step | None, dict[int, int]] = (None, {})
        self._since_s = 0.0

    def check(self) -> str:
        """Return a warning if the build has stalled, and otherwise an empty string."""
        step = self.step
        if step is None:
            return ""
        written = written_bytes(step.group) if step.group is not None else {}
        if (step, written) != self._seen:
            self._seen, self._since_s = (step, written), self._clock()
        if self._clock() - self._since_s < STALLED_AFTER_S:
            return ""
        states = [f"{describe_process(pid)} is {describe_state(pid)}" for pid in list(written)[:PROCESSES_SHOWN]]
        headline = f"building the replica has made no progress for over {STALLED_AFTER_S:.0f} s while {step.activity}"
        return "; ".join(filter(None, (headline, *states, step.remark())))

"""Availability checker: while a fault lasts that leaves a connected quorum, every group runs and changes commit."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from tests.torture.history import Kind, Operation, Outcome
from tests.torture.workloads import Check

GRACE_S: Final = 10
"""Progress this soon after the fault proves nothing, because the cluster may not have reacted yet."""
WINDOW_S: Final = 6
"""Everything must make progress within one such window. It allows for the administrator's moves on slow disks."""
LIMIT_S: Final = 40
"""When the last window ends. It is sized for a busy machine; ``benchmarks.faults`` measures the outages."""
TAIL_BYTES: Final = 1 << 19
"""More than all recorders write in a window."""
CHANGES: Final = (Kind.WRITE, Kind.SWAP, Kind.APPEND)


class Availability:
    """The verdicts on lasting faults. Call ``demand`` when one begins, and then ``poll`` frequently."""

    def __init__(self, unserved: Callable[[int], Sequence[str]], clock: Callable[[], float] = time.monotonic) -> None:
        """``unserved`` returns what has made no progress in the given number of nanoseconds."""
        self._unserved, self._clock = unserved, clock
        self._fault, self._begun_s, self._due_s = "", 0.0, 0.0
        self._checked = 0
        self._found: list[str] = []

    def demand(self, fault: str) -> None:
        self._fault, self._begun_s = fault, self._clock()
        self._due_s = self._begun_s + GRACE_S + WINDOW_S

    def poll(self) -> str:
        """Return the verdict on the current fault, or an empty string if the fault must stay."""
        now_s = self._clock()
        if now_s < self._due_s:
            return ""
        self._due_s, lasted_s = now_s + 1, now_s - self._begun_s
        unserved = self._unserved(WINDOW_S * 10**9)
        if unserved and lasted_s < LIMIT_S:
            return ""
        self._checked += 1
        if not unserved:
            return f"everything is served after {lasted_s:.0f} s of {self._fault}"
        self._found.append(f"no progress of {', '.join(unserved)} after {lasted_s:.0f} s of {self._fault}")
        return self._found[-1]

    def check(self) -> Check:
        return Check(violation="lasting faults that stopped a service", checked=self._checked, found=self._found)


def recorded_within(path: Path, window_ns: int) -> set[str]:
    """Return the groups that have written to the recorders' file in the last ``window_ns``."""
    since_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - window_ns
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - TAIL_BYTES))
        # The first and the last line may be incomplete.
        lines = file.read().decode().split("\n")[1:-1]
    return {words[0] for words in map(str.split, lines) if int(words[-1]) >= since_ns}


def changed_since(history: Sequence[Operation], since_ns: int) -> bool:
    """Return whether a client has had a change acknowledged since this time."""
    recent = itertools.takewhile(lambda operation: operation.ended_ns >= since_ns, reversed(history))
    return any(operation.kind in CHANGES and operation.outcome is Outcome.ACKNOWLEDGED for operation in recent)

"""Table of active calls in a shared file, which shows what a monitor was doing when it hung or crashed.

The interpreter runs one thread at a time. An entry point that holds the GIL (in an endless regular expression, for
example) therefore stops all other calls and the main loop. From outside, the monitor appears stuck with several calls
in progress. CPU time identifies the culprit, because only its thread uses any.
"""

from __future__ import annotations

import mmap
import os
import struct
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.system.process.procfs import stat_fields

SLOTS: Final = 32
SLOT_BYTES: Final = 128
GIL_HOLDER_SHARE: Final = 0.5
"""A thread counts as the GIL holder if it used at least this share of the process's CPU time."""
GIL_HOLDER_S_MIN: Final = 0.05
"""A process that used less CPU time than this was kept from running by something else."""

_THREAD: Final = struct.Struct("=Q")
_NAME_BYTES: Final = SLOT_BYTES - _THREAD.size


class ActiveCalls:
    """The monitor's side of the table, with one slot for each running entry point."""

    def __init__(self, path: Path) -> None:
        size = SLOTS * SLOT_BYTES
        try:
            with open(path, "wb+") as board:
                # On a full disk, a store into a sparse mapping would kill the process with SIGBUS.
                os.posix_fallocate(board.fileno(), 0, size)
                self._map = mmap.mmap(board.fileno(), size)
        except OSError:
            self._map = mmap.mmap(-1, size)  # Resources still run, but a hang cannot be attributed to one.
        self._free = list(range(SLOTS))
        self._lock = threading.Lock()

    def write(self, resource: ResourceId | None) -> int | None:
        """Record that the calling thread works for a resource. Returns the slot, or None if the table is full or there
        is no resource.
        """
        if resource is None:
            return None
        text = resource.encode()[:_NAME_BYTES].ljust(_NAME_BYTES, b"\0") + _THREAD.pack(
            threading.current_thread().native_id
        )
        with self._lock:
            if not self._free:
                return None
            slot = self._free.pop()
            self._map[slot * SLOT_BYTES : (slot + 1) * SLOT_BYTES] = text
            return slot

    def erase(self, slot: int | None) -> None:
        """Free a slot."""
        if slot is not None:
            with self._lock:
                self._map[slot * SLOT_BYTES] = 0
                self._free.append(slot)


def read_active_calls(path: Path) -> dict[int, ResourceId]:
    """Return the resource that each thread of a monitor works for, or worked for when the monitor crashed."""
    try:
        content = path.read_bytes()
    except OSError:
        return {}
    slots = (content[at : at + SLOT_BYTES] for at in range(0, len(content) - SLOT_BYTES + 1, SLOT_BYTES))
    return {
        _THREAD.unpack(slot[_NAME_BYTES:])[0]: ResourceId(slot[:_NAME_BYTES].rstrip(b"\0").decode(errors="replace"))
        for slot in slots
        if slot[:1] != b"\0"
    }


def cpu_times(pid: int) -> dict[int, float]:
    """Return the CPU seconds used by each thread of a process."""
    used = {}
    try:
        for name in os.listdir(f"/proc/{pid}/task"):
            fields = stat_fields(f"{pid}/task/{name}")
            used[int(name)] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    except OSError, IndexError, ValueError:
        pass  # The process or one of its threads has just exited.
    return used


def gil_holder(
    board: Mapping[int, ResourceId], before: Mapping[int, float], now: Mapping[int, float]
) -> ResourceId | None:
    """Return the resource whose entry point held the GIL between two :func:`cpu_times` samples, or None."""
    used = _used_between(before, now)
    for thread, resource in board.items():
        if used.get(thread, 0.0) >= max(GIL_HOLDER_SHARE * sum(used.values()), GIL_HOLDER_S_MIN):
            return resource
    return None


def is_busy(main: int, before: Mapping[int, float], now: Mapping[int, float]) -> bool:
    """Return whether the process did work between two samples, with no other thread starving the main thread."""
    used = _used_between(before, now)
    others = (used_s for thread, used_s in used.items() if thread != main)
    all_s = sum(used.values())
    return all_s >= GIL_HOLDER_S_MIN and max(others, default=0.0) < GIL_HOLDER_SHARE * all_s


def _used_between(before: Mapping[int, float], now: Mapping[int, float]) -> dict[int, float]:
    return {thread: now_s - before.get(thread, 0.0) for thread, now_s in now.items()}

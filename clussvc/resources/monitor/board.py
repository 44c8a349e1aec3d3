"""Who was at work when a monitor stopped answering or died: a small file that both processes share.

The interpreter runs one thread at a time, so one entry point that holds it (an endless regular expression, say) stops
all others, and the main loop. From outside such a monitor looks stuck, with several calls under way. Which of them
holds it is told by the processor's time: only that thread has used any.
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

SLOTS: Final = 32
SLOT_BYTES: Final = 128
HOLDER_SHARE: Final = 0.5
"""Of what the whole process has used meanwhile, so much at least was used by a thread that held the interpreter."""
HOLDER_S_MIN: Final = 0.05
"""A process that used less of a processor was kept from running, and not by itself."""

_THREAD: Final = struct.Struct("=Q")
_NAME_BYTES: Final = SLOT_BYTES - _THREAD.size


class CallBoard:
    """The monitor's side: a slot for each call of an entry point that runs now."""

    def __init__(self, path: Path) -> None:
        size = SLOTS * SLOT_BYTES
        with open(path, "wb+") as board:
            board.truncate(size)
            self._map = mmap.mmap(board.fileno(), size)
        self._free = list(range(SLOTS))
        self._lock = threading.Lock()

    def write(self, resource: ResourceId | None) -> int | None:
        """The calling thread works for a resource now; None when the board is full or it works for none."""
        if resource is None:
            return None
        text = resource.encode()[:_NAME_BYTES].ljust(_NAME_BYTES, b"\0") + _THREAD.pack(threading.get_native_id())
        with self._lock:
            if not self._free:
                return None
            slot = self._free.pop()
            self._map[slot * SLOT_BYTES : (slot + 1) * SLOT_BYTES] = text
            return slot

    def erase(self, slot: int | None) -> None:
        """Take a call off the board."""
        if slot is not None:
            with self._lock:
                self._map[slot * SLOT_BYTES] = 0
                self._free.append(slot)


def read_board(path: Path) -> dict[int, ResourceId]:
    """For whom each thread of a monitor works, or worked when it died."""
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


def processor_times(pid: int) -> dict[int, float]:
    """How many seconds of a processor each thread of a process has used."""
    used = {}
    try:
        for name in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{name}/stat", "rb", buffering=0) as stat:
                text = stat.read(4096)
            fields = text[text.rfind(b")") + 2 :].split()
            used[int(name)] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    except (OSError, IndexError, ValueError):
        pass  # It has just ended, or a thread of it.
    return used


def holder(board: Mapping[int, ResourceId], before: Mapping[int, float], now: Mapping[int, float]) -> ResourceId | None:
    """Whose entry point has held the interpreter between two looks at :func:`processor_times`; None: nobody's."""
    used = _used_between(before, now)
    for thread, resource in board.items():
        if used.get(thread, 0.0) >= max(HOLDER_SHARE * sum(used.values()), HOLDER_S_MIN):
            return resource
    return None


def is_busy(main: int, before: Mapping[int, float], now: Mapping[int, float]) -> bool:
    """Whether it has worked between two such looks, and no thread has kept the main one from it."""
    used = _used_between(before, now)
    others = (used_s for thread, used_s in used.items() if thread != main)
    all_s = sum(used.values())
    return all_s >= HOLDER_S_MIN and max(others, default=0.0) < HOLDER_SHARE * all_s


def _used_between(before: Mapping[int, float], now: Mapping[int, float]) -> dict[int, float]:
    return {thread: now_s - before.get(thread, 0.0) for thread, now_s in now.items()}

"""Killed processes that can no longer act, although the kernel is still freeing their memory.

That takes about a second for 8 GiB. An exiting process cancels its io_uring requests, gives up its address space, waits
for its asynchronous I/O, frees the memory, and only then closes its files. A process that uses processor time without
an address space therefore has no I/O in flight. It still has its ports, locks and mounts, and closing a file may write
cached data. So it is not harmless while it has a buffered file open for writing that other nodes can reach.
"""

from __future__ import annotations

import contextlib
import os
import re
import time
from pathlib import Path
from typing import Final

from clussvc.system.process.procfs import stat_fields
from clussvc.system.process.tree import KILL_ROUND_MS, ProcessInfo, started_at
from clussvc.system.storage.mounts import SHARED_FILE_SYSTEMS, mounts

FLAGS_AND_MOUNT: Final = re.compile(r"^flags:\s+([0-7]+)\nmnt_id:\s+(\d+)$", re.MULTILINE)
"""Matches /proc/PID/fdinfo/N."""
_PF_EXITING: Final = 4
WAIT_S_MAX: Final = 30
"""An exit that hangs must not keep other resources from starting."""


class ExitingProcesses:
    """Recognises such processes by observing them repeatedly, and remembers them until they are gone. Thread-safe."""

    def __init__(self) -> None:
        self._first_ticks: dict[tuple[int, int], int] = {}
        """By pid and start time, the processor time at which a process was first seen without an address space."""
        self._harmless: set[tuple[int, int]] = set()

    def is_harmless(self, process: ProcessInfo) -> bool:
        """Return whether all that is left of a killed process is to free its memory."""
        key = process.pid, process.started
        with contextlib.suppress(OSError):
            if key not in self._harmless and (freeing := _freeing_threads(process.pid)):
                ticks = sum(freeing.values())
                if ticks > self._first_ticks.setdefault(key, ticks) and not any(map(_may_write_at_close, freeing)):
                    self._harmless.add(key)
        return key in self._harmless

    def remain(self) -> bool:
        """Return whether a process that was counted as gone still exists."""
        for pid, started in {*self._first_ticks, *self._harmless}:
            if started_at(pid) != started:
                self._first_ticks.pop((pid, started), None)
                self._harmless.discard((pid, started))
        return bool(self._harmless)

    def wait(self) -> None:
        """Wait until they have closed their ports and files."""
        deadline_s = time.monotonic() + WAIT_S_MAX
        while self.remain() and time.monotonic() < deadline_s:
            time.sleep(KILL_ROUND_MS / 1000)


def _freeing_threads(pid: int) -> dict[Path, int]:
    """Return the processor time of each live thread if all are running the kernel's exit code without memory."""
    ticks = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        fields = stat_fields(f"{pid}/task/{thread.name}")
        state, flags, address_space = fields[0], int(fields[6]), int(fields[20])
        if state in (b"Z", b"X"):
            continue
        if state != b"R" or not flags & _PF_EXITING or address_space:
            return {}
        ticks[thread] = int(fields[11]) + int(fields[12])
    return ticks


def _may_write_at_close(thread: Path) -> bool:
    table = mounts(os.fsdecode((thread / "mountinfo").read_bytes()))
    shared = {mount.number for mount in table if mount.kind in SHARED_FILE_SYSTEMS}
    if os.geteuid():
        return bool(shared)  # Only root can list the files of a process without memory.
    descriptors = list((thread / "fd").iterdir())
    for descriptor in descriptors:
        target = os.readlink(descriptor)
        is_disk = target.startswith("/dev/") and descriptor.is_block_device()
        if is_disk or (shared and target.startswith("/")):
            details = FLAGS_AND_MOUNT.search((thread / "fdinfo" / descriptor.name).read_text())
            if details is None or (is_buffered_writer(int(details[1], 8)) and (is_disk or int(details[2]) in shared)):
                return True
    return not descriptors  # Without any, it is closing them right now.


def is_buffered_writer(flags: int) -> bool:
    """Return whether a file with these flags of open(2) can leave data in the cache."""
    return flags & os.O_ACCMODE != os.O_RDONLY and not flags & os.O_DIRECT

"""The administration server on a fake cluster, in a process of its own, with a thread that measures its stalls."""

from __future__ import annotations

import contextlib
import os
import re
import resource
import sys
import threading
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

from clussvc.admin.server import AdminServer
from clussvc.service.gc_scheduler import GcScheduler
from clussvc.system.process.priority import SWITCH_S
from tests.cli.fake_access import FakeAccess

MEMORY_BYTES_MAX: Final = 8 << 30


@dataclass(slots=True)
class Stall:
    """The most processor time that the process used while a thread waited for the GIL, and who had it last."""

    held_ms: float = 0.0
    where: str = ""


class _Access(FakeAccess):
    def value_problems(self, type_name, values):
        """Check nothing, because the real service leaves this to another process."""
        return ()


class _Watcher(threading.Thread):
    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.longest = Stall()

    def run(self) -> None:
        # Without priority, the time that this thread waits for a processor would count too.
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        while True:
            before_s = time.process_time()
            time.sleep(0.002)
            held_ms = (time.process_time() - before_s) * 1_000
            if held_ms > self.longest.held_ms:
                self.longest = Stall(held_ms, _position())


def _position() -> str:
    """Return where the thread with the deepest stack is."""
    stacks = []
    for frame in sys._current_frames().values():
        stack = []
        while frame is not None:
            stack.append(f"{Path(frame.f_code.co_filename).name}:{frame.f_lineno}")
            frame = frame.f_back
        stacks += [stack] if any(place.startswith("server.py") for place in stack) else []
    return " < ".join(max(stacks, key=len, default=[])[:3])


def peak_mib(pid: int) -> int:
    """Return the highest resident memory of a process since the last call."""
    status = Path(f"/proc/{pid}/status").read_text()
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) >> 10


def serve(socket_path: str, parent: Connection) -> None:
    """Serve, and answer each message of the parent with the longest stall since the previous one."""
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
    sys.setswitchinterval(SWITCH_S)
    watcher = _Watcher()
    with AdminServer(_Access(), socket_path):
        GcScheduler().begin(0)
        watcher.start()
        while parent.recv():
            time.sleep(0.01)
            stall, watcher.longest = watcher.longest, Stall()
            parent.send(stall)

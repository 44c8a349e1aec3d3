"""Recorder: a resource that logs when it is online, to one file that all nodes share.

``recorder.py FILE NAME`` appends a line ``NAME NODE INSTANCE WORD TIME`` when it starts, every 25 ms while it runs, and
on SIGTERM. Each line is a single write with O_APPEND, so lines are complete and appear in the order in which they were
written, on any machine. INSTANCE distinguishes two runs of the program. TIME is CLOCK_BOOTTIME in nanoseconds, which is
the same clock on all lab machines because they share a kernel.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import time
from types import FrameType

INTERVAL_S = 0.025


def main() -> None:
    """Write lines until the process is terminated."""
    path, name = sys.argv[1:3]
    node = socket.gethostname()
    output = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    instance = f"{node}-{_now_ns()}"

    def log(word: str) -> None:
        os.write(output, f"{name} {node} {instance} {word} {_now_ns()}\n".encode())

    def end(_number: int, _frame: FrameType | None) -> None:
        log("end")
        os._exit(0)

    signal.signal(signal.SIGTERM, end)
    log("start")
    while True:
        time.sleep(INTERVAL_S)
        log("alive")


def _now_ns() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


if __name__ == "__main__":
    main()

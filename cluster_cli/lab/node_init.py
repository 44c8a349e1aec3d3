"""Init process (PID 1) of a lab machine: sets the host name, mounts an empty /run and /dev/shm, and reaps orphans.

It is started as ``node_init.py NAME`` in new network, PID, mount, UTS and IPC namespaces, and prints ``ready``. Its
standard input is the lifeline: a pipe from the lab to which nothing is ever written. The pipe closes no matter how the
lab exits. This process then exits, and the kernel kills all others in the PID namespace.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys

REAP_INTERVAL_MS = 200
"""Upper bound on how long an orphan stays a zombie."""


def main() -> int:
    """Set up the machine, then reap orphans until the lifeline closes."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    socket.sethostname(sys.argv[1])
    for words in (
        ("mount", "-t", "tmpfs", "tmpfs", "/run"),
        ("mount", "-t", "tmpfs", "-o", "mode=1777", "tmpfs", "/dev/shm"),
        ("ip", "link", "set", "lo", "up"),
    ):
        subprocess.run(words, check=True)
    os.write(1, b"ready\n")
    lifeline = select.poll()
    lifeline.register(0, select.POLLIN | select.POLLHUP)
    while not lifeline.poll(REAP_INTERVAL_MS):
        reap()
    return 0


def reap() -> None:
    """Collect the exit status of every child that has exited."""
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        return


if __name__ == "__main__":
    sys.exit(main())

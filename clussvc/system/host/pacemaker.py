"""Traces of Pacemaker on this machine."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

CIB: Final = Path("/var/lib/pacemaker/cib/cib.xml")
SOCKETS: Final = Path("/proc/self/net/unix")
_DAEMON_SOCKET: Final = re.compile(rb" (@|(/var)?/run/)(pacemakerd|crmd|lrmd)@*$", re.MULTILINE)


def is_running() -> bool:
    """Return whether a daemon of Pacemaker has its IPC socket open.

    Sockets belong to the network namespace. The list of processes would also show the daemons of containers.
    """
    try:
        return _DAEMON_SOCKET.search(SOCKETS.read_bytes()) is not None
    except OSError:
        return False


def last_change_s() -> int:
    """Return the Unix time at which Pacemaker last saved its configuration and permanent attributes, or 0."""
    try:
        return int(CIB.stat().st_mtime)
    except OSError:
        return 0

"""CUPS backends: finds the queues whose current job has not reached its printer.

CUPS reports such a job as printing. Debian's build hides the reason ``connecting-to-device``, and the status message is
in the language of the job, so the connections of the backend processes are inspected instead.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

NETWORK_SCHEMES: Final = (b"socket:", b"ipp:", b"ipps:", b"http:", b"https:", b"lpd:", b"dnssd:", b"smb:")
SYN_SENT: Final = "02"


def unconnected_queues(server_socket: Path) -> set[str]:
    """Return the queues of the server at that socket whose job is for a network printer and has no TCP connection."""
    connections, active, connected = _connections(), set(), set()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            environment = dict(each.partition(b"=")[::2] for each in (process / "environ").read_bytes().split(b"\0"))
            if environment.get(b"CUPS_SERVER") != bytes(server_socket):
                continue
            if environment.get(b"DEVICE_URI", b"").startswith(NETWORK_SCHEMES):
                queue = os.fsdecode(environment.get(b"PRINTER", b""))
                if any(str(each.readlink()) in connections for each in (process / "fd").iterdir()):
                    connected.add(queue)
                active.add(queue)
    return active - connected


def _connections() -> set[str]:
    """Return the TCP sockets that are past their handshake, named as in the links of /proc/PID/fd."""
    tables = [table for name in ("tcp", "tcp6") if (table := Path("/proc/net", name)).exists()]
    rows = (line.split() for table in tables for line in table.read_text().splitlines()[1:])
    return {f"socket:[{row[9]}]" for row in rows if row[3] != SYN_SENT}

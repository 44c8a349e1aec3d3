"""Last will: the "I am down" datagram that the last monitor of a dead service sends to the other nodes.

The running service writes the complete, signed datagram and its targets to a file. The datagram states that this
incarnation is over and runs nothing. That is false while the service runs, so the file must be kept as secret as the
heartbeat key. A monitor sends the datagram only after terminating everything, when the service process is gone and no
other monitor's directory is marked dirty (``dirty_marker``). If any of that is in doubt, nothing is sent, and the other
nodes wait for the usual heartbeat timeout.

Once these conditions hold, the statement stays true, so the datagram may safely arrive late, twice or not at all.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import socket
import time
from pathlib import Path
from typing import Final

from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
from clussvc.system.files import replace_file
from clussvc.system.syscalls import pidfd_open

SEND_DELAYS_S: Final = (0.0, 0.01, 0.04)
"""Delay before each transmission. It is repeated because datagrams may be lost."""

PARENT_EXIT_TIMEOUT_MS: Final = 500
"""How long to wait for the exit of a service whose connections are already closed."""

TARGETS_MAX: Final = 64 * 8

_FILE = "will.json"


def write_will(run_dir: Path, datagram: bytes, targets: tuple[tuple[str, int], ...]) -> None:
    """Store the datagram to send to these addresses and ports when the service is dead. Raises OSError."""
    run_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    will = json.dumps({"datagram": datagram.hex(), "targets": targets})
    # A service that dies here leaves the old will or the new one, never a partial one.
    replace_file(run_dir / _FILE, will.encode(), mode=0o600)


class ParentService:
    """The parent service process, held by a pidfd so that pid reuse cannot confuse it with another."""

    def __init__(self) -> None:
        """Create this early. If the service is already dead or not visible from here, ``is_dead`` is always False."""
        self._handle: int | None = None
        parent = os.getppid()
        with contextlib.suppress(OSError):
            handle = pidfd_open(parent)
            if parent > 1 and os.getppid() == parent:
                self._handle = handle
            else:
                os.close(handle)

    def is_dead(self) -> bool:
        """Return whether the service has certainly exited, with all its threads."""
        if self._handle is None:
            return False
        poller = select.poll()
        poller.register(self._handle, select.POLLIN)
        return bool(poller.poll(PARENT_EXIT_TIMEOUT_MS))


def send_will(run_dir: Path, service: ParentService) -> bool:
    """Send the last will if the service is dead and no monitor is dirty. Return whether it was sent.

    The caller must have terminated everything and marked its directory clean.
    """
    if not service.is_dead() or dirty_monitors(run_dir):
        return False
    try:
        will = json.loads((run_dir / _FILE).read_text("ascii"))
        datagram = bytes.fromhex(will["datagram"])
        targets = [(str(address), int(port)) for address, port in will["targets"][:TARGETS_MAX]]
    except OSError, ValueError, KeyError, TypeError:
        return False
    for pause_s in SEND_DELAYS_S:
        time.sleep(pause_s)
        for address, port in targets:
            _send(datagram, address, port)
    return True


def _send(datagram: bytes, address: str, port: int) -> None:
    with contextlib.suppress(OSError):
        family, kind, _, _, where = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind) as sending:
            sending.setblocking(False)
            sending.sendto(datagram, where)

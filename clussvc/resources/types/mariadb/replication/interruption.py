"""Ends the wait of an I/O thread that is being stopped.

A semi-synchronous one signs off at its primary over a new connection, and waits a second for one that is dead.
MariaDB 10.11 gives up on SIGUSR1. Later versions have no handler for that, so their socket is shut down instead.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import socket
import threading
from pathlib import Path
from typing import Final

INTERVAL_S: Final = 0.003
_PIDFD_OPEN: Final = 434
_PIDFD_GETFD: Final = 438
_SO_PEERNAME: Final = 28
"""Unlike getpeername, this option also answers while the socket is connecting."""
_ADDRESS_BYTES: Final = {socket.AF_INET: 16, socket.AF_INET6: 28}


def interrupt(process: int, thread: int, port: int, stopped: threading.Event) -> None:
    """Interrupt a thread of the server until ``stopped``. If that is not permitted, the thread takes its second."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
        pidfd = ctypes.CDLL(None).syscall(_PIDFD_OPEN, process, 0)
        if pidfd < 0:
            return
        cleanup.callback(os.close, pidfd)
        while not stopped.wait(INTERVAL_S):
            status = Path(f"/proc/{process}/task/{thread}/status").read_text(encoding="utf-8")
            caught = int(status.partition("SigCgt:")[2].split()[0], 16)
            if caught >> (signal.SIGUSR1 - 1) & 1:
                os.kill(thread, signal.SIGUSR1)  # Linux prefers the thread whose id is given.
            else:
                _shut_down_connections(process, pidfd, port)


def _shut_down_connections(process: int, pidfd: int, port: int) -> None:
    """Shut down the connections of a process to this remote port."""
    system_call = ctypes.CDLL(None).syscall
    for link in Path(f"/proc/{process}/fd").iterdir():
        with contextlib.suppress(OSError):  # It was closed, or has no peer.
            if not str(link.readlink()).startswith("socket:"):
                continue
            copy = system_call(_PIDFD_GETFD, pidfd, int(link.name), 0)
            if copy >= 0:
                _shut_down_if_connected(copy, port)


def _shut_down_if_connected(descriptor: int, port: int) -> None:
    try:
        connection = socket.socket(fileno=descriptor)
    except OSError:
        os.close(descriptor)
        raise
    with connection:
        if connection.family in _ADDRESS_BYTES:
            peer = connection.getsockopt(socket.SOL_SOCKET, _SO_PEERNAME, _ADDRESS_BYTES[connection.family])
            if int.from_bytes(peer[2:4]) == port:
                connection.shutdown(socket.SHUT_RDWR)

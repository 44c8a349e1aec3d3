"""A socket for requests to a server that overload may slow down (docs/decisions/overload.md)."""

from __future__ import annotations

import select
import socket
from collections.abc import Buffer

from clussvc.system.process.load import is_patient, poll_until, work_ms


class PatientSocket(socket.socket):
    """A socket whose timeout for receiving leaves out the time that a built-in type's call loses to overload.

    Connecting and sending need no more time, because the kernel does both without the server.
    """

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        """Like ``socket.recv``."""
        self._await_data()
        return super().recv(size, flags)

    def recv_into(self, buffer: Buffer, nbytes: int = 0, flags: int = 0) -> int:
        """Like ``socket.recv_into``, through which ``makefile`` reads."""
        self._await_data()
        return super().recv_into(buffer, nbytes, flags)

    def _await_data(self) -> None:
        timeout_s = self.gettimeout()
        if not timeout_s or not is_patient() or self.fileno() < 0:
            return
        if not poll_until(self.fileno(), select.POLLIN, work_ms() + round(1000 * timeout_s)):
            raise TimeoutError("timed out")


def connect(address: tuple[str, int], timeout_s: float) -> PatientSocket:
    """Open a TCP connection. Raises OSError."""
    connection = PatientSocket(fileno=socket.create_connection(address, timeout_s).detach())
    connection.settimeout(timeout_s)
    return connection

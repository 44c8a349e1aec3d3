"""One request and reply over TCP, for health checks."""

from __future__ import annotations

from clussvc.system.net.patient_socket import connect


def first_reply(address: str, port: int, request: bytes, timeout_s: float) -> bytes:
    """Return the beginning of the reply. Raises OSError, which is ConnectionResetError if the server hangs up."""
    with connect((address, port), timeout_s) as connection:
        connection.sendall(request)
        if reply := connection.recv(4_096):
            return reply
    raise ConnectionResetError("the server closed the connection without a reply")

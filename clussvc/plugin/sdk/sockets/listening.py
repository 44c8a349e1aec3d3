"""Checks for servers that start even if they can bind only some of their addresses."""

from __future__ import annotations

import contextlib
import errno
import ipaddress
import socket
from collections.abc import Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import InUse
from clussvc.system.net.listeners import describe_listener, listening_addresses

ALL_ADDRESSES: Final = ("0.0.0.0", "::")  # noqa: S104 -- nothing listens there
PORT_TAKEN: Final = "port-taken"


def require_free(port: int, addresses: Sequence[str], remedy: str) -> None:
    """Raise ClusterError(``port-taken``) if another program has the TCP port at one of the addresses."""
    for address in addresses:
        if _bind_error(port, address) == errno.EADDRINUSE:
            listener = describe_listener(port, address) or "another program"
            raise ClusterError(PORT_TAKEN, InUse(problem=f"port {port} is taken by {listener}: {remedy}"))


def require_listening(pid: int, port: int, addresses: Sequence[str], remedy: str) -> None:
    """Raise ClusterError(``port-taken``) unless the started server listens at each address that this node supports."""
    with contextlib.suppress(OSError):  # The server has exited, or may not be inspected.
        bound = listening_addresses(pid, port)
        if not bound:
            return  # It is exiting, which has another cause.
        absent = [address for address in addresses if ipaddress.ip_address(address.partition("%")[0]) not in bound]
        require_free(port, absent, remedy)
        for address in absent:
            if not _bind_error(port, address):
                problem = f"the server does not listen on port {port} at {address}, which was unavailable at its start"
                raise ClusterError(PORT_TAKEN, problem)


def _bind_error(port: int, address: str) -> int:
    """Return the number of the error with which a server would fail to bind, or 0."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as trial:
            trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if ":" in address:
                trial.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            trial.bind((address, port))
    except OSError as error:
        return error.errno or errno.EINVAL
    return 0

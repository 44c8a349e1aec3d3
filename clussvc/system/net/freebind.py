"""Binding to addresses that are not assigned yet (IP_FREEBIND).

An address may appear late: a cable is unplugged at boot, a DHCP server is slow, or IPv6 duplicate address detection is
still running. The socket receives as soon as the machine has the address, and cannot send before that.
"""

from __future__ import annotations

import socket
from typing import Any

_IP_FREEBIND = 15
_IPV6_FREEBIND = 78
"""Linux constants that Python does not define."""


def bind_early(opened: socket.socket, where: Any) -> None:
    """Bind to an address that this machine has or will have. Raises OSError, for example if the port is in use."""
    if opened.family == socket.AF_INET6:
        opened.setsockopt(socket.IPPROTO_IPV6, _IPV6_FREEBIND, 1)
    else:
        opened.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
    opened.bind(where)


def listen_early(host: str, port: int, backlog: int) -> socket.socket:
    """Return a TCP socket that listens on an address that this machine has or will have. Raises OSError."""
    family, kind, protocol, _, where = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
    listening = socket.socket(family, kind, protocol)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bind_early(listening, where)
        listening.listen(backlog)
    except BaseException:
        listening.close()
        raise
    return listening

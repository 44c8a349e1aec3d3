"""Sockets on addresses of this machine that may come later: a cable that is out at boot, a DHCP server that is late, an
IPv6 address of which the kernel still asks whether another host has it.

The system lets a socket be bound to any address (IP_FREEBIND). It hears what is sent there as soon as the machine has
the address, and before that cannot send.
"""

from __future__ import annotations

import socket
from typing import Any

_IP_FREEBIND = 15
_IPV6_FREEBIND = 78
"""Linux; Python has no names for them."""


def bind_early(opened: socket.socket, where: Any) -> None:
    """Bind to an address that this machine has, or will have. Raises OSError, for a port that is taken say."""
    if opened.family == socket.AF_INET6:
        opened.setsockopt(socket.IPPROTO_IPV6, _IPV6_FREEBIND, 1)
    else:
        opened.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
    opened.bind(where)

"""The MTU of a network interface."""

from __future__ import annotations

import fcntl
import socket
import struct
from typing import Final

from clussvc.model.errors import ClusterError

_GET_MTU: Final = 0x8921


def require_mtu(interface: str, least: int, purpose: str) -> None:
    """Raise ClusterError if the MTU of the interface is below ``least``, and OSError if it does not exist."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as opened:
        answer = fcntl.ioctl(opened.fileno(), _GET_MTU, struct.pack("@16sI20x", interface.encode()[:15], 0))
    mtu = int(struct.unpack_from("@16sI", answer)[1])
    if mtu < least:
        raise ClusterError(
            "mtu-too-small",
            f"The MTU of {interface} is {mtu}, and {purpose} needs at least {least}. Raise it with"
            f" 'ip link set {interface} mtu {least}'",
        )

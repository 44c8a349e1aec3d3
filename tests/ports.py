"""Loopback ports for servers that bind them later, or that are stopped and started again."""

from __future__ import annotations

import socket
from collections.abc import Iterator

PORTS = range(21_000, 32_000)
"""Below the ephemeral ports, which the kernel may give to a socket of another test at any moment."""
BLOCK = 100


def _claimed_ports() -> Iterator[int]:
    """Yield ports that no other test process uses. An abstract socket claims each block until this process exits."""
    for first in PORTS[::BLOCK]:
        with socket.socket(socket.AF_UNIX) as claim:
            try:
                claim.bind(f"\0clussvc-test-ports-{first}")
            except OSError:
                continue
            claim.detach()
        yield from range(first, first + BLOCK)


_ports = _claimed_ports()


def free_port() -> int:
    """Return a port that is unused for both TCP and UDP, and that no other test gets."""
    for port in _ports:
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port
    raise AssertionError(f"all ports from {PORTS[0]} to {PORTS[-1]} are in use")

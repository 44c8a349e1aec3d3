"""Connecting to a host name with several addresses, of which some may be dead (as in RFC 8305)."""

from __future__ import annotations

import os
import selectors
import socket
import time
from contextlib import ExitStack, suppress
from typing import Final

HEAD_START_S: Final = 0.05
"""How long an address is tried before the next one is tried as well. A decision must fit into a lease of 500 ms."""
ADDRESSES_MAX: Final = 8


def connect_to_any(host: str, port: int, timeout_s: float) -> socket.socket:
    """Return the first connection that any address of the host accepts, with that timeout. Raises OSError."""
    untried = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[:ADDRESSES_MAX]
    deadline_s = time.monotonic() + timeout_s
    failure = OSError("it has no address")
    with selectors.PollSelector() as pending, ExitStack() as opened:
        while untried or pending.get_map():
            if (left_s := deadline_s - time.monotonic()) <= 0:
                raise TimeoutError
            if untried:
                family, kind, protocol, _, address = untried.pop(0)
                try:
                    sock = opened.enter_context(socket.socket(family, kind, protocol))
                    sock.settimeout(0)
                    with suppress(BlockingIOError):
                        sock.connect(address)
                except OSError as error:
                    failure = error
                    continue
                pending.register(sock, selectors.EVENT_WRITE, sock)
            for key, _ in pending.select(min(HEAD_START_S, left_s) if untried else left_s):
                sock = key.data
                pending.unregister(sock)
                if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    failure = OSError(code, os.strerror(code))
                    continue
                connected: socket.socket = sock.dup()
                connected.settimeout(timeout_s)
                return connected
    raise failure

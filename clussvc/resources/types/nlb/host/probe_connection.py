"""Non-blocking TCP or HTTP health probe of the local server behind a virtual address.

The probe connects to the virtual address, as clients do. It therefore finds a server that listens only on that address,
and does not find one that listens only elsewhere. It also connects *from* the virtual address, which the kernel allows
only while this machine has the address. Without it the probe fails locally and cannot reach another host.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import selectors
import socket
from collections.abc import Callable
from typing import Final

from clussvc.nlb.mac import Address

STATUS_BYTES_MAX: Final = 4_096
"""The status line of a response must end within this many bytes."""
REST_BYTES_MAX: Final = 1 << 16
_BIND_ADDRESS_NO_PORT: Final = 24
_STATUS: Final = re.compile(rb"HTTP/1\.[01] ([1-9][0-9]{2})(?: [^\r\n]*)?\r?$")


class ProbeConnection:
    """One probe. It registers its socket with the selector, with its callback as the key's data."""

    def __init__(self, selector: selectors.BaseSelector, on_done: Callable[[str], None]) -> None:
        """Create the probe. ``on_done`` is called once, with an empty string on success and the reason on failure."""
        self._selector = selector
        self._on_done = on_done
        self._socket: socket.socket | None = None
        self._path = ""
        self._address = ""
        self._received = b""

    def start(self, address: Address, port: int, path: str) -> None:
        """Connect, and request ``path`` over HTTP if it is given. The probe may already have ended on return."""
        self._path, self._address = path, f"[{address}]" if address.version == 6 else str(address)
        family = socket.AF_INET if address.version == 4 else socket.AF_INET6
        try:
            self._socket = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
            # Defer the port choice until connect, so that ports in TIME-WAIT can be reused for other destinations.
            self._socket.setsockopt(socket.SOL_IP, _BIND_ADDRESS_NO_PORT, 1)
            self._socket.bind((str(address), 0))
            number = self._socket.connect_ex((str(address), port))
        except OSError as error:
            self._end(f"the virtual address {address} cannot be used: {error.strerror}")
            return
        if number not in (0, errno.EINPROGRESS):
            self._end(_errno_text(number))
            return
        self._selector.register(self._socket, selectors.EVENT_WRITE, self._connected)

    def cancel(self) -> None:
        """Abort the probe without calling ``on_done``."""
        self._close()

    def _connected(self) -> None:
        if self._socket is None:
            # The probe was cancelled in the loop iteration in which the selector reported it.
            return
        number = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if number or not self._path:
            self._end(_errno_text(number) if number else "")
            return
        request = (
            f"GET {self._path} HTTP/1.1\r\nHost: {self._address}\r\nUser-Agent: clussvc\r\nConnection: close\r\n\r\n"
        )
        try:
            # The send buffer of a new connection always has room for the request.
            self._socket.send(request.encode())
        except OSError as error:
            self._end(_errno_text(error.errno or 0))
            return
        self._selector.modify(self._socket, selectors.EVENT_READ, self._read)

    def _read(self) -> None:
        if self._socket is None:
            return
        try:
            chunk = self._socket.recv(STATUS_BYTES_MAX)
        except BlockingIOError:
            return
        except OSError as error:
            self._end(_errno_text(error.errno or 0))
            return
        self._received += chunk
        line, newline, _ = self._received.partition(b"\n")
        if newline:
            found = _STATUS.match(line)
            status = int(found[1]) if found is not None else 0
            self._end(
                "" if 200 <= status < 400 else f"the status is {status}" if status else "the response is not HTTP"
            )
        elif not chunk:
            self._end("the server closed the connection without a response")
        elif len(self._received) > STATUS_BYTES_MAX:
            self._end("the response is not HTTP")

    def _end(self, reason: str) -> None:
        self._close()
        self._on_done(reason)

    def _close(self) -> None:
        held, self._socket = self._socket, None
        if held is None:
            return
        with contextlib.suppress(KeyError):
            self._selector.unregister(held)
        with contextlib.suppress(OSError):
            # Read pending data first. Closing with unread data sends a reset, which servers log.
            held.recv(REST_BYTES_MAX)
        held.close()


def _errno_text(number: int) -> str:
    return "the connection is refused" if number == errno.ECONNREFUSED else os.strerror(number)

"""How the campaign talks to each kind of database."""

from __future__ import annotations

import contextlib
import ctypes
import socket
from abc import ABC, abstractmethod
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final, Protocol

from cluster_cli.lab.lab import Holder, Node

CONNECT_TIMEOUT_S: Final = 0.2
QUERY_TIMEOUT_S: Final = 10.0

Rows = Sequence[tuple[Any, ...]]


class ReadOnly(ConnectionError):
    """The server refuses to write. The session remains usable."""


class Session(Protocol):
    """A connection that reports every failure as an OSError."""

    def execute(self, statement: str) -> Rows: ...

    def close(self) -> None: ...


class Dialect(ABC):
    """The protocol and the statements of one kind of database."""

    port: int
    sleep: str
    """The name of the function that waits for some seconds."""
    thousand_rows: str
    """A table expression with the column seq."""

    @abstractmethod
    def log_in(self, connected: socket.socket, timeout_s: float) -> Session:
        """Log in. ``timeout_s`` limits the wait for every response."""

    @abstractmethod
    def cancellation(self, session: Session) -> str:
        """Return the statement with which another session cancels the statement of this one."""

    @abstractmethod
    def is_writable(self, session: Session) -> bool: ...

    @abstractmethod
    def prepare(self, name: str, statement: str) -> list[str]:
        """Return the first phase of a two-phase commit."""

    @abstractmethod
    def commit_prepared(self, name: str) -> str: ...

    @abstractmethod
    def prepared(self, session: Session) -> list[str]:
        """Return the names of the prepared transactions."""

    @abstractmethod
    def contents(self, session: Session) -> list[object]:
        """Return the definition and a checksum of every table of the clients."""

    @abstractmethod
    def stored_numbers(self, session: Session) -> set[int]: ...

    def connect(self, machine: Holder | None, address: str, timeout_s: float) -> Session:
        """Connect from a machine of the lab. Raises OSError, also if that machine is off."""
        return self.log_in(socket_from(machine, address, self.port), timeout_s)

    def session_on(self, node: Node, timeout_s: float = QUERY_TIMEOUT_S) -> contextlib.closing[Session]:
        """Return a session with a node's own server, which no network fault affects."""
        return contextlib.closing(self.connect(node.holder, node.address, timeout_s))


def socket_from(machine: Holder | None, address: str, port: int) -> socket.socket:
    """Return a connected socket of a lab machine. Raises OSError."""
    if machine is None or not machine.is_running:
        raise ConnectionError("the machine is off")
    # A socket stays in the namespace in which it was made, so only this short-lived thread has to enter it.
    with ThreadPoolExecutor(1) as thread:
        connected = thread.submit(_connect_inside, machine, address, port).result()
    # Notice that the address has moved to another machine, but outlast a partition.
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 60)):
        connected.setsockopt(socket.IPPROTO_TCP, option, value)
    return connected


def _connect_inside(machine: Holder, address: str, port: int) -> socket.socket:
    with open(f"/proc/{machine.pid}/ns/net") as namespace:
        if ctypes.CDLL(None).setns(namespace.fileno(), 0):
            raise ConnectionError("cannot enter the network namespace of the machine")
    return socket.create_connection((address, port), CONNECT_TIMEOUT_S)

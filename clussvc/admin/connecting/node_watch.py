"""Client-side failover: leaves a node that has crashed, hangs or has lost quorum, even in the middle of a call.

The silence of a long poll says nothing about the node, so a waiting client queries its status over a second connection.
The call is abandoned only once another node has answered and holds quorum. A slow node, or a cluster without quorum,
therefore causes no error that the call's own timeout would not.
"""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Callable, Sequence
from typing import Any, Final, cast

from clussvc.admin.connecting.endpoints import Endpoint, first_to_answer
from clussvc.admin.roles import subject_uris
from clussvc.admin.transport import CallRejected, ChannelLost, PlainChannel, RpcChannel
from clussvc.model.errors import ClusterError

CHECK_EVERY_S: Final = 0.5
ANSWER_WITHIN_S: Final = 1.0
"""The timeout of each step of a check."""
HEAD_START_S: Final = 0.1


class WatchedSocket:
    """A connected socket that calls ``check`` while it waits for data. That may raise OSError to end the wait."""

    def __init__(self, connected: socket.socket, check: Callable[[], None]) -> None:
        self._socket = connected
        self._check = check

    def recv(self, size: int) -> bytes:
        """Receive within the socket's timeout."""
        timeout_s = self._socket.gettimeout()
        until_s = time.monotonic() + (timeout_s or float("inf"))
        self._socket.settimeout(min(timeout_s or CHECK_EVERY_S, CHECK_EVERY_S))
        try:
            while True:
                try:
                    return self._socket.recv(size)
                except TimeoutError:
                    if time.monotonic() >= until_s:
                        raise
                self._check()
        finally:
            self._socket.settimeout(timeout_s)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._socket, name)


class NodeWatch:
    """Checks the node at the other end of a TLS connection."""

    def __init__(self, endpoint: Endpoint, connected: socket.socket) -> None:
        self._endpoint = endpoint
        self._node = _identity(connected)
        self._channel: RpcChannel | None = None
        self._checked_s = time.monotonic()

    def watches(self, connected: socket.socket) -> bool:
        """Return whether a connection leads to the same node."""
        return _identity(connected) == self._node

    def replacement(self, endpoints: Sequence[Endpoint]) -> Endpoint | None:
        """Return the endpoint to continue at, or None to stay. This does nothing soon after the previous check."""
        if time.monotonic() < self._checked_s + CHECK_EVERY_S:
            return None
        try:
            if self._is_healthy():
                return None
            endpoint, connected = first_to_answer(endpoints, self._open_other, HEAD_START_S)
        except ClusterError:
            return None
        finally:
            self._checked_s = time.monotonic()
        connected.close()
        return endpoint

    def close(self) -> None:
        """Close the second connection."""
        if self._channel is not None:
            self._channel.close()
            self._channel = None

    def _is_healthy(self) -> bool:
        was_open = self._channel is not None
        try:
            self._channel = self._channel or self._open_own()
            return _holds_quorum(self._channel)
        except (ChannelLost, CallRejected, ClusterError) as problem:
            self.close()
            # The node closes idle connections, which is no fault.
            return was_open and not isinstance(problem.__cause__, TimeoutError) and self._is_healthy()

    def _open_own(self) -> RpcChannel:
        connected = self._endpoint.open(ANSWER_WITHIN_S)
        try:
            if not self.watches(connected):
                raise ChannelLost("the address has moved to another node")
            return PlainChannel("Cluster", connected)
        except BaseException:
            connected.close()
            raise

    def _open_other(self, endpoint: Endpoint) -> socket.socket:
        connected = endpoint.open(ANSWER_WITHIN_S)
        try:
            is_other = endpoint is not self._endpoint or not self.watches(connected)
            is_usable = is_other and _holds_quorum(PlainChannel("Cluster", connected))
        except ChannelLost, CallRejected:
            is_usable = False
        if not is_usable:
            connected.close()
            raise ClusterError("cannot-connect", "It is not another node with quorum.")
        return connected


def _identity(connected: socket.socket) -> list[str]:
    return list(subject_uris(cast(ssl.SSLSocket, connected).getpeercert()))


def _holds_quorum(channel: RpcChannel) -> bool:
    answer = channel.invoke("status", (), {})
    return "ok" in answer and bool(answer["ok"]["holds_quorum"])

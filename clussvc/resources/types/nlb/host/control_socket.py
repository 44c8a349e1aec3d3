"""Control socket of an NLB host process, used by the cluster service and by the resource type.

The host process listens on a Unix socket in the node's run directory, which only the service's user can enter. Each
request and each reply is one line of JSON, and a connection may carry many. Both ends limit the line length.
"""

from __future__ import annotations

import hashlib
import json
import os
import socket
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.system.files import short_path
from clussvc.system.net.patient_socket import PatientSocket

LINE_BYTES_MAX: Final = 1 << 20
"""Maximum length of a line. The longest message holds the properties of a resource, whose size limit is far lower."""
REPLY_TIMEOUT_S: Final = 2.0
_PREFIX: Final = "nlb-"


def socket_name(resource: ResourceId) -> str:
    """Return the file name of the socket. It is short, because the length of a socket path is limited."""
    return f"{_PREFIX}{hashlib.blake2b(resource.encode(), digest_size=6).hexdigest()}"


def listen(directory: Path, name: str) -> socket.socket:
    """Create the listening socket, replacing one that a dead process left. Raises OSError."""
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    try:
        with short_path(directory, name) as path:
            Path(path).unlink(missing_ok=True)  # unguarded: the service's run directory
            former = os.umask(0o177)
            try:
                listening.bind(path)
            finally:
                os.umask(former)
        listening.listen(64)
        listening.setblocking(False)
    except BaseException:
        listening.close()
        raise
    return listening


def connect_nonblocking(directory: Path, resource: ResourceId) -> socket.socket | None:
    """Return a non-blocking connection for use in an event loop, or None if no process listens."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    sock.setblocking(False)
    try:
        with short_path(directory, socket_name(resource)) as path:
            sock.connect(path)
    except OSError:
        sock.close()
        return None
    return sock


class HostConnection:
    """Blocking connection to a host process. Not thread-safe."""

    def __init__(
        self, directory: Path, resource: ResourceId, *, name: str = "", limit_s: float = REPLY_TIMEOUT_S
    ) -> None:
        """Connect. ``name`` is the socket's name, if the resource is unknown. Raises
        ClusterError(``balancer-not-here``).
        """
        self._socket = PatientSocket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
        self._socket.settimeout(limit_s)
        try:
            with short_path(directory, name or socket_name(resource)) as path:
                self._socket.connect(path)
        except OSError as error:
            self._socket.close()
            raise _unreachable_error(error) from error

    def request(self, question: Mapping[str, Any]) -> dict[str, Any]:
        """Send a request and return the reply. Raises ClusterError(``balancer-not-here``) if the process does not
        reply.
        """
        try:
            self._socket.sendall(json.dumps(question).encode() + b"\n")
            reply = b""
            while not reply.endswith(b"\n"):
                chunk = self._socket.recv(1 << 16)
                if not chunk or len(reply) > LINE_BYTES_MAX:
                    raise OSError("connection closed" if not chunk else "reply too long")
                reply += chunk
            found = json.loads(reply)
        except (OSError, ValueError) as error:
            raise _unreachable_error(error) from error
        if not isinstance(found, dict):
            raise _unreachable_error(ValueError("malformed reply"))
        return found

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()


def connect_to_others(directory: Path, resource: ResourceId) -> list[HostConnection]:
    """Connect to all other host processes of this node."""
    found = []
    for path in sorted(directory.glob(f"{_PREFIX}*")):
        if path.name != socket_name(resource):
            # The socket may be left over from a dead process.
            with suppress(ClusterError):
                found.append(HostConnection(directory, resource, name=path.name))
    return found


def _unreachable_error(error: Exception) -> ClusterError:
    return ClusterError(
        "balancer-not-here",
        f"the load-balancing host of this node does not answer ({error}); it runs while the resource is online here",
        retryable=True,
    )

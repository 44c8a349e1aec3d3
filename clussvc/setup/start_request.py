"""One-time start request: passes start flags to a service that systemd starts with its usual command line.

The request is a socket in the data directory, on which the requesting command listens. A starting service connects,
reads the flags, and answers with the outcome of its start. Nothing is stored, so neither a restart nor a reboot can
repeat a request, and it ends with the command that made it.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError

REQUEST_NAME: Final = "start-request"
MESSAGE_BYTES_MAX: Final = 65_536
READ_TIMEOUT_S: Final = 10.0
"""How long a service waits for the flags of a command that is listening."""


@contextlib.contextmanager
def _address(data: Path) -> Iterator[str]:
    """Yield a path of the request that fits into a socket address, however long that of the directory is."""
    directory = os.open(data, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{directory}/{REQUEST_NAME}"
    finally:
        os.close(directory)


class StartRequest:
    """The command's side. Create it under the service lock, and close it in any case. Raises OSError."""

    def __init__(self, data: Path, switches: Sequence[str]) -> None:
        self._path = data / REQUEST_NAME
        self._switches = switches
        self._path.unlink(missing_ok=True)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with _address(data) as address:
            self._listener.bind(address)
        self._path.chmod(0o600)
        self._listener.listen(1)

    def deliver(self, timeout_s: float) -> str:
        """Wait for a service to start with the flags. Return what it still waits for, or raise its ClusterError."""
        self._listener.settimeout(timeout_s)
        try:
            connection, _ = self._listener.accept()
            self.close()
            with connection:
                connection.settimeout(timeout_s)
                connection.send(json.dumps(self._switches).encode())
                message = connection.recv(MESSAGE_BYTES_MAX)
        except TimeoutError:
            raise ClusterError("start-failed", f"the service did not start within {timeout_s:g} s") from None
        except ConnectionError:
            message = b""
        if not message:
            raise ClusterError("start-failed", f"the service exited; see {self._path.with_name('service.log')}")
        outcome = json.loads(message)
        if outcome["code"]:
            raise ClusterError(outcome["code"], outcome["text"])
        return str(outcome["text"])

    def close(self) -> None:
        """Withdraw the request."""
        self._listener.close()
        self._path.unlink(missing_ok=True)


class Requester:
    """The service's side: takes the request, if there is one. Only the first answer is sent."""

    def __init__(self, data: Path) -> None:
        self.switches: list[str] = []
        self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._connection.settimeout(READ_TIMEOUT_S)
        with contextlib.suppress(OSError, ValueError), _address(data) as address:
            try:
                self._connection.connect(address)
            finally:
                Path(address).unlink(missing_ok=True)  # The command removes it too.
            self.switches = json.loads(self._connection.recv(MESSAGE_BYTES_MAX))
            return
        self._connection.close()

    def started(self, waits_for: str = "") -> None:
        """Report success. ``waits_for`` is a sentence on what the administrator still has to do."""
        self._answer("", waits_for)

    def failed(self, error: ClusterError) -> None:
        """Report that the service does not start."""
        self._answer(error.code, error.message)

    def _answer(self, code: str, text: str) -> None:
        with contextlib.suppress(OSError):
            self._connection.send(json.dumps({"code": code, "text": text}).encode())
        self._connection.close()

"""The Unix socket through which the service asks a resource to run its checks now.

A request is a ticket, and the reply is a JSON value: null while an attempt is running, otherwise the failure or an
empty string. A resource without checks has no socket. After a stop, the file remains and refuses connections, so that a
resource that has just failed is not taken for one without checks.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import socket
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc.plugin import masking
from clussvc.system.files import short_path

ANSWER_WITHIN_S: Final = 0.5
"""How long a resource waits for its attempts before it replies that they are still running."""
TIMEOUT_S: Final = 3.0
MESSAGE_BYTES_MAX: Final = 16_384


def _file_name(resource: str) -> str:
    return f"check-{hashlib.blake2b(resource.encode(), digest_size=8).hexdigest()}"


class CheckSocket:
    """The resource's end. ``run`` is the node's run directory."""

    def __init__(self, run: Path, resource: str) -> None:
        self._run, self._resource = run, resource
        self._listener: socket.socket | None = None

    def listen(self, answer: Callable[[str], str | None]) -> None:
        """Answer requests in a thread. Raises OSError."""
        self.remove()
        with contextlib.ExitStack() as on_error, short_path(self._run, _file_name(self._resource)) as address:
            listener = on_error.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
            os.fchmod(listener.fileno(), 0o600)
            listener.bind(address)
            listener.listen()
            on_error.pop_all()
        self._listener = listener
        threading.Thread(target=_serve, args=(listener, answer), name="check requests", daemon=True).start()

    def stop(self) -> None:
        """Refuse further requests."""
        listener, self._listener = self._listener, None
        if listener is not None:
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)

    def remove(self) -> None:
        """Stop, and delete the file."""
        self.stop()
        with contextlib.suppress(OSError):
            (self._run / _file_name(self._resource)).unlink()


def _serve(listener: socket.socket, answer: Callable[[str], str | None]) -> None:
    with listener, contextlib.suppress(OSError):
        while True:
            connection, _ = listener.accept()
            with connection, contextlib.suppress(OSError):
                connection.settimeout(TIMEOUT_S)
                ticket = connection.recv(MESSAGE_BYTES_MAX).decode(errors="replace")
                failure = answer(ticket)
                connection.send(json.dumps(failure and masking.head(failure, 600)).encode())


def check_now(run: Path, resources: Sequence[str], ticket: str) -> dict[str, Any]:
    """Ask these resources at once. Return their ``problems``, and whether an attempt is still ``pending``."""
    results: dict[str, str | None] = {}
    with contextlib.ExitStack() as opened:
        asked = {}
        for resource in resources:
            connection = opened.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
            connection.settimeout(TIMEOUT_S)
            try:
                with short_path(run, _file_name(resource)) as address:
                    connection.connect(address)
                connection.send(ticket.encode())
                asked[resource] = connection
            except FileNotFoundError:
                continue
            except OSError:
                results[resource] = "its checks are not running"
        for resource, connection in asked.items():
            try:
                results[resource] = json.loads(connection.recv(MESSAGE_BYTES_MAX))
            except OSError, ValueError:
                results[resource] = "its resource monitor did not answer"
    problems = {resource: failure for resource, failure in results.items() if failure}
    return {"problems": problems, "pending": None in results.values()}

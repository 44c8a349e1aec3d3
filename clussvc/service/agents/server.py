"""Unix socket in the run directory, on which the service answers OCF agents. Only the service's user may connect.

:mod:`clussvc.plugin.sdk.sockets.service_client` describes the framing.
"""

from __future__ import annotations

import contextlib
import os
import socket
import threading
from pathlib import Path
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.sdk.sockets.service_client import DEFERRED_DIRECTORY, INVALID, RETRY_S, SOCKET_NAME, TIMEOUT_S
from clussvc.service.agents.attribute_writer import AttributeWriter
from clussvc.service.agents.requests import AgentRequests
from clussvc.system.syscalls import monotonic_ms

CONNECTIONS_MAX: Final = 512
"""Further clients are disconnected, and try again. Each instance that receives notifications holds one connection."""
REQUEST_BYTES_MAX: Final = 1 << 18
FLUSH_INTERVAL_S: Final = 1.0


class AgentServer:
    """Serves each connection in a thread of its own."""

    def __init__(self, access: ClusterAccess, run: Path) -> None:
        self._run = run
        self._requests = AgentRequests(access, AttributeWriter(access, run / DEFERRED_DIRECTORY, monotonic_ms))
        self._slots = threading.Semaphore(CONNECTIONS_MAX)
        self._stopped = threading.Event()
        self._listener = socket.socket(socket.AF_UNIX)

    def start(self) -> None:
        """Begin to listen. Raises ClusterError(``start-failed``)."""
        try:
            self._listen()
        except OSError as error:
            problem = f"the socket {self._run / SOCKET_NAME} cannot be created: {error_text(error)}"
            raise ClusterError("start-failed", f"{problem}; make its directory writable") from error
        threading.Thread(target=self._accept, name="agents", daemon=True).start()

    def stop(self) -> None:
        """Stop listening."""
        self._stopped.set()
        with self._listener, contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
            (self._run / SOCKET_NAME).unlink()

    def _listen(self) -> None:
        """Replace the socket atomically, because monitors take a missing one to mean that they have no service."""
        self._run.mkdir(mode=0o700, parents=True, exist_ok=True)
        new = self._run / f"{SOCKET_NAME}.new"
        new.unlink(missing_ok=True)
        directory = os.open(self._run, os.O_RDONLY)
        try:
            self._listener.bind(f"/proc/self/fd/{directory}/{new.name}")
        finally:
            os.close(directory)
        new.chmod(0o600)
        self._listener.listen(CONNECTIONS_MAX)
        new.replace(self._run / SOCKET_NAME)
        # A node on which no agent has ever run needs no timer.
        self._listener.settimeout(FLUSH_INTERVAL_S if (self._run / DEFERRED_DIRECTORY).exists() else None)

    def _accept(self) -> None:
        while not self._stopped.is_set():
            try:
                connection, _ = self._listener.accept()
                self._listener.settimeout(FLUSH_INTERVAL_S)
            except TimeoutError:
                with contextlib.suppress(ClusterError):
                    self._requests.catch_up()
            except OSError:
                self._stopped.wait(RETRY_S)
            else:
                if self._slots.acquire(blocking=False):
                    threading.Thread(target=self._serve, args=(connection,), name="agent", daemon=True).start()
                else:
                    connection.close()

    def _serve(self, connection: socket.socket) -> None:
        try:
            with contextlib.suppress(OSError, ClusterError), connection, connection.makefile("rb") as stream:
                connection.settimeout(TIMEOUT_S)
                request = stream.read(REQUEST_BYTES_MAX)
                status, text = INVALID, "the request is too long"
                if len(request) < REQUEST_BYTES_MAX:
                    status, text = self._requests.answer(request.decode(errors="replace").split("\0"))
                connection.sendall(bytes([status]) + text.encode())
        finally:
            self._slots.release()

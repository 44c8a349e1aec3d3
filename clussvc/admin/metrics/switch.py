"""Starts and stops the metrics server on every node when ``cluster /priv MetricsPort=9345`` changes.

Without the property there is no thread or socket, and the library is not imported.
"""

from __future__ import annotations

import logging
import threading
from typing import TYPE_CHECKING

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError

if TYPE_CHECKING:
    from clussvc.admin.metrics.server import MetricsServer

log = logging.getLogger(__name__)

PROPERTY = "MetricsPort"
"""The private cluster property. If it is 0 or unset, metrics are off."""
RETRY_S = 5.0


class MetricsSwitch:
    """Keeps the metrics server in line with the property."""

    def __init__(self, access: ClusterAccess, host: str) -> None:
        self._access = access
        self._host = host
        self._wanted: object = None
        self._superseded = threading.Event()
        """Set when the value that is wanted now is no longer wanted."""
        self._lock = threading.Lock()
        self._server: MetricsServer | None = None
        self.problem = ""
        """Why metrics are not served although they are enabled."""

    def on_config(self, config: Config) -> None:
        """Handle a new configuration without blocking."""
        wanted = next((value for name, value in config.private.items() if name.casefold() == PROPERTY.casefold()), None)
        if wanted != self._wanted:
            self._wanted = wanted
            self._superseded.set()
            self._superseded = threading.Event()
            threading.Thread(target=self._apply, args=(self._superseded,), name="metrics-switch", daemon=True).start()

    def stop(self) -> None:
        """Stop the metrics server."""
        self._wanted = None
        self._superseded.set()
        self._change()

    @property
    def port(self) -> int | None:
        """The port on which metrics are served, or None."""
        return self._server.port if self._server is not None else None

    def _apply(self, superseded: threading.Event) -> None:
        """Apply the property, and try again until the server runs: its port may be freed."""
        self._change()
        while self.problem and not superseded.wait(RETRY_S):
            self._change()

    def _change(self) -> None:
        with self._lock:
            if self._server is not None:
                self._server.stop()
                self._server = None
            try:
                port = _port(self._wanted)
                if port:
                    self._server = self._serve(port)
                    log.info("metrics.served at %s:%s", self._host, port)
                self.problem = ""
            except ClusterError as error:
                if error.message != self.problem:
                    log.warning("metrics.refused: %s", error.message)
                self.problem = error.message

    def _serve(self, port: int) -> MetricsServer:
        from clussvc.admin.metrics.server import MetricsServer

        server = MetricsServer(self._access, self._host, port)
        server.start()
        return server


def _port(wanted: object) -> int:
    text = str(wanted or 0).strip()
    if not text.isdecimal() or len(text) > 5 or int(text) > 65_535:
        raise ClusterError("metrics-port", f"no metrics are served: {PROPERTY} is {text!r}, and must be a port or 0")
    return int(text)

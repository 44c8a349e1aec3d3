"""Serves metrics while the cluster wants it: ``cluster /priv MetricsPort=9345``, on every node, at once.

Without the property there is neither thread nor socket, and the library is not loaded.
"""

from __future__ import annotations

import logging
import threading
from typing import TYPE_CHECKING

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.ports import ClusterAccess

if TYPE_CHECKING:
    from clussvc.metrics.server import MetricsServer

log = logging.getLogger(__name__)

PROPERTY = "MetricsPort"
"""The private property of the cluster; 0 or nothing: off."""


class MetricsSwitch:
    """Follows the property."""

    def __init__(self, access: ClusterAccess, host: str) -> None:
        self._access = access
        self._host = host
        self._wanted: object = None
        self._lock = threading.Lock()
        self._server: MetricsServer | None = None
        self.trouble = ""
        """Why there are no metrics though they are wanted."""

    def follow(self, config: Config) -> None:
        """There is a configuration. Returns at once."""
        wanted = next((value for name, value in config.private.items() if name.casefold() == PROPERTY.casefold()), None)
        if wanted != self._wanted:
            self._wanted = wanted
            threading.Thread(target=self._change, name="metrics-switch", daemon=True).start()

    def stop(self) -> None:
        """Serve nothing any more."""
        self._wanted = None
        self._change()

    @property
    def port(self) -> int | None:
        """Where metrics are served; None: nowhere."""
        return self._server.port if self._server is not None else None

    def _change(self) -> None:
        with self._lock:
            if self._server is not None:
                self._server.stop()
                self._server = None
            self.trouble = ""
            try:
                port = _port(self._wanted)
                if port:
                    self._server = self._serve(port)
                    log.info("metrics.served at %s:%s", self._host, port)
            except ClusterError as error:
                self.trouble = error.message
                log.warning("metrics.refused: %s", error.message)

    def _serve(self, port: int) -> MetricsServer:
        from clussvc.metrics.server import MetricsServer

        server = MetricsServer(self._access, self._host, port)
        server.start()
        return server


def _port(wanted: object) -> int:
    text = str(wanted or 0).strip()
    if not text.isdecimal() or len(text) > 5 or int(text) > 65_535:
        raise ClusterError("metrics-port", f"no metrics are served: {PROPERTY} is {text!r}, and must be a port or 0")
    return int(text)

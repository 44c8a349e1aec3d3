"""Applies the relay log before a promotion."""

from __future__ import annotations

import threading
import time
from typing import Final

from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.replication.upstream import Upstream
from clussvc.resources.types.mariadb.server import demotion
from clussvc.resources.types.mariadb.server.process import Server

READERS_WAIT_S: Final = 1.0
"""How long a promotion lets the locks of readers delay the relay log."""


def drain(upstream: Upstream, server: Server, stopping: threading.Event) -> None:
    """Return once the replica has applied everything that it has received."""
    readers_until_s = time.monotonic() + READERS_WAIT_S
    while not upstream.hold():
        if time.monotonic() > readers_until_s:
            if error := upstream.apply_error() or upstream.missing_backlog():
                raise ClusterError("not-a-candidate", f"the replica cannot apply what it has received: {error}")
            demotion.disconnect_clients(server.control)
        if stopping.wait(0.002):
            raise ClusterError("not-permitted", "the replica is being stopped")

"""Reports to the cluster why this node cannot serve the web console or the metrics, so that status shows it."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Mapping
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import ListenerFault
from clussvc.model.properties.listeners import Listener, listeners_of
from clussvc.service.queries.listeners import Obstacle, certificate_obstacle, port_obstacle
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.updates import ReportListenerFaults

CHECK_S: Final = 5.0
_UNEXPLAINED: Final = Obstacle("its last start has failed", "fix the error that the service log shows")


class ListenerWatch:
    """The watch of one node. Its thread starts once there is something to watch."""

    def __init__(
        self, access: ClusterAccess, node: NodeId, host: str, has_failed: Mapping[str, Callable[[], bool]]
    ) -> None:
        """``has_failed`` has, by the name of each listener, a function that returns whether its last start failed."""
        self._access = access
        self._node = node
        self._host = host
        self._has_failed = has_failed
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None

    def update_config(self, config: Config) -> None:
        """Start the thread if it is needed. Only the core thread calls this."""
        if self._thread is not None:
            return
        own = config.nodes.get(self._node)
        is_watched = any(listener.is_permanent or listener.certificate for listener in listeners_of(config))
        if is_watched or (own is not None and own.listener_faults):
            self._thread = threading.Thread(target=self._watch, name="listener-watch", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Report nothing more."""
        self._stopped.set()

    def _watch(self) -> None:
        while not self._stopped.wait(CHECK_S):
            with contextlib.suppress(ClusterError):  # The next round repeats the report.
                self.report()

    def report(self) -> None:
        """Store this node's faults, if they have changed."""
        config = self._access.config()
        own = config.nodes.get(self._node)
        if own is None or not own.up:
            return
        faults = tuple(filter(None, map(self._fault_of, listeners_of(config))))
        update = ReportListenerFaults(node=self._node, faults=faults)
        if faults != own.listener_faults and allowed_at_level(config, update):
            self._access.execute(update)

    def _fault_of(self, listener: Listener) -> ListenerFault | None:
        obstacle = certificate_obstacle(listener.certificate) if listener.certificate else None
        if obstacle is None and listener.is_permanent and self._has_failed[listener.name]():
            obstacle = port_obstacle(self._host, listener.port) or _UNEXPLAINED
        if obstacle is None:
            return None
        return ListenerFault(listener=listener.name, cause=obstacle.cause, remedy=obstacle.remedy)

"""The sockets of suspended resources that still have data to send. They send it only if the resource resumes."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Sequence
from pathlib import Path

from clussvc.model.ids import ResourceId
from clussvc.system.process.send_queues import SendFilter, SendQueue, destroy


class HeldSockets:
    """The held sockets of one monitor. The filter exists only while there are any. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._queues: dict[ResourceId, Sequence[SendQueue]] = {}
        self._filter: SendFilter | None = None

    def hold(self, resource: ResourceId, queues: Sequence[SendQueue], cgroup: Path) -> None:
        """Keep the sockets from sending, if the kernel allows that. ``cgroup`` contains all those of the monitor."""
        if not queues:
            return
        with self._lock, contextlib.suppress(OSError):
            self._queues[resource] = queues
            self._filter = self._filter or SendFilter(cgroup)
            for queue in queues:
                self._filter.hold(queue)

    def destroy(self, resource: ResourceId) -> None:
        """Discard the data of a resource that is about to be killed."""
        destroy(self._queues.get(resource, ()))
        self.release(resource)

    def release(self, resource: ResourceId) -> None:
        """Let the sockets of a resource send again."""
        with self._lock:
            queues = self._queues.pop(resource, ())
            if self._filter is None:
                return
            for queue in queues:
                self._filter.release(queue)
            if not self._queues:
                self._filter.close()
                self._filter = None

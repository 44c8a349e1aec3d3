"""Background workers of a replica resource. Each implements one feature, such as backups, in a thread of its own."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import ClassVar, Final, Protocol

from clussvc.model.errors import ClusterError, exception_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import Resource, values_of
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql.server.connection import REFUSALS
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import Lineage

_TRANSIENT: Final = frozenset({"no-answer", "not-permitted", "leader-refuses", *REFUSALS})
"""Errors that are normal during a restart or failover."""


class PrimaryServer(Protocol):
    """What the workers need of the server that a replica follows. See ``replication.upstream.Upstream``."""

    def query(self, *queries: str, limit_ms: int = ...) -> str: ...

    def client_conninfo(self) -> str: ...

    def ensure_slot(self) -> str: ...

    def lineage(self) -> Lineage: ...

    def unusable_error(self, problem: str) -> ClusterError: ...


@dataclass(kw_only=True)
class LocalServer:
    """What the workers know about the server on this node."""

    resource: Resource
    layout: ReplicaLayout
    programs: Callable[[], Path]
    upstream: PrimaryServer
    stopping: threading.Event
    is_primary: bool = False
    """As of the follower thread's last poll."""
    is_streaming: bool = False
    """Whether it is a standby that replicates steadily, as of that poll."""
    figures: dict[str, int] = field(default_factory=dict)
    """Measurements for status and metrics, by name."""
    workers: list[Worker] = field(default_factory=list)

    def worker[W: Worker](self, kind: type[W]) -> W:
        """Return the worker of this class."""
        return next(each for each in self.workers if isinstance(each, kind))

    @property
    def values(self) -> dict[str, PropertyValue]:
        """The current private properties."""
        return values_of(self.resource)


class Worker:
    """Base class of the workers. They start before the node has data, and run until the replica stops."""

    properties: ClassVar[tuple[PropertyInfo, ...]] = ()
    """The private properties that the feature adds to the replica. They take effect without a restart."""
    interval_s: float = 1.0

    def __init__(self, server: LocalServer) -> None:
        self.server = server

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterable[str]:
        """Return the problems of the properties that do not depend on the node."""
        return ()

    def prepare(self) -> None:
        """Write files that follow from the properties. Called at the start and after each change."""

    def settings(self) -> Mapping[str, str]:
        """Return server settings that override all configuration files. Called often, from other threads."""
        return {}

    def before_start(self) -> None:
        """Act on the data directory of the stopped server, before each start."""

    def finish(self) -> None:
        """Do the last work when the replica goes offline. The server has stopped."""

    def poll(self) -> None:
        """Do the periodic work. The server may be down. After an error, the call is simply repeated."""

    def start(self) -> None:
        """Start the thread that calls ``poll``."""
        if type(self).poll is not Worker.poll:
            threading.Thread(target=self._run, name=type(self).__name__, daemon=True).start()

    def _run(self) -> None:
        resource, logged = self.server.resource, ""
        while not self.server.stopping.wait(self.interval_s):
            if not resource.may_serve or resource.suspended:
                continue
            try:
                self.poll()
            except Exception as error:  # noqa: BLE001 -- backups must not end silently after one unexpected error
                if getattr(error, "code", "") not in _TRANSIENT and str(error) != logged:
                    logged = str(error)
                    resource.log_warning(f"{type(self).__name__}: {exception_text(error)}")

"""The resource monitors' processes of this node by name: started, commanded and ended without anybody waiting.

A monitor that is told to end may take its time, and the thread that owns the core must not. So each end has a thread of
its own, which ends by itself: after ``stop_ms`` the process is killed. Two processes never share one monitor's folder:
a start that comes while the former one still ends is carried out when that has ended.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Protocol

import structlog

from clussvc.linux.process.cgroups import own_group
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import LoadTypes, MonitorCommand, MonitorDied
from clussvc.resources.monitor.client.connection import MonitorDescriptors

log = structlog.get_logger()


class SupervisedMonitor(Protocol):
    """What is used of a MonitorHost."""

    @property
    def pid(self) -> int | None: ...

    def start(self, tie: MonitorDescriptors | None = None) -> None: ...

    def paused(self) -> AbstractContextManager[MonitorDescriptors | None]: ...

    def send(self, command: MonitorCommand) -> None: ...

    def stop(self, timeout_ms: int) -> bool: ...


class MonitorSupervisor:
    """All monitors of one node. Its methods may be called from one thread only, that of the core."""

    def __init__(
        self, make: Callable[[str], SupervisedMonitor], on_death: Callable[[str, MonitorDied], None], *, stop_ms: int
    ) -> None:
        """``on_death`` is told of a monitor that could not be started, from any thread."""
        self._make = make
        self._on_death = on_death
        self._stop_ms = stop_ms
        self._clients: dict[str, SupervisedMonitor] = {}
        self._lock = threading.Lock()
        self._stopping: set[str] = set()
        self._start_after: set[str] = set()
        self._closed = False
        self._resources: object = None
        self._types: tuple[str, ...] = ()
        self._loaded: dict[str, tuple[int | None, tuple[str, ...]]] = {}
        """Which process of each monitor was told of which types."""

    def update_config(self, config: Config) -> None:
        """Monitors learn which types are used with their next command, at the latest that of their lease. This alone
        may be called from another thread."""
        if config.resources is not self._resources:
            self._resources = config.resources
            self._types = tuple(sorted({each.type for each in config.resources.values()}))

    def start(self, name: str) -> None:
        """Start the monitor, or have it started once the former one of that name has ended; never waits."""
        if not self._clients:
            _warn_if_no_cgroups()
        if name not in self._clients:
            self._clients[name] = self._make(name)
        with self._lock:
            stopping = name in self._stopping
            if stopping:
                self._start_after.add(name)
        if stopping:
            return
        if self._clients[name].pid is None:
            self._start(name)
        else:
            # It was started anew while the news of its predecessor's death was on its way; begin once more.
            self._stop_async(name, then_start=True)

    @contextmanager
    def paused(self) -> Iterator[Mapping[str, MonitorDescriptors]]:
        """Those that can be left to the next process of the service; they report nothing meanwhile."""
        with ExitStack() as stack:
            ties = {name: stack.enter_context(client.paused()) for name, client in self._clients.items()}
            yield {name: tie for name, tie in ties.items() if tie and not self._stopping}

    def resume(self, ties: Mapping[str, MonitorDescriptors]) -> None:
        """These were left by the process before."""
        for name, tie in ties.items():
            self._clients[name] = self._make(name)
            self._clients[name].start(tie)

    def send(self, name: str, command: MonitorCommand) -> None:
        """Hand a command to the monitor, if there is one."""
        client = self._clients.get(name)
        if client is not None:
            client.send(command)
            if (types := self._types) and self._loaded.get(name) != (client.pid, types):
                self._loaded[name] = client.pid, types
                client.send(LoadTypes(names=types))

    def stop(self, name: str) -> None:
        """Have the monitor terminate what it runs and end; returns at once."""
        if name in self._clients:
            self._stop_async(name, then_start=False)

    def close(self) -> None:
        """End all of them and wait for that; nothing is started any more."""
        with self._lock:
            self._closed = True
            self._start_after.clear()
        for client in self._clients.values():
            client.stop(self._stop_ms)

    def pid(self, name: str) -> int | None:
        """The process of that monitor, if it runs."""
        client = self._clients.get(name)
        return client.pid if client is not None else None

    def _start(self, name: str) -> None:
        try:
            self._clients[name].start()
        except ClusterError as error:
            self._on_death(name, MonitorDied(why=error.message))

    def _stop_async(self, name: str, *, then_start: bool) -> None:
        with self._lock:
            (self._start_after.add if then_start else self._start_after.discard)(name)
            if name in self._stopping:
                return
            self._stopping.add(name)
        threading.Thread(target=self._stop, args=(name,), name=f"monitor-end-{name}", daemon=True).start()

    def _stop(self, name: str) -> None:
        if not self._clients[name].stop(self._stop_ms):
            log.warning("monitor.end-forced", monitor=name, because=f"it did not end by itself in {self._stop_ms} ms")
        with self._lock:
            self._stopping.discard(name)
            again = name in self._start_after and not self._closed
            self._start_after.discard(name)
            if again:
                self._start(name)


def _warn_if_no_cgroups() -> None:
    """Say so once when monitors will have to do without control groups."""
    try:
        own_group()
    except ClusterError as error:
        log.warning(
            "monitors.without-groups",
            because=error.message,
            therefore="a process that hides its origin may outlive its resource when a resource monitor dies",
        )

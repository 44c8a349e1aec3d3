"""Supervisor of this node's resource monitor processes: starts, commands and stops them by name without blocking.

A monitor may take a while to stop, and the core thread must not wait for it. Each stop therefore runs in its own
thread, which kills the process after ``stop_ms``. Two processes never share a monitor directory: a start that arrives
while the previous process is stopping is deferred until it has exited.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace
from typing import Protocol

import structlog

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import (
    EverythingTerminated,
    LeaseExtended,
    LoadTypes,
    MonitorCommand,
    MonitorDied,
    MonitorReport,
)
from clussvc.plugin.monitor_link.connection import MonitorDescriptors
from clussvc.system.clock import boottime_lead_ms
from clussvc.system.process.cgroups import own_group

log = structlog.get_logger()


class SupervisedMonitor(Protocol):
    """The part of MonitorClient that the supervisor uses."""

    @property
    def pid(self) -> int | None: ...

    def start(self, descriptors: MonitorDescriptors | None = None) -> None: ...

    def paused(self) -> AbstractContextManager[MonitorDescriptors | None]: ...

    def send(self, command: MonitorCommand) -> None: ...

    def stop(self, timeout_ms: int) -> bool: ...


class MonitorSupervisor:
    """All monitor processes of one node. Call its methods only from the core thread."""

    def __init__(
        self, make: Callable[[str], SupervisedMonitor], on_death: Callable[[str, MonitorDied], None], *, stop_ms: int
    ) -> None:
        """``on_death`` is called, from any thread, for a monitor that could not be started."""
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
        """For each monitor, the process that was last sent a list of types, and that list."""

    def update_config(self, config: Config) -> None:
        """Note the types in use. Monitors receive them with their next command, at the latest the next lease extension.

        This is the only method that may be called from another thread.
        """
        if config.resources is not self._resources:
            self._resources = config.resources
            self._types = tuple(sorted(index_of(config.resources).types))

    def start(self, name: str) -> None:
        """Start a monitor, after its predecessor of the same name has exited. Does not block."""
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
            # It was restarted while the report of its predecessor's death was in transit; restart it again.
            self._stop_async(name, then_start=True)

    @contextmanager
    def paused(self) -> Iterator[Mapping[str, MonitorDescriptors]]:
        """Suspend the monitors' I/O, and yield those that can be handed over in an in-place restart."""
        with ExitStack() as stack:
            monitors = {name: stack.enter_context(client.paused()) for name, client in self._clients.items()}
            yield {name: descriptors for name, descriptors in monitors.items() if descriptors and not self._stopping}

    def resume(self, monitors: Mapping[str, MonitorDescriptors]) -> None:
        """Adopt the monitors handed over by the previous service process."""
        for name, descriptors in monitors.items():
            self._clients[name] = self._make(name)
            self._clients[name].start(descriptors)

    def send(self, name: str, command: MonitorCommand) -> None:
        """Send a command to a monitor, if it exists. Monitors get their times on CLOCK_BOOTTIME."""
        if isinstance(command, LeaseExtended):
            command = replace(command, until_ms=command.until_ms + boottime_lead_ms())
        client = self._clients.get(name)
        if client is not None:
            client.send(command)
            if (types := self._types) and self._loaded.get(name) != (client.pid, types):
                self._loaded[name] = client.pid, types
                client.send(LoadTypes(names=types))

    def stop(self, name: str) -> None:
        """Have a monitor terminate its resources and exit. Does not block."""
        if name in self._clients:
            self._stop_async(name, then_start=False)

    def close(self) -> None:
        """Stop all monitors and wait for them. Nothing is started afterwards."""
        with self._lock:
            self._closed = True
            self._start_after.clear()
        for client in self._clients.values():
            client.stop(self._stop_ms)

    def pid(self, name: str) -> int | None:
        """Return the pid of a monitor, or None if it is not running."""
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
            log.warning("monitor.end-forced", monitor=name, because=f"it did not exit within {self._stop_ms} ms")
        with self._lock:
            self._stopping.discard(name)
            again = name in self._start_after and not self._closed
            self._start_after.discard(name)
            if again:
                self._start(name)


def on_steady_clock(report: MonitorReport) -> MonitorReport:
    """Return a monitor's report with the time that the core reads from it converted to the core's clock."""
    if isinstance(report, EverythingTerminated) and report.suspended_at_ms:
        return replace(report, suspended_at_ms=report.suspended_at_ms - boottime_lead_ms())
    return report


def _warn_if_no_cgroups() -> None:
    """Log a warning if monitors cannot use cgroups."""
    try:
        own_group()
    except ClusterError as error:
        log.warning(
            "monitors.without-groups",
            because=error.message,
            therefore="a process that hides its origin may outlive its resource if a resource monitor crashes",
        )

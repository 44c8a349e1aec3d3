"""Standalone resource monitor, driven synchronously by one thread that sends commands and waits for the reports.

It runs a resource without a cluster, for resource tests. The service has its own loop for monitors.
"""

from __future__ import annotations

import queue
import sys
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Self

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import (
    BringOnline,
    DeadmanFired,
    EverythingTerminated,
    LeaseExtended,
    MonitorCommand,
    MonitorReport,
    MonitorStarted,
    OpenResource,
    ResourceReported,
    ResourceSpec,
    ResumeResource,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.connection import MonitorClient
from clussvc.system.syscalls import boottime_ms

COMMAND: Final = (sys.executable, "-m", "clussvc.service.monitor_main")
LEASE_MS: Final = 10_000


class StandaloneMonitor:
    """Sends commands as the service would. ``wait_s`` is the timeout for a report."""

    def __init__(
        self, directory: Path, *, hang_ms: int = 5_000, command: Sequence[str] = COMMAND, wait_s: float
    ) -> None:
        self.directory = directory
        self.reports: list[MonitorReport] = []
        self._wait_s = wait_s
        self._reports: queue.Queue[MonitorReport] = queue.Queue()
        self.host = MonitorClient(command, directory, self._reports.put, hang_ms=hang_ms)
        self._renewing = threading.Event()
        self._renewer = threading.Thread(target=self._renew, daemon=True)
        self._stopped = threading.Event()

    def start(self, *, lease: bool = True) -> Self:
        """Start the monitor, clean up after its predecessor, and keep its lease renewed."""
        self.host.start()
        self.wait(MonitorStarted)
        self.send(TerminateEverything(ticket=1, why="start"))
        self.wait(EverythingTerminated)
        if lease:
            self.renew_lease()
        return self

    def renew_lease(self) -> None:
        """Extend the lease now, and keep renewing it."""
        self.host.send(LeaseExtended(until_ms=boottime_ms() + LEASE_MS))
        self._renewing.set()
        if not self._renewer.is_alive():
            self._renewer.start()

    def expire_lease(self, *, in_ms: int = 50, budget_ms: int = 0) -> None:
        """Stop renewing the lease and let it expire. ``budget_ms`` replaces the release budget."""
        self._renewing.clear()
        self.host.send(LeaseExtended(until_ms=boottime_ms() + in_ms, budget_ms=budget_ms))

    def suspend(self, *resources: ResourceSpec, budget_ms: int = 0) -> EverythingTerminated:
        """Let the lease expire, and ask the monitor to keep these resources suspended. There is no lease afterwards."""
        self.expire_lease(budget_ms=budget_ms)
        self.wait(DeadmanFired)
        self.send(TerminateEverything(ticket=2, why="the lease expired", keep=tuple(r.resource for r in resources)))
        return self.wait(EverythingTerminated)

    def resume(self, resource: ResourceSpec, epoch: int = 2) -> ResourceReported:
        """Renew the lease, resume the resource, and return the report."""
        self.renew_lease()
        self.send(ResumeResource(resource=resource.resource, epoch=epoch))
        return self.wait_state(resource, ResourceState.ONLINE, ResourceState.FAILED)

    def _renew(self) -> None:
        while not self._stopped.wait(1.0):
            if self._renewing.is_set():
                self.host.send(LeaseExtended(until_ms=boottime_ms() + LEASE_MS))

    def send(self, command: MonitorCommand) -> None:
        """Send one command."""
        self.host.send(command)

    def online(self, resource: ResourceSpec, epoch: int = 1) -> ResourceReported:
        """Open the resource, bring it online, and return the final report."""
        self.send(OpenResource(spec=resource))
        self.send(BringOnline(resource=resource.resource, epoch=epoch))
        return self.wait_state(resource, ResourceState.ONLINE, ResourceState.FAILED)

    def next(self, wanted: Callable[[MonitorReport], bool], limit_s: float | None = None) -> MonitorReport:
        """Return the next matching report, skipping others. Raises ClusterError(``no-report``)."""
        deadline_s = time.monotonic() + (self._wait_s if limit_s is None else limit_s)
        while True:
            try:
                report = self._reports.get(timeout=max(deadline_s - time.monotonic(), 0))
            except queue.Empty:
                raise ClusterError(
                    "no-report", f"the expected report did not arrive; the last reports were {self.reports[-8:]}"
                ) from None
            self.reports.append(report)
            if wanted(report):
                return report

    def wait[R: MonitorReport](self, kind: type[R], when: Callable[[R], bool] = lambda report: True) -> R:
        """Return the next report of this class for which ``when`` is true. Raises like ``next``."""
        found = self.next(lambda report: isinstance(report, kind) and when(report))
        assert isinstance(found, kind)
        return found

    def wait_state(self, resource: ResourceSpec, *states: ResourceState) -> ResourceReported:
        """Return the next report that has the resource in one of these states. Raises like ``next``."""
        return self.wait(
            ResourceReported, lambda report: report.resource == resource.resource and report.state in states
        )

    def stop(self, limit_ms: int = 15_000) -> bool:
        """Stop the monitor. Returns True if it left nothing running."""
        self._stopped.set()
        return self.host.stop(limit_ms)

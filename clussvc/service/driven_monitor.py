"""A resource monitor in the hands of a single thread, which commands it and waits for its reports in their order.

The service has its own loop for that. This is for whoever wants to see one resource at work without a cluster.
"""

from __future__ import annotations

import queue
import sys
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Self, TypeVar

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import (
    BringOnline,
    EverythingTerminated,
    LeaseExtended,
    MonitorCommand,
    MonitorReport,
    MonitorStarted,
    OpenResource,
    ResourceReported,
    ResourceSpec,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from clussvc.resources.monitor.host import MonitorHost
from clussvc.resources.monitor.kernel import boottime_ms

COMMAND: Final = (sys.executable, "-m", "clussvc.service.monitor_main")
LEASE_MS: Final = 10_000

R = TypeVar("R", bound=MonitorReport)


class DrivenMonitor:
    """Sends commands as the service would. ``wait_s`` is how long a report may be awaited."""

    def __init__(self, folder: Path, *, hang_ms: int = 5_000, command: Sequence[str] = COMMAND, wait_s: float) -> None:
        self.folder = folder
        self.seen: list[MonitorReport] = []
        self._wait_s = wait_s
        self._reports: queue.SimpleQueue[MonitorReport] = queue.SimpleQueue()
        self.host = MonitorHost(command, folder, self._reports.put, hang_ms=hang_ms)
        self._feeding = threading.Event()
        self._feeder = threading.Thread(target=self._feed, daemon=True)
        self._over = threading.Event()

    def start(self, *, lease: bool = True) -> Self:
        """Start the monitor, clean up after an earlier one, and feed its deadman from now on."""
        self.host.start()
        self.wait(MonitorStarted)
        self.send(TerminateEverything(ticket=1, why="start"))
        self.wait(EverythingTerminated)
        if lease:
            self.feed()
        return self

    def feed(self) -> None:
        """Extend the lease again and again, starting at once."""
        self.host.send(LeaseExtended(until_ms=boottime_ms() + LEASE_MS))
        self._feeding.set()
        if not self._feeder.is_alive():
            self._feeder.start()

    def starve(self) -> None:
        """Extend the lease no more; it ends now."""
        self._feeding.clear()
        self.host.send(LeaseExtended(until_ms=boottime_ms() + 50))

    def _feed(self) -> None:
        while not self._over.wait(1.0):
            if self._feeding.is_set():
                self.host.send(LeaseExtended(until_ms=boottime_ms() + LEASE_MS))

    def send(self, command: MonitorCommand) -> None:
        """Send one command."""
        self.host.send(command)

    def online(self, resource: ResourceSpec, epoch: int = 1) -> ResourceReported:
        """Open the resource, bring it online, and give the final report of that."""
        self.send(OpenResource(spec=resource))
        self.send(BringOnline(resource=resource.resource, epoch=epoch))
        return self.wait_state(resource, ResourceState.ONLINE, ResourceState.FAILED)

    def next(self, wanted: Callable[[MonitorReport], bool], limit_s: float | None = None) -> MonitorReport:
        """The next report that is wanted; those before it are passed over. Raises ClusterError(``no-report``)."""
        deadline_s = time.monotonic() + (self._wait_s if limit_s is None else limit_s)
        while True:
            try:
                report = self._reports.get(timeout=max(deadline_s - time.monotonic(), 0))
            except queue.Empty:
                raise ClusterError(
                    "no-report", f"what was awaited did not come; the last reports: {self.seen[-8:]}"
                ) from None
            self.seen.append(report)
            if wanted(report):
                return report

    def wait(self, kind: type[R], when: Callable[[R], bool] = lambda report: True) -> R:
        """The next report of that kind for which ``when`` holds. Raises what ``next`` raises."""
        found = self.next(lambda report: isinstance(report, kind) and when(report))
        assert isinstance(found, kind)
        return found

    def wait_state(self, resource: ResourceSpec, *states: ResourceState) -> ResourceReported:
        """The next report that the resource is in one of the states. Raises what ``next`` raises."""
        return self.wait(
            ResourceReported, lambda report: report.resource == resource.resource and report.state in states
        )

    def stop(self, limit_ms: int = 15_000) -> bool:
        """End the monitor; True: it has left nothing running."""
        self._over.set()
        return self.host.stop(limit_ms)

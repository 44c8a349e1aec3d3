"""Starts and stops the resource monitors for the core, and passes their reports to it."""

from __future__ import annotations

import sys
from collections.abc import Callable

from clussvc.core.actions import (
    CommandMonitor,
    StartMonitor,
    StopMonitor,
)
from clussvc.core.events import (
    MonitorReported,
)
from clussvc.migrations.monitors import for_any_monitor
from clussvc.migrations.sentences.translation import with_texts_read
from clussvc.model.errors import error_text
from clussvc.model.monitor_messages import MonitorDied, MonitorReport
from clussvc.model.settings import Timing
from clussvc.monitor.client.leftovers import release_leftovers
from clussvc.monitor.client.supervisor import MonitorSupervisor, on_steady_clock
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, mark_clean, mark_dirty, monitor_directory
from clussvc.plugin.monitor_link.connection import MonitorClient, OutsideRelease
from clussvc.service.runtime import Runtime
from clussvc.setup.node_config import NodeConfig

MONITOR_STOP_MS = 5_000


class Monitors:
    """The monitors' supervisor, their command line, and the dirty markers that outlive a crash."""

    def __init__(
        self,
        file: NodeConfig,
        runtime: Runtime,
        *,
        timing: Callable[[], Timing],
        uses_sysrq: Callable[[], bool],
        inherits: bool,
    ) -> None:
        """``inherits`` means that the service has restarted in place, so that its monitors may run release 0.5.0."""
        self._inherits = inherits
        self._node_config = file
        self._runtime = runtime
        self._timing = timing
        self._uses_sysrq = uses_sysrq
        self.supervisor = MonitorSupervisor(self._make_client, self._handle_report, stop_ms=MONITOR_STOP_MS)

    def start_monitor(self, action: StartMonitor) -> None:
        """Mark a monitor as dirty, and then start it."""
        try:
            mark_dirty(self._node_config.run, action.monitor)
        except OSError as error:
            self._handle_report(
                action.monitor, MonitorDied(why=f"its directory cannot be written: {error_text(error)}")
            )
            return
        self.supervisor.start(action.monitor)

    def send(self, action: CommandMonitor) -> None:
        """Send a command to a monitor."""
        self.supervisor.send(action.monitor, for_any_monitor(action.command) if self._inherits else action.command)

    def stop_monitor(self, action: StopMonitor) -> None:
        """Mark a monitor as clean, and then stop it."""
        mark_clean(self._node_config.run, action.monitor)
        self.supervisor.stop(action.monitor)

    def mark_all_clean(self) -> None:
        """Record that the next start has nothing to clean up. Only for a node that holds no resource."""
        for name in dirty_monitors(self._node_config.run):
            mark_clean(self._node_config.run, name)

    def _make_client(self, name: str) -> MonitorClient:
        file = self._node_config
        return MonitorClient(
            (
                *(sys.executable, "-m", "clussvc.service.monitor_main"),
                *("--parallel-starts", str(file.parallel_starts)),
                *("--key-file", str(file.keys / "heartbeat.key")),
                *("--admin-socket", str(file.socket)),
                *("--release-budget", str(self._timing().release_budget_ms)),
                *(arg for means in file.self_fence for arg in ("--self-fence", means)),
            ),
            monitor_directory(file.run, name),
            lambda report: self._handle_report(name, report),
            release=OutsideRelease(
                make_harmless=release_leftovers,
                report=lambda report: self._runtime.inbox.put(MonitorReported(monitor=name, report=report)),
            ),
            uses_sysrq=self._uses_sysrq,
        )

    def _handle_report(self, name: str, report: MonitorReport) -> None:
        if self._inherits:
            report = with_texts_read(report)
        redacted = self._runtime.secrets.report(on_steady_clock(report))
        self._runtime.inbox.put(MonitorReported(monitor=name, report=redacted))

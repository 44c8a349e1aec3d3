"""Both ends of an in-place restart: handing the running node over, and resuming it.

:mod:`clussvc.service.hot_restart` has the protocol, and decides whether a restart is wanted and possible.
"""

from __future__ import annotations

import structlog

from clussvc.model.errors import ClusterError, error_text
from clussvc.monitor.client.supervisor import MonitorSupervisor
from clussvc.service.hot_restart import Handover, HotRestart, hand_over
from clussvc.service.runtime import Runtime, die
from clussvc.service.wiring.network import Network
from clussvc.system.process.installation import InstalledFiles

log = structlog.get_logger()


class Restarter:
    """Moves the state of the core, the monitors and the heartbeats to the next process. Runs in the core thread."""

    def __init__(
        self, requests: HotRestart, runtime: Runtime, monitors: MonitorSupervisor, network: Network, *, boot: int
    ) -> None:
        self._requests = requests
        self._runtime = runtime
        self._monitors = monitors
        self._network = network
        self._boot = boot

    def resume(self, handover: Handover, files: InstalledFiles) -> None:
        """Continue where the previous process stopped. Must be called before anything is started."""
        self._runtime.core.resume(handover.estate)
        self._monitors.resume(handover.ties)
        files.watch_release(handover.monitors_release)
        log.info("service.resumed", incarnation=handover.estate.incarnation)

    def restart_if_idle(self) -> None:
        """Restart in place, if that was requested and the node is idle. Must be called between two turns."""
        if not self._requests.wanted:
            return
        with self._monitors.paused() as monitors:
            restart_state = self._runtime.core.restart_state(self._runtime.clock.now_ms())
            if isinstance(restart_state, str):
                self._requests.wait_reason = restart_state
                return
            self._requests.wait_reason = "its resource monitors are busy"
            if not self._runtime.inbox.is_empty:
                return
            if set(monitors) != {state.name for state in restart_state.monitors.states}:
                return
            log.info("service.restarts")
            self._runtime.close_history()
            self._network.native.stop()
            handover = Handover(
                boot=self._boot,
                heartbeats=self._network.heartbeats_sent(),
                estate=restart_state,
                ties=monitors,
                monitors_release=self._requests.monitors_release,
            )
            try:
                hand_over(handover)
            except (OSError, ClusterError) as error:
                die(f"the installed program cannot take over: {error_text(error)}")

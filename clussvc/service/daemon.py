"""The cluster service daemon: the order in which its parts start, learn of changes and stop.

:mod:`clussvc.service.wiring` has the parts, and :mod:`clussvc.service.runtime` the main loop. The service runs in the
foreground and does not use sd_notify or socket activation.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

import structlog

from clussvc.core.events import (
    Committed,
    ConfigInstalled,
)
from clussvc.model.config import Config
from clussvc.model.states import NodePhase
from clussvc.service.hot_restart import Handover
from clussvc.service.start_flags import StartFlags
from clussvc.service.wiring.actions import action_handlers
from clussvc.service.wiring.parts import Parts
from clussvc.setup.bootstrap import Bootstrap, read_bootstrap
from clussvc.setup.clone_check import refuse_clone
from clussvc.setup.forced_start import read_stored
from clussvc.setup.launcher import is_outside_unit
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import refuse_outdated
from clussvc.state.updates import AddJoinToken
from clussvc.system.process.procfs import machine_up_ms

log = structlog.get_logger()


class ClusterService:
    """One complete node. The thread that calls :meth:`serve` starts it, runs its core, and stops it."""

    def __init__(
        self,
        config_path: Path,
        file: NodeConfig,
        bootstrap: Bootstrap,
        flags: StartFlags,
        *,
        lost_log: str,
        handover: Handover | None,
    ) -> None:
        """Open all adapters without sending or starting anything. Raises ClusterError.

        ``file`` was read from ``config_path``. ``lost_log`` is the reason why this node's replicated log is unusable,
        if it has to wait for a new one.
        """
        self._config_path = config_path
        self._node_config = file
        self._is_observer = bool(flags.observer_flag)
        self.forces_quorum = False
        """Whether the service has stopped in order to force quorum on this node alone."""
        self.was_signalled = False
        self._parts = Parts(
            config_path,
            file,
            bootstrap,
            flags,
            lost_log=lost_log,
            handover=handover,
            force_quorum=self._stop_to_force_quorum,
        )
        self._runtime = self._parts.runtime
        self._runtime.register_handlers(action_handlers(self._parts, is_observer=self._is_observer))
        self._runtime.register_hooks(
            on_applied=self._handle_applied,
            on_config=self._follow_config,
            between_turns=self._parts.restarter.restart_if_idle,
        )

    def serve(self, on_started: Callable[[str], None]) -> str:
        """Run until the service stops, and return the reason. Raises ClusterError if it cannot start.

        ``on_started`` gets a sentence on what keeps the node out of the cluster, or an empty string.
        """
        parts = self._parts
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._handle_stop_signal)
        self._start()
        log.info("service.started", pid=os.getpid(), machine_up_ms=machine_up_ms(), local_time=time.strftime("%FT%T%z"))
        stays_out = parts.replicated_log.lost_reason or self._is_observer
        on_started(f"Note that {parts.replicated_log.manager.problem}." if stays_out else "")
        try:
            self._runtime.run()
        finally:
            self._stop()
        if self._runtime.core.holds_nothing:
            parts.monitors.mark_all_clean()
        return self._runtime.stopped_because

    @property
    def needs_conversion(self) -> bool:
        """Whether the service has stopped because its log has delivered an earlier format."""
        return self._parts.replicated_log.needs_conversion

    @property
    def evicted_because(self) -> str:
        """A description of this node's eviction, if the service has stopped for that; otherwise empty."""
        return self._parts.guard.evicted_because

    def node_name(self) -> str:
        """Return this node's name in the latest configuration. Raises ClusterError if there is none."""
        return self._runtime.config().node_name(self._runtime.node_id())

    # --- Start --------------------------------------------------------------------------------------------------------

    def _start(self) -> None:
        parts = self._parts
        core = self._runtime.core
        parts.priority.raise_for_start(parts.timing)
        if self._is_observer:
            # Stay off the network: the other nodes would admit a reachable node and give it groups.
            parts.shortcomings.collect(parts.replicated_log.manager.problem)
        else:
            self._start_participating()
        if is_outside_unit(self._config_path):
            parts.backend.outside_unit = True
            parts.shortcomings.collect(
                "the service runs outside its systemd unit, so nothing restarts it after a failure"
            )
        self_fencing_problems = parts.fencing.self_fencing.open(core.config, parts.timing)
        parts.shortcomings.collect(*self_fencing_problems)
        parts.shortcomings.log_all()
        parts.replicated_log.start()
        parts.data.watch.start()
        parts.gap_filler.start()
        parts.sampler.start()
        parts.administration.start()
        parts.agents.start()
        parts.balancers.start()
        config = core.config
        if config is not None:
            parts.administration.metrics.on_config(config)
            parts.connections.update_config(config)
            parts.administration.use_stored_config(config)
            parts.guard.check_config(config)
            self._follow_alert_settings(config)

    def _start_participating(self) -> None:
        """Start the network, and the workers that only a node which takes part in the cluster needs."""
        parts = self._parts
        parts.network.start()
        parts.credentials.certificates.start()
        parts.health_probe.start()
        parts.types.start()
        parts.replicated_log.disk_eraser.start()
        parts.second_copies.start(self._runtime.core.config)
        parts.network.announcer.start()
        parts.permits.start()
        parts.host_commands.start()
        parts.forced_quorum.start()
        if reason := parts.network.heartbeats.without_realtime:
            parts.shortcomings.collect(
                f"the heartbeat thread has no real-time priority ({reason}), so a busy machine may make the node look"
                " dead; give the service CAP_SYS_NICE"
            )
        if parts.replicated_log.lost_reason:
            log.warning("service.shortcoming", because=parts.replicated_log.manager.problem)

    # --- Run ----------------------------------------------------------------------------------------------------------

    def _handle_applied(self, event: Committed | ConfigInstalled) -> None:
        """Inform the parts that must see every log entry."""
        parts = self._parts
        if isinstance(event, ConfigInstalled) or any(record.name == "node.up" for record in event.records):
            parts.gap_filler.wake()
        update = event.proposal.update if isinstance(event, Committed) and event.refusal is None else None
        parts.administration.console.sessions.on_config(event.config, update)
        if isinstance(update, AddJoinToken) and self._runtime.core_view.phase is NodePhase.MEMBER:
            parts.join_handler.track_token(update)
        parts.guard.check_config(event.config)

    def _follow_config(self, config: Config) -> None:
        """Inform the parts that need only the newest configuration."""
        parts = self._parts
        parts.fencing.self_fencing.update_config(config)
        parts.types.update_config(config)
        parts.second_copies.update_config(config)
        parts.permits.update_config(self._runtime.applied_index, config)
        parts.balancers.update_config(config)
        parts.monitors.supervisor.update_config(config)
        parts.connections.update_config(config)
        parts.administration.update_config(config)
        self._follow_alert_settings(config)

    def _follow_alert_settings(self, config: Config) -> None:
        if not self._is_observer:
            self._parts.records.alerts.update_config(config)

    # --- Stop ---------------------------------------------------------------------------------------------------------

    def _handle_stop_signal(self, *_: object) -> None:
        self.was_signalled = True
        self._runtime.stop_service()

    def _stop_to_force_quorum(self) -> None:
        refuse_outdated(self._node_config)
        refuse_clone(self._node_config)
        read_stored(self._node_config, read_bootstrap(self._node_config))
        self.forces_quorum = True
        self._runtime.stop_service()

    def _stop(self) -> None:
        """Stop every part, after the main loop has ended."""
        parts = self._parts
        parts.records.alerts.stop()
        parts.forced_quorum.stop()
        parts.data.watch.stop()
        parts.gap_filler.stop()
        parts.sampler.stop()
        parts.host_commands.stop()
        parts.administration.stop()
        parts.balancers.stop()
        parts.connections.stop()
        parts.monitors.supervisor.close()
        parts.agents.stop()
        parts.fencing.stop()
        parts.replicated_log.stop()
        parts.witness.stop()
        parts.health_probe.stop()
        parts.types.stop()
        parts.replicated_log.disk_eraser.stop()
        parts.second_copies.stop()
        parts.types.close_inspectors()
        parts.network.announcer.stop()
        parts.permits.stop()
        parts.network.presence.stop()
        parts.network.interfaces.stop()
        parts.credentials.certificates.stop()
        parts.network.streams.stop()
        parts.network.heartbeats.stop()
        parts.data.close()

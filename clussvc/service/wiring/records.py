"""Sends the core's records to the service log and the notification hooks."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from clussvc.core.actions import (
    LogRecord,
)
from clussvc.model.facts.alerts import ServiceTrouble
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry
from clussvc.model.states import NodePhase
from clussvc.model.view import LiveView
from clussvc.service.runtime import Runtime
from clussvc.service.start_flags import GROUP_EVENTS, StartFlags
from clussvc.service.workers.alerts import AlertWorker
from clussvc.service.workers.health_probe import HealthProber
from clussvc.service.workers.notifications import Notifier
from clussvc.state.updates import ReportNodeFault
from clussvc.system.service_log.log import record_to_log


class Records:
    """Routes the records of the replicated log and those of this node."""

    def __init__(
        self,
        runtime: Runtime,
        flags: StartFlags,
        health_probe: HealthProber,
        full_view: Callable[[], LiveView],
        run: Path,
    ) -> None:
        self._runtime = runtime
        self._flags = flags
        self._health_probe = health_probe
        self._admitted_cursor = 0
        self.notifier = Notifier(self.report_problem)
        self.alerts = AlertWorker(runtime, self.notifier, full_view, run)

    def log_entry(self, entry: HistoryEntry) -> None:
        """Log a record of the replicated log. Every node sees it, so only the coordinator is its sender."""
        if self._flags.nogroupinfoevtlogging and entry.record.name in GROUP_EVENTS:
            return
        record_to_log(entry.record, cursor=entry.cursor, at_ms=entry.at_ms, was_missed=self._was_missed(entry))
        core = self._runtime.core
        if core.config is not None and core.phase is NodePhase.MEMBER:
            self.notifier.submit(core.config, entry, is_sender=core.is_coordinator)
            self.alerts.add_event(entry)

    def _was_missed(self, entry: HistoryEntry) -> bool:
        """Return whether the node catches up with this event. Its line may be written after the admission."""
        if self._runtime.core.phase is not NodePhase.MEMBER:
            return True
        return entry.cursor < self._admitted_cursor

    def log_local(self, action: LogRecord) -> None:
        """Log a record that only this node has."""
        record = self._runtime.secrets.record(action.record)
        record_to_log(record)
        if record.name == "node.admitted":
            self._admitted_cursor = self._runtime.core.index * RECORDS_PER_ENTRY_MAX
        if record.name in ("node.releasing", "node.admitted"):
            self._health_probe.record_now()
        config = self._runtime.core.config
        if config is not None:
            entry = HistoryEntry(cursor=0, at_ms=self._runtime.clock.wall_ms(), record=record)
            self.notifier.submit(config, entry, is_sender=True)
            self.alerts.add_event(entry)

    def report_problem(self, problem: str) -> None:
        """Add a warning about this node to the event history, if the node has quorum."""
        node = self._runtime.node_id()
        name = self._runtime.config().node_name(node)
        self._runtime.execute(ReportNodeFault(node=node, because=ServiceTrouble(node=name, problem=problem)))

"""What one resource reports to the service, at a limited rate. ``NoticeLimiter`` has its warnings and events."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.facts.fact import Fact
from clussvc.model.facts.resources.details import Drained, Waiting
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    KILLED_KEY,
    LogLevel,
    PropertyValue,
    WarningChanged,
)
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL, PROTECTED, PROTECTION_KEY, UNPROTECTED
from clussvc.model.resources.replicas import PROMOTION_SCORE_MAX, STATUS_TEXT_MAX, ReplicaStatus, WalPosition
from clussvc.monitor.handle.sink import HandleSink
from clussvc.monitor.isolation import arguments
from clussvc.monitor.isolation.rate_limit import RateLimit
from clussvc.monitor.notices import one_line
from clussvc.plugin.masking import head
from clussvc.plugin.sdk.property_bag import plain_text


class Reporter:
    """Log lines and progress reports are dropped if they come too fast. Other reports delay their caller instead."""

    def __init__(self, resource: ResourceId, sink: HandleSink) -> None:
        self._resource = resource
        self._sink = sink
        self._log_limit = RateLimit()
        self._progress_limit = RateLimit()
        self._change_limit = RateLimit()
        self._dropped_lines = 0
        self._checkpoint: int | None = None
        self._busy_count = 0
        self._killed_in_run = -1
        self._disk_protection = ""
        """A report that waits for the functional level that can store it."""

    def begin_run(self) -> None:
        """Forget the progress of the previous run."""
        self._checkpoint = None

    def pace(self) -> None:
        """Count a report that must not be lost, and delay the caller if it is too fast."""
        self._change_limit.pace()

    def log(self, level: LogLevel, text: str) -> None:
        """Write to the service log."""
        if not self._log_limit.allows():
            self._dropped_lines += 1
            return
        dropped, self._dropped_lines = self._dropped_lines, 0
        note = f" ({dropped} earlier lines were dropped because the resource logs too fast)" if dropped else ""
        self._sink.logged(self._resource, level, plain_text(text) + note)

    def report_progress(self, checkpoint: int) -> None:
        """Report a checkpoint of a pending resource, unless it repeats the last one."""
        if checkpoint != self._checkpoint:
            self._checkpoint = checkpoint
            self._progress(checkpoint)

    def still_busy(self) -> None:
        """Restart the pending timeout."""
        self._busy_count += 1
        self._progress(self._busy_count)

    def _progress(self, checkpoint: int) -> None:
        if self._progress_limit.allows():
            self._sink.progressed(self._resource, f"checkpoint {plain_text(checkpoint)}")

    def report_waiting(self, subject: str) -> None:
        """Report what a start is waiting for."""
        if self._progress_limit.allows():
            self._sink.progressed(self._resource, Waiting(subject=one_line(subject)))

    def report_drained(self) -> None:
        """Report that a stopping resource no longer needs the others of its group."""
        self._sink.progressed(self._resource, Drained())

    def report_failure(self, run: int, why: str) -> None:
        """Report that the run with this number has failed."""
        self._sink.failed(self._resource, run, plain_text(why))
        self._change_limit.pace()

    def report_kill(self, run: int, text: str) -> None:
        """Report that a planned stop had to kill the resource, once for each run."""
        if self._killed_in_run != run:
            self._killed_in_run = run
            self._sink.noticed(WarningChanged(resource=self._resource, key=KILLED_KEY, text=text))

    def report_property(self, name: str, value: PropertyValue | None) -> None:
        """Report that the resource has set or removed a private property."""
        self._sink.property_changed(self._resource, name, value)
        self._change_limit.pace()

    def report_standings(self, standings: Iterable[ReplicaStatus], position: WalPosition | None, term: int) -> None:
        """Report the status of a primary's replicas, within the limits of a log entry."""
        given = tuple(standings)
        bounded = (
            replace(
                status,
                fitness=max(-PROMOTION_SCORE_MAX, min(int(status.fitness), PROMOTION_SCORE_MAX)),
                words=head(plain_text(status.words), STATUS_TEXT_MAX),
            )
            for status in given
        )
        checked = arguments.sendable("standings", tuple(bounded), tuple[ReplicaStatus, ...])
        self._sink.report_replica_status(
            self._resource,
            tuple(map(_with_fact, checked, given, strict=True)),
            arguments.sendable("position", position, WalPosition | None),
            arguments.sendable("term", term, int),
        )
        self._change_limit.pace()

    def note_disk_protection(self, protected: bool) -> None:
        """Record whether the resource's disk is protected, for ``send_disk_protection``."""
        self._disk_protection = PROTECTED if protected else UNPROTECTED

    def send_disk_protection(self, level: int) -> None:
        """Send the waiting report, if there is one and this functional level can store it."""
        if level < FENCE_WAIT_LEVEL:
            return
        text, self._disk_protection = self._disk_protection, ""
        if text:
            self._sink.noticed(WarningChanged(resource=self._resource, key=PROTECTION_KEY, text=text))


def _with_fact(checked: ReplicaStatus, given: ReplicaStatus) -> ReplicaStatus:
    """Restore the fact of a status, whose text has been made safe to send."""
    return replace(checked, words=given.words.with_text(checked.words)) if isinstance(given.words, Fact) else checked

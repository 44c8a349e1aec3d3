"""Event log entries, counters, and the convergence history (``nlb display``) of an NLB host."""

from __future__ import annotations

from collections import Counter, deque

from clussvc.model.facts.fact import Fact
from clussvc.model.facts.groups.farms import FramesRefused, HostsMisconfigured
from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.protocol.heartbeat import FrameRefusal
from clussvc.nlb.protocol.messages import HistoryLine, LogEvent, NlbAction
from clussvc.nlb.protocol.misconfiguration import Misconfiguration

HISTORY_MAX = 64


class EventRecorder:
    """Collects the output of one host's convergence machine. Log events are queued in order with its other actions."""

    def __init__(self) -> None:
        self.counters: Counter[str] = Counter()
        self.history: deque[HistoryLine] = deque(maxlen=HISTORY_MAX)
        self.findings: tuple[Misconfiguration, ...] = ()
        """The current misconfigurations between this host and others."""
        self._found_ms: dict[str, int | None] = {}
        """When each finding first appeared, or None once it has been logged."""
        self._actions: list[NlbAction] = []

    def emit(self, action: NlbAction) -> None:
        """Append an action to the queue."""
        self._actions.append(action)

    def take_actions(self) -> tuple[NlbAction, ...]:
        """Remove and return all queued actions."""
        actions, self._actions = tuple(self._actions), []
        return actions

    def log_event(self, event_id: int, message: Fact, severity: Severity = Severity.INFORMATION) -> None:
        """Queue an event for the log."""
        name = ".".join(message.code.split(".")[:2])
        self.emit(LogEvent(event_id=event_id, name=name, message=message, severity=severity))

    def add_history(self, now_ms: int, state: str, generation: int, hosts: tuple[HostId, ...], because: str) -> None:
        """Add a convergence step to the history."""
        self.history.append(HistoryLine(at_ms=now_ms, state=state, generation=generation, hosts=hosts, because=because))

    # --- misconfigurations ------------------------------------------------------------------------------------------

    def set_findings(self, findings: tuple[Misconfiguration, ...], now_ms: int, *, lasting_ms: int) -> None:
        """Store the findings, and log those that have lasted for ``lasting_ms``.

        The delay hides the short period in which hosts differ while a configuration change propagates.
        """
        self.findings = findings
        if not findings:
            self._found_ms.clear()
            return
        self._found_ms = {finding.message: self._found_ms.get(finding.message, now_ms) for finding in findings}
        for finding in findings:
            since_ms = self._found_ms[finding.message]
            if since_ms is not None and now_ms - since_ms >= lasting_ms:
                self._found_ms[finding.message] = None
                self.log_event(finding.event_id, HostsMisconfigured(finding=finding.message), Severity.ERROR)

    @property
    def found_ms(self) -> list[int]:
        """The start times of the findings that have not been logged yet."""
        return [since_ms for since_ms in self._found_ms.values() if since_ms is not None]

    def count_refused(self, me: HostId, reason: FrameRefusal) -> None:
        """Count a refused frame, and log the first one of each kind."""
        name = f"frames refused: {reason.value}"
        self.counters[name] += 1
        if self.counters[name] == 1 and reason is not FrameRefusal.LENGTH:
            self.log_event(0, FramesRefused(host=me, kind=reason.value), Severity.WARNING)

"""What a load-balancing host tells: events for the log, a short history for ``nlb display``, and counters."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable

from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.heartbeat import Refused
from clussvc.nlb.messages import Action, HistoryLine, Note
from clussvc.nlb.misconfiguration import Misconfiguration

HISTORY_MAX = 64


def name_hosts(hosts: Iterable[HostId]) -> str:
    """``host 2``, ``hosts 1, 2``."""
    numbers = sorted(hosts)
    return f"host{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"


class Chronicle:
    """Of one host. Notes are among the actions of its convergence machine, in their order."""

    def __init__(self) -> None:
        self.counters: Counter[str] = Counter()
        self.history: deque[HistoryLine] = deque(maxlen=HISTORY_MAX)
        self.findings: tuple[Misconfiguration, ...] = ()
        """What is wrong now between this host and others."""
        self._found_ms: dict[str, int | None] = {}
        """Since when each finding lasts; None once it has been noted."""
        self._actions: list[Action] = []

    def do(self, action: Action) -> None:
        """To be done after everything else."""
        self._actions.append(action)

    def take(self) -> tuple[Action, ...]:
        """All actions, and forget them."""
        actions, self._actions = tuple(self._actions), []
        return actions

    def note(self, event_id: int, name: str, message: str, severity: Severity = Severity.INFORMATION) -> None:
        """An event for the log."""
        self.do(Note(event_id=event_id, name=name, message=message, severity=severity))

    def remember(self, now_ms: int, state: str, generation: int, hosts: tuple[HostId, ...], because: str) -> None:
        """A step of convergence."""
        self.history.append(HistoryLine(at_ms=now_ms, state=state, generation=generation, hosts=hosts, because=because))

    # --- misconfigurations ------------------------------------------------------------------------------------------

    def find(self, findings: tuple[Misconfiguration, ...], now_ms: int, *, lasting_ms: int) -> None:
        """Notes what has been wrong for so long; a change that spreads makes hosts differ for a moment."""
        self.findings = findings
        if not findings:
            self._found_ms.clear()
            return
        self._found_ms = {finding.message: self._found_ms.get(finding.message, now_ms) for finding in findings}
        for finding in findings:
            since_ms = self._found_ms[finding.message]
            if since_ms is not None and now_ms - since_ms >= lasting_ms:
                self._found_ms[finding.message] = None
                self.note(finding.event_id, "nlb.misconfigured", finding.message, Severity.ERROR)

    @property
    def found_ms(self) -> list[int]:
        """Since when each finding lasts that was not noted yet."""
        return [since_ms for since_ms in self._found_ms.values() if since_ms is not None]

    def refuse(self, me: HostId, reason: Refused) -> None:
        """Counts what was not believed, and tells of the first of its kind."""
        name = f"frames refused: {reason.value}"
        self.counters[name] += 1
        if self.counters[name] == 1 and reason is not Refused.LENGTH:
            self.note(
                0,
                "nlb.refused",
                f"Host {me} refuses load-balancing frames ({reason.value}); more of the kind are counted only.",
                Severity.WARNING,
            )

"""What a node knows about a time in which it was out of touch with the others."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_time
from clussvc.model.user_input.phrases import joined


class OutOfServiceNow(Fact, code="out-of-service-now"):
    """The contacted node is out of service. Its outage is recorded only when it has rejoined."""

    node: str
    since_ms: int
    running: tuple[str, ...]
    """The parallel groups whose instances it runs without quorum."""
    because: Text

    def wording(self) -> str:
        running = f"only {joined(self.running)}" if self.running else "no groups"
        return f"{self.node} has run {running} since {format_time(self.since_ms)}, because {self.because}"


class EventsMissed(Fact, code="history.gap"):
    """The node has installed a snapshot, and lacks the events that led to it."""

    def wording(self) -> str:
        return "This node has missed events up to here; other nodes may have them."

"""What a node reports about its own access to the quorum disk or the witness."""

from __future__ import annotations

from typing import Final

from clussvc.global_update.forms import allowed
from clussvc.global_update.update import ReportQuorumAccess, TellTrouble
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.reports import Severity

REPORT_PAUSE_MS: Final = 10_000
"""Minimum time between two reports of a problem, so that an unreliable device does not flood the event history."""
TROUBLE_LENGTH_MAX: Final = 1_000

Notice = tuple[str, str, int, Severity]
"""Name, message, number and severity of an event for this node's own log."""


class QuorumAccess:
    """The state of one node. Times are on its own clock."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self.disk_trouble: str | None = None
        """Why this node cannot use the quorum disk; empty if it can; None if that has not been checked."""
        self._next_report_ms = 0
        self._reported = ""

    def disk_seen(self, trouble: str, name: str) -> Notice | None:
        """Record the result of a check by the node called ``name``, and return the event for a change."""
        before, self.disk_trouble = self.disk_trouble, trouble
        if trouble and not before:
            return "quorum.disk-lost", f"{self.disk_advice(name)}.", 1034, Severity.ERROR
        if before and not trouble:
            return "quorum.disk-reached", f"{name} can use the quorum disk again.", 0, Severity.INFORMATION
        return None

    def disk_advice(self, name: str) -> str:
        """The problem with the disk and its remedy, without a full stop."""
        problem = f"{name} cannot use the quorum disk: {self.disk_trouble}"
        if "/forcequorum" in problem:
            return problem
        return (
            f"{problem}. If no node can use it any more, stop the service on all nodes and start this one with"
            f" 'clussvc run /forcequorum:{name}'"
        )

    def to_report(
        self, config: Config, witness_trouble: str | None, now_ms: int
    ) -> ReportQuorumAccess | TellTrouble | None:
        """The update that tells the cluster of a change. Below functional level 2 it is only an event."""
        me = config.nodes.get(self._node)
        trouble = ((self.disk_trouble if config.quorum.on_disk else witness_trouble) or "")[:TROUBLE_LENGTH_MAX]
        stored = config.level >= 2
        if me is None or trouble == (me.quorum_trouble if stored else self._reported):
            return None
        if trouble and now_ms < self._next_report_ms:
            return None
        self._reported = trouble
        if trouble:
            self._next_report_ms = now_ms + REPORT_PAUSE_MS
        if stored:
            return ReportQuorumAccess(node=me.id, trouble=trouble)
        event = TellTrouble(node=me.id, because=f"{me.name} cannot use {config.quorum_device_in_words}: {trouble}")
        return event if trouble and allowed(config, event) else None

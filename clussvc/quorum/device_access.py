"""Reports on this node's access to the quorum disk or the witness."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import bounded, is_same_report
from clussvc.model.facts.nodes.devices import DiskUnusable
from clussvc.model.facts.nodes.quorum import DiskOutOfReach, DiskReached
from clussvc.model.ids import NodeId
from clussvc.model.reports import Severity
from clussvc.state.updates import ReportQuorumAccess

REPORT_PAUSE_MS: Final = 10_000
"""Minimum time between two reports of a problem, so that an unreliable device does not flood the event history."""
PROBLEM_LENGTH_MAX: Final = 1_000

LogEvent = tuple[str, str, int, Severity]
"""Name, message, number and severity of an event for this node's service log."""


class QuorumAccess:
    """Device access state of one node. Times are on the node's own clock."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self.disk_problem: str | None = None
        """Why this node cannot use the quorum disk; empty if it can; None if that has not been checked."""
        self.path_problem = ""
        """What is wrong with this node's paths to a multipath quorum disk."""
        self._next_report_ms = 0

    def record_disk_check(self, problem: str, name: str) -> LogEvent | None:
        """Record the result of a check by the node called ``name``, and return the event for a change."""
        before, self.disk_problem = self.disk_problem, problem
        if problem and not before:
            message = DiskOutOfReach(problem=DiskUnusable(node=name, problem=problem))
            return message.code, message, 1034, Severity.ERROR
        if before and not problem:
            return "quorum.disk-reached", DiskReached(node=name), 0, Severity.INFORMATION
        return None

    def to_report(self, config: Config, witness_problem: str | None, now_ms: int) -> ReportQuorumAccess | None:
        """Return the update that reports a change, if one is due."""
        me = config.nodes.get(self._node)
        problem = bounded((self.disk_problem if config.quorum.on_disk else witness_problem) or "", PROBLEM_LENGTH_MAX)
        if me is None:
            return None
        paths = bounded(self.path_problem, PROBLEM_LENGTH_MAX) if config.quorum.on_disk else ""
        if is_same_report((problem, paths), (me.quorum_trouble, me.quorum_paths)):
            return None
        if problem and now_ms < self._next_report_ms:
            return None
        if problem:
            self._next_report_ms = now_ms + REPORT_PAUSE_MS
        return ReportQuorumAccess(node=me.id, trouble=problem, paths=paths)

"""Reports on this node's access to the quorum disk or the witness."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.reports import Severity
from clussvc.model.sentences.reasons import advises_forced_quorum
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
            return "quorum.disk-lost", f"{self.disk_advice(name)}.", 1034, Severity.ERROR
        if before and not problem:
            return "quorum.disk-reached", f"{name} can use the quorum disk again.", 0, Severity.INFORMATION
        return None

    def disk_advice(self, name: str) -> str:
        """Describe the disk problem and its remedy, without a final period."""
        problem = f"{name} cannot use the quorum disk: {self.disk_problem}"
        if advises_forced_quorum(problem):
            return problem
        return (
            f"{problem}. If no node can use it, stop the service on all other nodes, run 'cluster node start {name} "
            "--fix-quorum', and choose another quorum"
        )

    def to_report(self, config: Config, witness_problem: str | None, now_ms: int) -> ReportQuorumAccess | None:
        """Return the update that reports a change, if one is due."""
        me = config.nodes.get(self._node)
        problem = ((self.disk_problem if config.quorum.on_disk else witness_problem) or "")[:PROBLEM_LENGTH_MAX]
        if me is None:
            return None
        paths = self.path_problem[:PROBLEM_LENGTH_MAX] if config.quorum.on_disk else ""
        if problem == me.quorum_trouble and paths == me.quorum_paths:
            return None
        if problem and now_ms < self._next_report_ms:
            return None
        if problem:
            self._next_report_ms = now_ms + REPORT_PAUSE_MS
        return ReportQuorumAccess(node=me.id, trouble=problem, paths=paths)

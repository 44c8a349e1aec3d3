"""The comparison of all replicas' data, which precedes a promotion without a trustworthy synchronous set.

The configuration forgets, and the disks do not: a new primary resource may find the data of an earlier one. Each
replica therefore reports that it is empty, or its position and which of the others' positions it has. A node is
promoted only if it has them all. Nobody is chosen among copies that have diverged, because neither the length nor the
timeline of a history shows which of its commits were acknowledged.

This module is pure.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.model.resources.switchover import DataReport


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The state of a comparison. Nodes are given by name."""

    awaited: Mapping[str, str]
    """The nodes whose data are not known yet, each with the reason as a clause."""
    newest: tuple[str, ...]
    """Among the others, those that have all data. Empty if the copies have diverged."""
    positions: Mapping[str, str]
    has_data: bool = True
    """False if all nodes that have reported are empty."""
    is_stalled: bool = False
    """Whether an awaited node cannot report until somebody starts it or its replica."""

    def obstacle(self, node: str) -> str:
        """Return why the node is known to lack data, or "". Whether it has the newest may still be open."""
        if self.awaited or not self.newest or node in self.newest:
            return ""
        return f"the replica on {node} lacks data that {self.newest[0]} has"

    def delay(self, node: str) -> str:
        """Return what the promotion of the node waits for, or ""."""
        if self.awaited:
            causes = "; ".join(self.awaited.values())
            return f"the data on {', '.join(self.awaited)}, which may be the newest ({causes})"
        if not self.newest:
            positions = "; ".join(f"{name}: {position}" for name, position in self.positions.items())
            return f"a choice among replicas whose data have diverged ({positions})"
        return "" if node in self.newest else f"a move to {' or '.join(self.newest)}, which has the newest data"


def digest(position: str) -> str:
    """Return the short name by which a report refers to a position."""
    return hashlib.sha256(position.encode(errors="replace")).hexdigest()[:12]


def compare(reports: Mapping[str, DataReport], absent: Mapping[str, str]) -> Comparison:
    """Compare the reports. ``absent`` has the nodes without one, each with the reason."""
    holders = {node: report for node, report in reports.items() if not report.is_empty}
    if len(holders) < 2:
        return Comparison(awaited=absent, newest=tuple(holders or reports), positions={}, has_data=bool(holders))
    settled = {node: report for node, report in holders.items() if report.is_settled}
    wanted = {digest(report.position) for report in settled.values()}
    awaited = dict(absent)
    for node, report in holders.items():
        if not report.is_settled:
            awaited[node] = f"the replica on {node} is still applying its log"
        elif not wanted <= {digest(report.position), *report.has, *report.lacks}:
            awaited[node] = f"the replica on {node} is comparing its data"
    newest = tuple(node for node, report in settled.items() if wanted <= {digest(report.position), *report.has})
    positions = {node: report.position for node, report in settled.items()}
    return Comparison(awaited=awaited, newest=newest, positions=positions)

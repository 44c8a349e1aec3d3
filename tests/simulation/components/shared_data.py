"""Simulated shared data: records which node last started each resource, and rejects actions of outdated runs.

The invariant *stale resume* holds if a suspended resource never acts again once another node has started it. The check
uses neither the product's code nor the log.
"""

from __future__ import annotations

import itertools
from dataclasses import dataclass

from clussvc.model.ids import GroupId, NodeId, ResourceId
from tests.simulation.checker import Violation


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """One run of a resource, from its start through any number of suspensions."""

    node: NodeId
    group: GroupId
    epoch: int
    number: int
    forked: bool
    """Whether the node was cut off with its own copy of the quorum disk, so that no other could know of this run."""


class SharedData:
    """The data of all resources, such as their disks."""

    def __init__(self) -> None:
        self._numbers = itertools.count()
        self._runs: dict[ResourceId, dict[NodeId, Run]] = {}
        self.resumes = self.terminations = 0
        """The number of suspended resources that were resumed, and that were terminated."""

    def started(self, node: NodeId, resource: ResourceId, group: GroupId, epoch: int, *, forked: bool) -> None:
        """Record a start."""
        run = Run(node=node, group=group, epoch=epoch, number=next(self._numbers), forked=forked)
        self._runs.setdefault(resource, {})[node] = run

    def acts(self, node: NodeId, resource: ResourceId, action: str) -> None:
        """Check an action of a resource that was suspended."""
        mine = self._runs[resource][node]
        for other in self._runs[resource].values():
            # A late start under an older epoch is possible only outside the assumptions, and other rules check that.
            if (
                other.number > mine.number
                and not other.forked
                and (other.epoch > mine.epoch or other.group != mine.group)
            ):
                raise Violation("stale resume", f"{resource} on n{node} {action} after n{other.node} has started it")

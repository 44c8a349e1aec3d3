"""Possible overlaps: groups that may still have run on this node after another node was allowed to start them.

A release is *late* if it ends after the lease plus the release budget, if the node was declared down while it still
held a lease, or if the resources were left by an earlier service process. A late release is an overlap only if the
group was assigned to another node, which this node knows when it is admitted again. Times are on its own clock.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.facts.groups.resuming import DeclaredDownInLease
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.state.updates import Overlap


@dataclass(slots=True, kw_only=True)
class _Release:
    group: Group
    monitors: set[str]
    """Those that have yet to release their part of the group."""
    due_ms: int
    cause: str
    late_ms: int = 0


class OverlapTracker:
    """The releases since this node was last a member."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._releases: dict[GroupId, _Release] = {}

    def expect(self, group: Group, monitors: Iterable[str], due_ms: int, cause: str) -> None:
        """Note that the monitors must release the group by ``due_ms``. The first call for a group counts."""
        self._releases.setdefault(group.id, _Release(group=group, monitors=set(monitors), due_ms=due_ms, cause=cause))

    def released(self, monitor: str, at_ms: int) -> None:
        """Note that no resource of the monitor has acted since ``at_ms``."""
        for release in self._releases.values():
            if monitor in release.monitors:
                release.monitors.remove(monitor)
                release.late_ms = max(release.late_ms, at_ms - release.due_ms)

    def take(self, config: Config) -> list[Overlap]:
        """Return the overlaps according to the configuration that admits the node, and forget all releases."""
        releases, self._releases = self._releases, {}
        return [
            Overlap(
                group=group,
                cause=release.cause,
                duration_ms=release.late_ms,
                at_most=not DeclaredDownInLease.occurs_in(release.cause),
            )
            for group, release in releases.items()
            if (release.late_ms or DeclaredDownInLease.occurs_in(release.cause))
            and self._was_reassigned(release.group, config)
        ]

    def _was_reassigned(self, before: Group, config: Config) -> bool:
        group = config.groups.get(before.id)
        if group is None:
            return False
        # After a start, ``before`` comes from the database, which may predate the assignment to this node.
        return group.owner != self._node or (before.owner == self._node and group.tenure != before.tenure)

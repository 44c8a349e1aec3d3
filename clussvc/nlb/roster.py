"""The list of nodes that may serve an autonomous farm, which its hosts broadcast beside their heartbeats.

A host that is cut off from the cluster network learns from it that it was stopped, evicted or replaced. It lists node
ids, because a replacement has the same name and host id as the machine that it replaces.

The roster carries its log position. Merely ignoring a host would last only as long as the others have quorum, and could
not tell a replaced machine from its replacement.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Roster:
    """The nodes that may serve, as of one position in the replicated log."""

    generation: int = 0
    index: int = 0
    nodes: tuple[int, ...] = ()

    @property
    def position(self) -> tuple[int, int]:
        """Orders rosters by age."""
        return self.generation, self.index

"""Counts what has happened since the service started: moves and failovers of groups, failures of resources.

The events are read when somebody asks, so nothing runs in between. Names that are gone are forgotten.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from clussvc.model.config import Config
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.model.states import MoveCause
from clussvc.ports import ClusterAccess

ENTRIES_AT_ONCE = 1_000
ROUNDS_MAX = 100
"""The history holds no more."""

FAILURES: Final = (MoveCause.RESOURCE_FAILURE, MoveCause.NODE_DOWN, MoveCause.NETWORK_FAILURE)
"""What makes a move a failover."""


class Tally:
    """One thread uses it."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._cursor = (access.view().index + 1) * RECORDS_PER_ENTRY_MAX - 1
        self.moves: Counter[str] = Counter()
        """Changes of the owner, by group."""
        self.failovers: Counter[str] = Counter()
        """Those of them that followed a failure."""
        self.failures: Counter[str] = Counter()
        """By resource; what failed several times within a moment is told, and counted, once."""

    def catch_up(self, config: Config) -> None:
        """Count what is new."""
        for _ in range(ROUNDS_MAX):
            entries = self._access.history(after=self._cursor, limit=ENTRIES_AT_ONCE)
            for entry in entries:
                self._count(config, entry.record.name, entry.record.object)
                self._cursor = entry.cursor
            if len(entries) < ENTRIES_AT_ONCE:
                break

    def _count(self, config: Config, event: str, name: str) -> None:
        if event == "resource.failed":
            resource = config.resource_named(name)
            if resource is not None:
                whole = config.resources[resource.instance_of] if resource.instance_of is not None else resource
                self.failures[whole.id] += 1
        elif event == "group.moved":
            group = config.group_named(name)
            if group is not None:
                whole_group = config.groups[group.instance_of] if group.instance_of is not None else group
                self.moves[whole_group.id] += 1
                # Of several moves since the last question, the newest says why.
                self.failovers[whole_group.id] += group.released_cause in FAILURES

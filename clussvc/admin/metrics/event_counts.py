"""Counters of group moves, failovers and resource failures since the service started.

The events are read at each scrape, so nothing runs in between. Events of names that no longer exist are ignored.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.model.states import MoveCause

ENTRIES_AT_ONCE = 1_000
ROUNDS_MAX = 100
"""Maximum number of reads per scrape, which is enough for a full event history."""

FAILURES: Final = (MoveCause.RESOURCE_FAILURE, MoveCause.NODE_DOWN, MoveCause.NETWORK_FAILURE)
"""The causes that make a move a failover."""


class EventCounts:
    """The event counters. Not thread-safe."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._cursor = (access.view().index + 1) * RECORDS_PER_ENTRY_MAX - 1
        self.moves: Counter[str] = Counter()
        """Owner changes, by group."""
        self.failovers: Counter[str] = Counter()
        """Owner changes after a failure, by group."""
        self.failures: Counter[str] = Counter()
        """Failures by resource. Failures in quick succession are one event, and count once."""

    def catch_up(self, config: Config) -> None:
        """Count the events since the last call."""
        for _ in range(ROUNDS_MAX):
            entries = self._access.history(after=self._cursor, limit=ENTRIES_AT_ONCE)
            for entry in entries:
                self._count(config, entry.record.name, entry.record.object)
                self._cursor = entry.cursor
            if len(entries) < ENTRIES_AT_ONCE:
                break

    def _count(self, config: Config, event: str, name: str) -> None:
        if event == "resource.failed" and (resource := config.resource_named(name)):
            self.failures[resource.instance_of or resource.id] += 1
        elif event == "group.moved" and (group := config.group_named(name)):
            self.moves[group.instance_of or group.id] += 1
            # If there were several moves since the last scrape, only the cause of the newest is known.
            self.failovers[group.instance_of or group.id] += group.released_cause in FAILURES

"""Detects that a primary completes no commits, from the positions that its synchronous replicas have confirmed.

This module is pure: the caller supplies the time and the positions.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.replica_lag import Observation

SLOW_COMMIT_MS: Final = 400
"""Commits that wait no longer than this for a connected replica are slow, and not blocked."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BlockedCommits:
    """A wait of all commits, which began between the two times."""

    replicas: tuple[str, ...]
    earliest_ms: int
    latest_ms: int


class CommitWatch:
    """Follows the polls of one primary."""

    def __init__(self, now_ms: int) -> None:
        self._polled_ms = now_ms
        self._lacks_replica = False
        self._released = -1
        """The position up to which commits could complete at the last poll."""
        self._waiting_ms: tuple[int, int] | None = None
        """The bounds of the time since which commits have waited at that position."""

    def poll(self, rule: CommitRule, observed: Observation, now_ms: int) -> BlockedCommits | None:
        """Record a poll under this rule, and return the wait if commits are blocked."""
        before_ms, self._polled_ms = self._polled_ms, now_ms
        reached = {
            replica.name: replica.reached
            for replica in observed.replicas
            if replica.name in rule.replicas and replica.acknowledges
        }
        lacks_replica = len(reached) < rule.count
        has_lacked, self._lacks_replica = self._lacks_replica, lacks_replica
        if lacks_replica:
            released = self._released
        elif rule.count:
            released = sorted(reached.values())[-rule.count]
        else:
            released = observed.written
        has_advanced, self._released = released > self._released, released
        if not lacks_replica and released >= observed.written:
            self._waiting_ms = None
            return None
        if has_advanced or self._waiting_ms is None:
            self._waiting_ms = before_ms, now_ms
        elif lacks_replica and not has_lacked and self._waiting_ms[1] == before_ms:
            # The commits that were in progress at the last poll may have completed before the replica was lost.
            self._waiting_ms = self._waiting_ms[0], now_ms
        earliest_ms, latest_ms = self._waiting_ms
        if not lacks_replica and now_ms - latest_ms <= SLOW_COMMIT_MS:
            return None
        behind = {name for name, position in reached.items() if position <= released < observed.written}
        silent = sorted(rule.replicas - reached.keys() if lacks_replica else behind)
        return BlockedCommits(replicas=tuple(silent), earliest_ms=earliest_ms, latest_ms=latest_ms)

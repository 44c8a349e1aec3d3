"""The choice of acknowledgers, for a server that lets only some replicas acknowledge (``acknowledgers_max``).

It only narrows what :func:`.durability.next_step` sees, and delays one of its steps, so the order of the steps stays
safe. A replica takes a free place in three steps: it is invited while no commit waits, commits wait for it once it
acknowledges, and it enters the synchronous set once it has caught up.

This module is pure.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.replica_lag import Observation, ReplicaConnection
from clussvc.state.replication.sync_set import Names, ReplicationView

INVITATION_TIMEOUT_MS: Final = 5_000
"""How long an invited replica may take to reconnect as an acknowledger."""


class Acknowledgers:
    """The acknowledgers in one term of the primary."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._invited_ms: dict[str, int] = {}
        """When each replica was last invited."""
        self._awaited: set[str] = set()
        """The invited replicas that have not acknowledged yet, and still have time."""
        self._acknowledging: Names = frozenset()

    def invite(self, names: Iterable[str], now_ms: int) -> None:
        """Record that these replicas have entered the commit rule."""
        for name in names:
            self._invited_ms[name] = now_ms
            self._awaited.add(name)

    def adjust(self, observed: Observation, rule: CommitRule, now_ms: int) -> Observation:
        """Count a replica of the rule as connected while its invitation lasts, and then only if it acknowledges."""
        self._acknowledging = frozenset(replica.name for replica in observed.replicas if replica.acknowledges)
        silent = rule.replicas - self._acknowledging
        self._awaited = {
            name for name in self._awaited & silent if now_ms - self._invited_ms[name] < INVITATION_TIMEOUT_MS
        }
        connected = [replica for replica in observed.replicas if replica.name not in silent]
        connected += [ReplicaConnection(name=name, confirmed=observed.written) for name in sorted(self._awaited)]
        unusable = {replica.name for replica in observed.replicas} & silent
        return replace(observed, replicas=connected, connecting={*observed.connecting, *unusable})

    def restrict(self, view: ReplicationView, counted: Names) -> ReplicationView:
        """Hide the streaming replicas for which there is no place. One that was invited before comes last."""
        members = view.required | counted
        waiting = sorted(view.streaming - members, key=lambda name: (self._invited_ms.get(name, -1), name))
        chosen = frozenset(waiting[: max(self._limit - len(members), 0)])
        streaming = (view.streaming & members) | chosen
        return replace(view, streaming=streaming, caught_up=view.caught_up & self._acknowledging)

    def postpone(self, wanted: CommitRule, rule: CommitRule, counted: Names) -> CommitRule:
        """Return the rule to set instead of ``wanted``: commits do not begin to wait for a replica that is silent."""
        is_silent = not wanted.replicas <= self._acknowledging
        return replace(wanted, count=0) if is_silent and not rule.count and not counted else wanted

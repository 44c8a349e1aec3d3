"""File share witness client: when a node queries the witness, and how it uses the decision.

The witness is a write-once register on a share. For each voters version it records whose vote is dropped. A node that
has read the decision accepts a majority of the remaining voters as well as a majority of all voters. Any two such
majorities share a voter, so it does not matter who has read the decision or when, and nothing depends on timing
(docs/decisions/tie-breakers.md).

A node queries the witness when it recently exchanged heartbeats with exactly half of the voters, counting itself. The
preferred half (:mod:`clussvc.quorum.ranking`) queries at once, and the other half later, but before its lease expires.
An even split is therefore decided for the preferred half, provided that it can reach the witness.

The witness has the role of an external arbitrator, like Corosync's qdevice.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.sites import nodes_in_site
from clussvc.model.witness import Witness
from clussvc.quorum.non_voters import is_non_voter
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.virtual_voter import WitnessDecision

FIRST_WAIT_MS = 3_000
"""How long a newly started node waits for the others before requesting a decision, so that no node loses its vote for
starting slightly later than the rest.
"""

RETRY_MS = 250
"""Pause before querying again after the witness was unreachable or had no decision."""

POLL_MS = 25
"""The same pause for a non-voting node whose lease is running out."""

SILENT_HEARTBEATS = 2.2
"""Intervals of silence after which a voter counts as being in the other partition. Two heartbeats are then missing."""

SECOND_HEARTBEATS = 4.0
"""Intervals of silence after which the half that is not preferred queries the witness, or half a lease if that is
longer. The two halves may have received their last heartbeats up to one interval apart.
"""

OTHER_SITE_HEARTBEATS = 3.6
"""Intervals of silence before which a half outside the preferred site never queries the witness."""

LEASE_SHARE = 0.2
"""Fraction of a lease. When only this much of a lease is left, the voter that gave it counts as being in the other
partition even if its heartbeats arrive, and either half queries the witness.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class QueryWitness:
    """Read the witness's decision for a voters version. If there is none and ``drop`` is set, decide to drop that vote.

    The result arrives as WitnessAnswered. A newer query replaces an older one.
    """

    witness: Witness
    version: int
    voters: frozenset[NodeId]
    drop: NodeId | None


@dataclass(frozen=True, slots=True, kw_only=True)
class WitnessAnswered:
    """The result of a witness query."""

    version: int
    decision: WitnessDecision | None
    """None if there is no decision or the query failed."""
    problem: str = ""
    """Why the query failed; empty if the witness was reached."""


class WitnessClient:
    """One node's knowledge of the witness. Times are on the node's own clock."""

    def __init__(self, node: NodeId, now_ms: int) -> None:
        self._node = node
        self.decision: WitnessDecision | None = None
        """The newest known decision, for any version."""
        self._pending: QueryWitness | None = None
        self._retry_ms = 0
        self._not_before_ms = now_ms + FIRST_WAIT_MS
        self.next_ms: int | None = None
        """When to re-evaluate even if no event occurs."""

    def dropped(self, config: Config | None) -> NodeId | None:
        """Return the node whose vote does not count in this configuration, or None if all votes count."""
        decision = self.decision
        if config is None or decision is None or not config.witness_open:
            return None
        return decision.dropped if decision.version == config.witness.opened else None

    def voter_sets(self, config: Config | None, voters: frozenset[NodeId]) -> tuple[frozenset[NodeId], ...]:
        """Return the voter sets. A majority of any of them gives quorum."""
        dropped = self.dropped(config)
        return (voters,) if dropped is None else (voters, voters - {dropped})

    def record_answer(self, event: WitnessAnswered, now_ms: int) -> WitnessDecision | None:
        """Record the result of a query, and return the decision if it is new."""
        self._pending = None
        self._retry_ms = now_ms + RETRY_MS
        decision = event.decision
        if decision is None or (self.decision is not None and decision.version <= self.decision.version):
            return None
        self.decision = decision
        return decision

    def next_query(
        self,
        config: Config | None,
        table: HeartbeatTable,
        *,
        leader: NodeId | None,
        until_ms: int,
        now_ms: int,
        has_lost_clients: bool = False,
    ) -> QueryWitness | None:
        """Return the query that is due now, if any.

        ``until_ms`` is the expiry of this node's quorum lease. ``leader`` is the Raft leader, which may be this node.
        """
        self.next_ms = None
        if config is None or not config.witness.configured or not config.witness.opened:
            return None
        # Query even a closed witness, because its virtual voter may still be in the log.
        version = config.witness.opened
        if self.decision is not None and self.decision.version >= version:
            return None
        holds = until_ms > now_ms
        drop = None
        at_ms = self._not_before_ms
        if config.witness_open:
            partition = self._partition(config, table, now_ms)
            if 2 * len(partition) == len(config.voters):
                drop = max(config.voters - partition)
            if holds and drop is not None:
                first = self._is_preferred(config, table, partition, leader, now_ms)
                at_ms = now_ms if first else self._second_query_ms(config, table, partition, until_ms)
            if drop is not None:
                at_ms = max(at_ms, self._after_preferred_site_ms(config, table, partition))
            if drop is not None and has_lost_clients:
                at_ms = max(at_ms, self._after_other_half_ms(config, table, partition))
        if holds and drop is None:
            return None
        retry_ms = self._retry_ms
        if self._node in config.nodes and is_non_voter(config.nodes[self._node]):
            # A non-voting node never decides a tie. It polls for its half's decision before its own lease expires.
            drop, retry_ms = None, retry_ms - (RETRY_MS - POLL_MS if holds else 0)
        at_ms = max(at_ms, retry_ms)
        if now_ms < at_ms:
            self.next_ms = min(at_ms, self.next_ms) if self.next_ms is not None else at_ms
            return None
        query = QueryWitness(witness=config.witness, version=version, voters=config.voters, drop=drop)
        if self._pending is not None:
            return None
        self._pending = query
        return query

    def _partition(self, config: Config, table: HeartbeatTable, now_ms: int) -> frozenset[NodeId]:
        """Return the voters, including this node, that recently exchanged heartbeats with it. Also update
        ``next_ms``.
        """
        partition = {self._node} & config.voters
        timing = config.timing
        for voter in config.voters - partition:
            quiet_ms = table.quiet_from_ms(voter)
            if quiet_ms is None:
                continue
            silent_at_ms = quiet_ms + int(SILENT_HEARTBEATS * timing.heartbeat_interval_ms)
            short_at_ms = table.lease_until_ms(voter) - int(LEASE_SHARE * timing.lease_ms)
            off_ms = min(silent_at_ms, short_at_ms)
            if off_ms > now_ms:
                partition.add(voter)
                self.next_ms = off_ms if self.next_ms is None else min(self.next_ms, off_ms)
        return frozenset(partition)

    def _is_preferred(
        self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], leader: NodeId | None, now_ms: int
    ) -> bool:
        """Return whether this half wins the tie. The reachable nodes without a vote belong to it too."""
        silent = table.unheard(int(SILENT_HEARTBEATS * config.timing.heartbeat_interval_ms), now_ms)
        return wins_tie(config, partition | (config.nodes.keys() - config.voters - set(silent)), leader)

    def _after_preferred_site_ms(self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId]) -> int:
        """Return when the preferred site has certainly queried the witness; 0 if it has no voter in the other half.

        This wait holds even if the lease expires meanwhile. Leases from a distant site are so much shorter that both
        halves would otherwise query at the same time.
        """
        preferred = nodes_in_site(config, config.preferred_site) & config.voters
        if not preferred or preferred & partition:
            return 0
        quiet = [quiet_ms for each in preferred if (quiet_ms := table.quiet_from_ms(each)) is not None]
        return max(quiet, default=0) + int(OTHER_SITE_HEARTBEATS * config.timing.heartbeat_interval_ms)

    @staticmethod
    def _after_other_half_ms(config: Config, table: HeartbeatTable, partition: frozenset[NodeId]) -> int:
        """Return when the other half has queried the witness, whatever its rank."""
        quiet = [quiet_ms for each in config.voters - partition if (quiet_ms := table.quiet_from_ms(each)) is not None]
        return max(quiet, default=0) + config.timing.lease_ms + config.timing.heartbeat_interval_ms

    def _second_query_ms(
        self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], until_ms: int
    ) -> int:
        """Return when to query although the other half is preferred."""
        timing = config.timing
        quiet = [quiet_ms for each in config.voters - partition if (quiet_ms := table.quiet_from_ms(each)) is not None]
        wait_ms = max(int(SECOND_HEARTBEATS * timing.heartbeat_interval_ms), timing.lease_ms // 2)
        return min(max(quiet, default=0) + wait_ms, until_ms - int(LEASE_SHARE * timing.lease_ms))

"""Witness client: when a node queries the witness, and how it uses the decision.

The witness is a write-once register on a share. For each voters version it records whose vote is dropped. A node that
has read the decision accepts a majority of the remaining voters as well as a majority of all voters. Any two such
majorities share a voter, so it does not matter who has read the decision or when, and nothing depends on timing
(docs/decisions/tie-breakers.md).

A node *claims* the tie when its heartbeats make round trips with exactly half of the voters, counting itself. The
preferred half (:mod:`clussvc.quorum.ranking`) claims at once, and the other half later, but before its lease expires.

A decision is permanent, so a node claims only with evidence that it could use one: since the fault began, the witness
has answered a read and the rest of its half has acknowledged a heartbeat, and the half can write its disks. The read is
sent when the first heartbeat is overdue, so it rarely delays the claim. It also collects the outcome of a failed claim.

The witness has the role of an external arbitrator, like Corosync's qdevice.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN, Timing
from clussvc.model.sites import nodes_in_site
from clussvc.model.voting.witness import Witness, WitnessTie
from clussvc.quorum.membership.heartbeat import Heartbeat, HeartbeatTable
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.nodes.non_voters import is_non_voter

FIRST_WAIT_MS = 3_000
"""How long a newly started node waits for the others before requesting a decision, so that no node loses its vote for
starting slightly later than the rest.
"""

RETRY_MS = 250
"""Pause before querying again after the witness was unreachable or had no decision."""

POLL_MS = 25
"""The same pause for a non-voting node whose lease is running out."""

AUDIT_MS = 5_000
"""Interval at which the coordinator reads the witness without a tie. A decision from a short fault or a late request
must reach the log, or it would also decide the next tie.
"""

OVERDUE_HEARTBEATS = 1.5
"""Intervals after which one heartbeat is missing."""

SILENT_HEARTBEATS = 2.2
"""Intervals of silence after which a voter counts as being in the other partition. Two heartbeats are then missing."""

SECOND_HEARTBEATS = 4.0
"""Intervals of silence after which the half that is not preferred queries the witness, or half a lease if that is
longer. The two halves may have received their last heartbeats up to one interval apart.
"""

ONE_WAY_HEARTBEATS = 3.25
"""That half waits at least this long. The preferred half needs three intervals to learn that it is no longer heard."""

OTHER_SITE_HEARTBEATS = 3.6
"""Intervals of silence before which a half outside the preferred site never queries the witness."""

TRANSITION_HEARTBEATS = 3
"""Old intervals after a change of the timing during which heartbeats and leases of the old timing are still expected.
The old leases last that long.
"""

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
        self._audit_ms = now_ms + AUDIT_MS
        self._answered_ms: int | None = None
        """When the witness last answered during the current fault; None if it has failed to since."""
        self._has_failed = False
        """Whether the last query failed."""
        self._has_claimed = False
        """Whether the outcome of a claim is unknown."""
        self.awaits_answer = False
        """Whether to read the witness until it answers, because this node is about to leave a tie behind."""
        self._tie: WitnessTie | None = None
        self._configured: Timing | None = None
        self._timing = LAN
        """The timing by which a tie is recognised: the configured one, except just after a change."""
        self._transition_until_ms = 0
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

    def tie(self, config: Config | None, table: HeartbeatTable, now_ms: int) -> WitnessTie | None:
        """Return why the witness gives this node no quorum; None if there is no tie or the witness is unreachable."""
        if config is None or not config.witness.configured:
            return None
        if (dropped := self.dropped(config)) is not None:
            return WitnessTie.LOST if dropped == self._node or table.lease_until_ms(dropped) > now_ms else None
        return None if self._has_failed and not self._has_claimed else self._tie

    def record_answer(self, event: WitnessAnswered, now_ms: int) -> WitnessDecision | None:
        """Record the result of a query, and return the decision if it is new."""
        self._pending = None
        self._retry_ms, self._audit_ms = now_ms + RETRY_MS, now_ms + AUDIT_MS
        self._has_failed = bool(event.problem)
        self._has_claimed &= self._has_failed
        self.awaits_answer &= self._has_failed
        self._answered_ms = None if self._has_failed else now_ms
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
        goes_last: bool = False,
        is_writable: bool = True,
        stranded: frozenset[NodeId] = frozenset(),
    ) -> QueryWitness | None:
        """Return the query that is due now, if any.

        ``until_ms`` is the expiry of this node's quorum lease. ``leader`` is the Raft leader, which may be this node.
        ``goes_last`` is true if this node could not serve clients at present, and ``is_writable`` is about its disk.
        ``stranded`` is this node's half if its turn has come in a tie of TCP connections alone.
        """
        self.next_ms = self._tie = None
        if config is None or not config.witness.configured or not config.witness.opened:
            return None
        self._follow_timing(config.timing, now_ms)
        # Query even a closed witness, because its virtual voter may still be in the log.
        version = config.witness.opened
        if self.decision is not None and self.decision.version >= version:
            return None
        holds = until_ms > now_ms
        partition = self._partition(config, table, now_ms) if config.witness_open else config.voters
        stranded = stranded if config.witness_open and not goes_last else frozenset()
        partition = stranded or partition
        is_tie = 2 * len(partition) == len(config.voters)
        drop = at_ms = None
        if self._node in config.nodes and is_non_voter(config.nodes[self._node]):
            # A non-voting node never decides a tie. It polls for its half's decision before its own lease expires.
            if holds and is_tie:
                at_ms = self._retry_ms - RETRY_MS + POLL_MS
        elif is_tie and not self._disks_allow_claim(config, table, partition, is_writable=is_writable, holds=holds):
            self._tie = WitnessTie.UNWRITABLE
        elif is_tie or (holds and config.witness_open and self._expects_tie(config, table, partition, now_ms)):
            self._tie = WitnessTie.WAITING
            if not self._reaches_witness(now_ms):
                at_ms = self._retry_ms if self._has_failed else now_ms
            elif is_tie and stranded:
                drop, at_ms = max(config.voters - partition), now_ms
            elif is_tie and self._half_is_connected(config, table, partition):
                drop = max(config.voters - partition)
                second = holds and not self._is_preferred(config, table, partition, leader, now_ms)
                at_ms = self._claim_ms(config, table, partition, until_ms, second=second, last=goes_last)
        else:
            self._answered_ms = None
            at_ms = self._read_ms(audits=holds and config.witness_open and leader == self._node)
        if not holds:
            at_ms = max(self._not_before_ms, self._retry_ms if at_ms is None else at_ms)
        if at_ms is None or not self._is_due(at_ms, now_ms) or self._pending is not None:
            return None
        self._has_claimed |= drop is not None
        self._pending = QueryWitness(witness=config.witness, version=version, voters=config.voters, drop=drop)
        return self._pending

    def _read_ms(self, *, audits: bool) -> int | None:
        """Return when to read the witness although there is no tie."""
        if self.awaits_answer:
            return self._retry_ms
        return self._audit_ms if audits else None

    def _follow_timing(self, timing: Timing, now_ms: int) -> None:
        """Adopt the configured timing, without mistaking a slower heartbeat or a shorter old lease for a tie."""
        former, self._configured = self._configured or timing, timing
        if former is not timing and former != timing:
            self._transition_until_ms = now_ms + TRANSITION_HEARTBEATS * former.heartbeat_interval_ms
            self._timing = replace(
                timing,
                heartbeat_interval_ms=max(self._timing.heartbeat_interval_ms, timing.heartbeat_interval_ms),
                lease_ms=min(self._timing.lease_ms, timing.lease_ms),
            )
        elif now_ms >= self._transition_until_ms:
            self._timing = timing

    def _claim_ms(
        self, config: Config, table: HeartbeatTable, half: frozenset[NodeId], until_ms: int, *, second: bool, last: bool
    ) -> int:
        """Return when it is this half's turn to claim the tie."""
        return max(
            self._after_preferred_site_ms(config, table, half),
            self._second_query_ms(config, table, half, until_ms) if second else 0,
            self._after_other_half_ms(config, table, half) if last else 0,
        )

    def _is_due(self, at_ms: int, now_ms: int) -> bool:
        """Return whether a time has come. If not, make sure that ``next_ms`` is no later."""
        if now_ms < at_ms and (self.next_ms is None or at_ms < self.next_ms):
            self.next_ms = at_ms
        return now_ms >= at_ms

    def _expects_tie(self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], now_ms: int) -> bool:
        """Return whether a heartbeat is missing, in either direction, for at least half of the voters."""
        overdue_ms = int(OVERDUE_HEARTBEATS * self._timing.heartbeat_interval_ms)
        punctual = len(partition)
        for voter in partition - {self._node}:
            heartbeat, quiet_ms = table.last(voter), table.quiet_from_ms(voter)
            assert heartbeat is not None
            assert quiet_ms is not None
            if self._is_due(quiet_ms + overdue_ms, now_ms) or not heartbeat.receives(self._node, overdue_ms):
                punctual -= 1
        return 2 * punctual <= len(config.voters)

    def _reaches_witness(self, now_ms: int) -> bool:
        """Return whether an answer of the witness has arrived during this fault, and within the last lease."""
        return self._answered_ms is not None and now_ms - self._answered_ms <= self._timing.lease_ms

    def _half_is_connected(self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId]) -> bool:
        """Return whether this half has made round trips since those with the other half ended.

        A node that loses all its links notices them one by one, and for a moment seems to be in a half.
        """
        ended_ms = max(table.lease_until_ms(voter) for voter in config.voters - partition)
        later_ms = ended_ms + OVERDUE_HEARTBEATS * self._timing.heartbeat_interval_ms
        return all(table.lease_until_ms(voter) > later_ms for voter in partition - {self._node})

    def _disks_allow_claim(
        self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], *, is_writable: bool, holds: bool
    ) -> bool:
        """Return whether this half could commit. If neither half could, a claim still keeps the groups running."""
        if is_writable and not any(_is_unwritable(table, voter) for voter in partition):
            return True
        others = config.voters - partition
        return holds and any(_is_unwritable(table, voter) or not config.nodes[voter].up for voter in others)

    def _partition(self, config: Config, table: HeartbeatTable, now_ms: int) -> frozenset[NodeId]:
        """Return the voters, including this node, that recently exchanged heartbeats with it. Also update
        ``next_ms``.
        """
        partition = {self._node} & config.voters
        timing = self._timing
        for voter in config.voters - partition:
            heartbeat, quiet_ms = table.last(voter), table.quiet_from_ms(voter)
            if heartbeat is None or quiet_ms is None or self._is_missed(heartbeat):
                continue
            silent_at_ms = quiet_ms + int(SILENT_HEARTBEATS * timing.heartbeat_interval_ms)
            short_at_ms = table.lease_until_ms(voter) - int(LEASE_SHARE * timing.lease_ms)
            if not self._is_due(min(silent_at_ms, short_at_ms), now_ms):
                partition.add(voter)
        return frozenset(partition)

    def _is_missed(self, heartbeat: Heartbeat) -> bool:
        """Return whether a peer lacks two of this node's heartbeats. Both ends of a one-way cut then see the tie."""
        limit_ms = 2 * self._timing.heartbeat_interval_ms
        return any(report.node == self._node and report.silent_ms >= limit_ms for report in heartbeat.reports)

    def _is_preferred(
        self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], leader: NodeId | None, now_ms: int
    ) -> bool:
        """Return whether this half wins the tie. The reachable nodes without a vote belong to it too."""
        silent = table.unheard(int(SILENT_HEARTBEATS * self._timing.heartbeat_interval_ms), now_ms)
        return wins_tie(config, partition | (config.nodes.keys() - config.voters - set(silent)), leader)

    def _after_preferred_site_ms(self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId]) -> int:
        """Return when the preferred site has certainly queried the witness; 0 if it has no voter in the other half.

        This wait holds even if the lease expires meanwhile. Leases from a distant site are so much shorter that both
        halves would otherwise query at the same time.
        """
        preferred = nodes_in_site(config, config.preferred_site) & config.voters
        if not preferred or preferred & partition:
            return 0
        wait_ms = int(OTHER_SITE_HEARTBEATS * self._timing.heartbeat_interval_ms)
        return self._last_contact_ms(table, preferred) + wait_ms

    def _after_other_half_ms(self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId]) -> int:
        """Return when the other half has claimed the tie, whatever its rank."""
        contact_ms = self._last_contact_ms(table, config.voters - partition)
        return max(contact_ms, self._not_before_ms) + self._timing.lease_ms + self._timing.heartbeat_interval_ms

    def _second_query_ms(
        self, config: Config, table: HeartbeatTable, partition: frozenset[NodeId], until_ms: int
    ) -> int:
        """Return when to query although the other half is preferred."""
        timing = self._timing
        contact_ms = self._last_contact_ms(table, config.voters - partition)
        wait_ms = max(int(SECOND_HEARTBEATS * timing.heartbeat_interval_ms), timing.lease_ms // 2)
        earliest_ms = contact_ms + int(ONE_WAY_HEARTBEATS * timing.heartbeat_interval_ms)
        return max(earliest_ms, min(contact_ms + wait_ms, until_ms - int(LEASE_SHARE * timing.lease_ms)))

    def _last_contact_ms(self, table: HeartbeatTable, voters: frozenset[NodeId]) -> int:
        """Return when the last round trip with any of these voters ended. Their heartbeats may still be arriving."""
        timing, latest_ms = self._timing, 0
        for voter in voters:
            heartbeat, limit_ms = table.last(voter), table.lease_until_ms(voter)
            if heartbeat and not heartbeat.receives(self._node, int(SILENT_HEARTBEATS * timing.heartbeat_interval_ms)):
                limit_ms -= timing.lease_ms - timing.heartbeat_interval_ms
            latest_ms = max(latest_ms, min(table.quiet_from_ms(voter) or 0, limit_ms))
        return latest_ms


def _is_unwritable(table: HeartbeatTable, node: NodeId) -> bool:
    heartbeat = table.last(node)
    return heartbeat is not None and heartbeat.fault.is_disk_fault

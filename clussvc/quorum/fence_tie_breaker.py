"""Fencing as the tie-breaker of two nodes (docs/decisions/fencing.md), like Corosync's ``two_node``.

It takes the place of the witness: the log opens it for one voters version, and the decision drops the peer's vote. No
shared register keeps the two nodes from deciding differently, so two rules do:

* Only the two service processes that were admitted when the log opened it may decide. Admitting another process closes
  it. A node that has restarted therefore neither fences its peer nor starts alone.
* A process decides only with proof that the peer's process never will: it was powered off, has exited, or is stopping.

While it is open, nothing but such a proof can declare a node down. A member therefore renews its own lease, and keeps
its groups running while it fences. It stops doing so when all fence devices have failed.

Both nodes wait as long as a coordinator would, and then take turns; see :func:`_turn_ms`. Safety does not depend on
that, or on any other time.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import all_of, bounded
from clussvc.model.facts.nodes.fencing import (
    BreakingTie,
    ConfirmedDownInTie,
    DeviceFailed,
    NoVerifiedDevice,
    PeerExited,
    PeerStopped,
    PoweredOffInTie,
    StillSendsHeartbeats,
    TieFenceDue,
    TieFenceFailed,
    TieFenceRunning,
    TieUnbroken,
)
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.fencing import (
    IN_FLIGHT_MS,
    REASON_LENGTH_MAX,
    RETRY_MS,
    FenceOrder,
    fenced_update,
    level_name,
)
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.recovery.fencing import TIE_GRACE_MS, tie_patience_ms, tie_turn_ms
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.nodes.fence_levels import verified_levels
from clussvc.state.updates import NodeFenced


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnState:
    """What the tie-breaker needs to know about this service process."""

    boot: int
    phase: NodePhase
    admitted: bool
    """Whether this process has ever been a member."""
    withdrawn: bool
    """Whether it has withdrawn because it is unhealthy. It then loses the lease from its peer on purpose."""
    has_lost_clients: bool
    """Whether none of its client networks works. It then lets its peer go first, whatever their ranks."""
    stop_wanted: bool
    """Whether it has been asked to stop. It then lets its peer go first too."""
    coordinator: NodeId | None


@dataclass(slots=True)
class _Attempt:
    """One loss of contact with the peer."""

    began_ms: int
    patience_ms: int
    is_preferred: bool
    hears_peer: bool = True
    """Whether the peer's heartbeats have kept arriving since ``began_ms``."""
    has_lost_clients: bool = False
    due_ms: int = 0
    """When to start the next fencing level."""
    level: int = 0
    """The number of levels that were tried in this round."""
    failures: list[str] = field(default_factory=list)
    failure: str = ""
    """Why the last complete round failed."""


@dataclass(slots=True)
class _Opening:
    """The state for one voters version for which the tie-breaker is open."""

    version: int
    peer: Node
    """The peer as of the opening. Its ``boot`` identifies the only other process that may decide."""
    peer_lease_ms: int = -1
    coordinator: NodeId | None = None
    """The last coordinator that was known while the peer answered."""
    peer_is_stopping: bool = False
    attempt: _Attempt | None = None
    ticket: int | None = None
    """The order in progress. It outlives the attempt, because a device cannot be stopped."""
    device: str = ""
    ordered_ms: int = 0
    off_ms: int | None = None
    """When the device confirmed that the peer is off."""
    confirmed: bool = False
    """Whether an administrator has confirmed that the peer is off."""
    decided_because: str = ""
    peer_is_off: bool = False


@dataclass(frozen=True, slots=True)
class _Fenced:
    """A peer process that is known to be off, and is still to be declared down."""

    peer: Node
    because: str
    quiet_from_ms: int | None
    """When its last heartbeat before the decision arrived."""
    duration_ms: int


class FenceTieBreaker:
    """One service process's part in the tie-breaker. Times are on the node's own clock."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._opening: _Opening | None = None
        self._fenced: _Fenced | None = None
        self._has_been_stopping = False
        self._ticket = 0
        """Counts downwards, so that the tickets differ from those of ordinary fencing."""
        self.lease_until_ms = -1
        """The expiry of the lease that this node has given itself."""
        self.next_ms: int | None = None
        """When to call :meth:`step` even if no event occurs."""

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def in_tie(self) -> bool:
        """Whether this node has lost its peer, may break the tie, and has not done so yet."""
        opening = self._opening
        return opening is not None and opening.attempt is not None and not opening.decided_because

    @property
    def decided_because(self) -> str:
        """The proof on which this node has dropped its peer's vote; empty if it has not."""
        return self._opening.decided_because if self._opening is not None else ""

    @property
    def failure(self) -> str:
        """Why no device could power the peer off; empty if none has failed, or the tie is over."""
        opening = self._opening
        return opening.attempt.failure if opening is not None and opening.attempt is not None and self.in_tie else ""

    def describe(self, now_ms: int) -> str:
        """Return a clause on what this node is doing about a tie; empty if there is none."""
        opening = self._opening
        if opening is None or opening.attempt is None or not self.in_tie:
            return ""
        peer, attempt = opening.peer.name, opening.attempt
        if attempt.failure:
            return TieUnbroken(peer=peer, cause=TieFenceFailed(peer=peer, failure=attempt.failure))
        if opening.ticket is not None or opening.off_ms is not None:
            return TieFenceRunning(peer=peer, device=opening.device)
        return TieFenceDue(peer=peer, due_ms=max(0, attempt.due_ms - now_ms))

    def fenced(self, config: Config) -> NodeFenced | None:
        """Return the update that declares the peer down, while the configuration lists the fenced process as up."""
        if self._fenced is None:
            return None
        peer, because = self._fenced.peer, self._fenced.because
        member = config.nodes.get(peer.id)
        if member is None or not member.up or member.boot != peer.boot:
            return None
        return fenced_update(member, because, self._fenced.duration_ms)

    # --- inputs -------------------------------------------------------------------------------------------------------

    def confirm_down(self, node: NodeId) -> bool:
        """Accept an administrator's confirmation that the peer is off. Return False if this node is not in a tie."""
        opening = self._opening
        if opening is None or not self.in_tie or node != opening.peer.id:
            return False
        opening.confirmed = True
        return True

    def record_result(self, ticket: int, *, off: bool, detail: str, now_ms: int) -> None:
        """Record the result of an order. One from an earlier opening proves nothing about the peer's new process."""
        opening = self._opening
        if opening is None or opening.ticket != ticket:
            return
        opening.ticket = None
        if off:
            opening.off_ms = now_ms
        elif opening.attempt is not None:
            opening.attempt.failures.append(DeviceFailed(device=opening.device, error=detail))

    def step(
        self, config: Config | None, table: HeartbeatTable, own: OwnState, now_ms: int
    ) -> FenceOrder | WitnessDecision | None:
        """Return the order to fence the peer, or the decision to drop its vote, when one is due."""
        self.next_ms = None
        self._has_been_stopping |= own.phase is NodePhase.STOPPING
        if self._fenced is not None and not self._is_still_fenced(self._fenced, config, table):
            self._fenced = None
        if config is None or not self._may_decide(config, own):
            self._opening = None
            return None
        if self._opening is None or self._opening.version != config.witness.opened:
            (peer,) = config.voters - {self._node}
            self._opening = _Opening(version=config.witness.opened, peer=config.nodes[peer])
        opening = self._opening
        if opening.decided_because:
            return None
        self._watch_peer(opening, config, table, own, now_ms)
        if because := self._proof(opening, config, table, now_ms):
            opening.decided_because = because
            if opening.peer_is_off:
                duration_ms = 0 if opening.off_ms is None else opening.off_ms - opening.ordered_ms
                self._fenced = _Fenced(opening.peer, because, table.quiet_from_ms(opening.peer.id), duration_ms)
            return WitnessDecision(version=opening.version, voters=config.voters, dropped=opening.peer.id)
        order = None if own.withdrawn else self._next_order(opening, config, now_ms)
        if own.phase is NodePhase.MEMBER and not self.failure:
            self.lease_until_ms = max(self.lease_until_ms, now_ms + config.timing.lease_ms)
        return order

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _may_decide(self, config: Config, own: OwnState) -> bool:
        """Return whether the tie-breaker is open, and was opened for this process."""
        if not (config.fencing_breaks_ties and config.witness_open and self._node in config.voters):
            return False
        member = config.nodes[self._node]
        return own.admitted and member.up and member.boot == own.boot and not self._has_been_stopping

    def _is_still_fenced(self, fenced: _Fenced, config: Config | None, table: HeartbeatTable) -> bool:
        """Return False once the process has sent another heartbeat. The proof does not cover its next incarnation."""
        if config is None or not config.fencing_breaks_ties:
            return False
        peer, heartbeat = fenced.peer, table.last(fenced.peer.id)
        return heartbeat is None or heartbeat.boot != peer.boot or table.quiet_from_ms(peer.id) == fenced.quiet_from_ms

    def _watch_peer(self, opening: _Opening, config: Config, table: HeartbeatTable, own: OwnState, now_ms: int) -> None:
        """Begin an attempt when the lease from the peer has expired, and end it when the peer acknowledges again."""
        peer, heartbeat = opening.peer, table.last(opening.peer.id)
        if heartbeat is not None and (heartbeat.boot, heartbeat.phase) == (peer.boot, NodePhase.STOPPING):
            opening.peer_is_stopping = True
        lease_ms = table.lease_until_ms(peer.id)
        if lease_ms != opening.peer_lease_ms:
            opening.peer_lease_ms, opening.attempt = lease_ms, None
        if lease_ms > now_ms:
            opening.coordinator, self.next_ms = own.coordinator or opening.coordinator, lease_ms
        elif opening.attempt is None:
            # Count from now and not from the expiry, because this node itself may have been stalled.
            opening.attempt = _Attempt(
                began_ms=now_ms,
                patience_ms=tie_patience_ms(config),
                is_preferred=wins_tie(config, {self._node}, opening.coordinator),
            )
        attempt = opening.attempt
        if attempt is None or attempt.level or attempt.failure:
            return
        # Each of these changes only once, so that a link that heals cannot bring the fence forward.
        attempt.has_lost_clients |= own.has_lost_clients
        attempt.hears_peer &= table.unheard_ms(peer.id, now_ms) <= max(TIE_GRACE_MS, config.timing.lease_ms)
        is_deaf = self._peer_is_deaf(attempt, peer.id, config, table)
        turn_ms = _turn_ms(config, self._node, attempt, peer_is_deaf=is_deaf, stop_wanted=own.stop_wanted)
        attempt.due_ms = attempt.began_ms + attempt.patience_ms + turn_ms

    def _peer_is_deaf(self, attempt: _Attempt, peer: NodeId, config: Config, table: HeartbeatTable) -> bool:
        """Return whether the peer's heartbeats still arrive, and report that this node's do not."""
        heartbeat = table.last(peer)
        if heartbeat is None or not attempt.hears_peer or (table.quiet_from_ms(peer) or 0) <= attempt.began_ms:
            return False
        return not heartbeat.receives(self._node, config.timing.lease_ms)

    def _proof(self, opening: _Opening, config: Config, table: HeartbeatTable, now_ms: int) -> str:
        """Return the proof that the peer's process has not decided and never will, or an empty string."""
        peer, heartbeat = opening.peer, table.last(opening.peer.id)
        if heartbeat is not None and (heartbeat.boot, heartbeat.phase) == (peer.boot, NodePhase.STOPPED):
            return PeerExited()
        if opening.attempt is not None and (opening.peer_is_stopping or config.nodes[peer.id].stopped):
            return PeerStopped()
        if opening.confirmed:
            opening.peer_is_off = True
            return ConfirmedDownInTie()
        if opening.off_ms is not None and self._stays_silent(opening, opening.off_ms, table, config, now_ms):
            opening.peer_is_off = True
            return PoweredOffInTie(device=opening.device)
        return ""

    def _stays_silent(self, opening: _Opening, off_ms: int, table: HeartbeatTable, config: Config, now_ms: int) -> bool:
        """Return whether the heartbeats agree that the peer is off. If they disagree, the device has failed."""
        heartbeat, quiet_from_ms = table.last(opening.peer.id), table.quiet_from_ms(opening.peer.id)
        if heartbeat is None or quiet_from_ms is None or heartbeat.boot > opening.peer.boot:
            return True
        if quiet_from_ms > off_ms + IN_FLIGHT_MS:
            opening.off_ms = None
            if opening.attempt is not None:
                opening.attempt.failures.append(StillSendsHeartbeats(device=opening.device, node=opening.peer.name))
            return False
        silent_at_ms = quiet_from_ms + config.timing.lease_ms
        self.next_ms = silent_at_ms if silent_at_ms > now_ms else self.next_ms
        return silent_at_ms <= now_ms

    def _next_order(self, opening: _Opening, config: Config, now_ms: int) -> FenceOrder | None:
        """Return the order for the next fencing level if it is due. After the last level, pause and begin again."""
        attempt = opening.attempt
        if attempt is None or opening.ticket is not None or opening.off_ms is not None:
            return None
        levels = verified_levels(config, opening.peer.id)
        if now_ms >= attempt.due_ms and attempt.level >= len(levels):
            failure = all_of(*attempt.failures) or NoVerifiedDevice()
            attempt.failure, attempt.failures = bounded(failure, REASON_LENGTH_MAX), []
            attempt.level, attempt.due_ms = 0, now_ms + RETRY_MS
        if now_ms < attempt.due_ms:
            self.next_ms = attempt.due_ms
            return None
        level = levels[attempt.level]
        attempt.level += 1
        self._ticket -= 1
        opening.ticket, opening.device = self._ticket, level_name(level)
        opening.ordered_ms = now_ms
        return FenceOrder(ticket=self._ticket, devices=level, reason=BreakingTie(), breaks_tie=True)


def _turn_ms(config: Config, node: NodeId, attempt: _Attempt, *, peer_is_deaf: bool, stop_wanted: bool) -> int:
    """Return how long ``node`` waits for its turn to fence.

    A node that still hears its peer goes first, because that peer may receive nothing at all and cannot tell this from
    a crash. Next is the preferred node (:mod:`clussvc.quorum.ranking`), then the other, then one that could not serve.
    """
    handicaps = attempt.has_lost_clients + stop_wanted
    if peer_is_deaf and not handicaps:
        return 0
    return tie_turn_ms(config, node, turns_ahead=(not attempt.is_preferred) + 2 * handicaps)

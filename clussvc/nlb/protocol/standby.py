"""Standby of an NLB host whose heartbeats are lost: sends and judges arbitration claims, and reports the loss.

The protocol is described in :mod:`clussvc.nlb.protocol.arbitration`.
"""

from __future__ import annotations

from clussvc.model.facts.groups.farms import HeartbeatsLost, name_hosts
from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.protocol.arbitration import REPEAT_MS, Arbiter, prevails
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import ArbitrationClaim, ClaimAnswered, ClaimVerdict, SendBeacon, SendClaim
from clussvc.nlb.protocol.participation import Participation
from clussvc.nlb.protocol.peer_table import PeerTable

CLIENT_MEMORY_DETECTIONS = 4
"""Number of detection times by which a host that judges a claim remembers client traffic longer than the claimant does.
The margin keeps a single frame that both received from deciding the ranking.
"""


class Standby:
    """Decides from claims and verdicts whether another host serves instead of this one."""

    def __init__(
        self,
        local: LocalHost,
        peers: PeerTable,
        isolation: IsolationDetector,
        participation: Participation,
        recorder: EventRecorder,
    ) -> None:
        self._local = local
        self._peers = peers
        self._isolation = isolation
        self._participation = participation
        self._recorder = recorder
        self.arbiter = Arbiter()
        self.ignored_by: frozenset[HostId] = frozenset()
        """The hosts that this one receives, but cannot join because they do not receive it."""
        self._challenge_ms: int | None = None

    @property
    def active(self) -> bool:
        """Whether this host has left because another one serves instead."""
        return not self._participation.running and self.arbiter.standby_for is not None

    def isolation_reason(self) -> str:
        """Return why lost heartbeats keep this host from taking part, or an empty string."""
        if self.arbiter.standby_for is not None:
            return f"heartbeats between it and host {self.arbiter.standby_for} are lost, and that host serves instead"
        if self._isolation.isolated:
            expected = name_hosts(self._isolation.expected_peers(self._local.id))
            return (
                f"it receives no client traffic, and no heartbeats from {expected}, which should be online;"
                " it may be isolated"
            )
        return ""

    def missing_hosts(self) -> set[HostId]:
        """Return the other configured hosts whose nodes are up and whose heartbeats do not arrive."""
        others = self.arbiter.hosts - {self._local.id} - self._peers.host_ids
        return {host for host in others if not self._isolation.is_down(host)}

    def undecided_hosts(self) -> list[HostId]:
        """Return the missing hosts that may still be taking traffic."""
        return self.arbiter.undecided(self.missing_hosts())

    def end_if_obsolete(self) -> None:
        """End the standby if the serving host is no longer missing, or this host is inactive anyway."""
        if self.arbiter.standby_for not in self.missing_hosts() or self._participation.inactive_reason():
            self.arbiter.standby_for = None

    def begin(self, serving: HostId) -> None:
        """Go on standby for the host that serves instead, and report that."""
        self.arbiter.standby_for = serving
        self._report_loss()

    def send_claims(self, now_ms: int, *, is_leader: bool) -> None:
        """Send the claims that are due. A host on standby sends them to the host that serves instead, and the leader of
        a side to all missing hosts.
        """
        targets: set[HostId] = set()
        if self.active and self.arbiter.standby_for is not None:
            targets = {self.arbiter.standby_for}
        elif self._participation.running and is_leader:
            targets = self.missing_hosts()
        for host in self.arbiter.due(targets, now_ms):
            claim = self._own_claim(now_ms, memory_ms=REPEAT_MS if self.active else self._local.detection_ms)
            self._recorder.emit(self.arbiter.send(host, claim, now_ms))

    def challenge(self, now_ms: int) -> None:
        """Send claims while this host cannot join, so that the serving hosts yield if this one has the better claim.

        The verdicts are ignored: a host that grants the claim leaves, and an ordinary convergence follows.
        """
        local = self._local
        ignoring = [peer.heartbeat for peer in self._peers.all if local.id not in peer.heartbeat.members]
        if not ignoring or local.adopted is not None or self._recorder.findings:
            self.ignored_by, self._challenge_ms = frozenset(), None
        elif self._challenge_ms is None:
            self._challenge_ms = now_ms + 2 * local.detection_ms
        elif now_ms >= self._challenge_ms:
            self._challenge_ms = now_ms + REPEAT_MS
            self.ignored_by = frozenset(heartbeat.host for heartbeat in ignoring)
            serving = {heartbeat.host for heartbeat in ignoring if heartbeat.generation} & self.arbiter.hosts
            claim = self._own_claim(now_ms, memory_ms=REPEAT_MS)
            for host in sorted(serving | self.missing_hosts()):
                self._recorder.emit(SendClaim(to=host, ticket=0, claim=claim))

    def broken_links(self) -> set[tuple[HostId, HostId]]:
        """Return the sender and receiver of the lost heartbeats that keep this host from serving."""
        me = self._local.id
        if self.arbiter.standby_for is not None:
            return {(self.arbiter.standby_for, me)}
        if self._isolation.isolated:
            return {(host, me) for host in self._isolation.expected_peers(me)}
        return {(me, host) for host in self.ignored_by}

    @property
    def beacon_ms(self) -> int | None:
        """When the next beacon is due, or None if this host is not isolated."""
        sends = self._isolation.isolated and not self._participation.inactive_reason()
        return self._isolation.beacon_ms if sends else None

    def send_beacon(self, now_ms: int) -> None:
        """Send a beacon if one is due, so that hosts that all left during a stall notice its end without a client."""
        if self.beacon_ms is not None and now_ms >= self.beacon_ms:
            self._isolation.beacon_ms = now_ms + self._local.cluster.period_ms
            self._recorder.emit(SendBeacon())

    def handle_verdict(self, answer: ClaimAnswered, now_ms: int) -> bool:
        """Act on the answer to a claim. Return False if it is out of date."""
        if not self.arbiter.record_verdict(answer, now_ms):
            return False
        if answer.verdict is ClaimVerdict.REFUSED:
            self.begin(answer.host)
        elif answer.verdict is not ClaimVerdict.RETRY and answer.host == self.arbiter.standby_for:
            self.arbiter.standby_for = None
        return True

    def judge(self, claim: ArbitrationClaim, now_ms: int) -> ClaimVerdict:
        """Return the verdict on another host's claim. The caller must give up its map before it sends a grant."""
        own = self._own_claim(now_ms, memory_ms=REPEAT_MS + CLIENT_MEMORY_DETECTIONS * self._local.detection_ms)
        if claim.host in own.side or claim.host not in self.arbiter.hosts or self._isolation.is_down(claim.host):
            # The claim is out of date, or this host does not yet know what the claimant knows.
            return ClaimVerdict.RETRY
        wins = prevails(claim, own, claimant_reachable=claim.host not in self.missing_hosts())
        return ClaimVerdict.GRANTED if wins else ClaimVerdict.REFUSED

    def update_report(self, *, converged: bool) -> None:
        """Report that this host is isolated, and withdraw the report when it serves again or is inactive."""
        if self._participation.inactive_reason() or (self._participation.running and converged):
            self.arbiter.loss_report = ""
        elif self._isolation.isolated or self.ignored_by:
            self._report_loss()

    def _own_claim(self, now_ms: int, *, memory_ms: int) -> ArbitrationClaim:
        """Describe this host's side, counting client traffic of the last ``memory_ms``."""
        local = self._local
        side = [peer.heartbeat for peer in self._peers.all if local.id in peer.heartbeat.members]
        weights = [local.rule_states.weights(), *(heartbeat.weights for heartbeat in side)]
        client_ms = self._isolation.last_client_ms
        return ArbitrationClaim(
            host=local.id,
            side=frozenset({local.id, *(heartbeat.host for heartbeat in side)}),
            hears_clients=client_ms is not None and now_ms - client_ms <= memory_ms,
            served_rules=sum(any(each[slot] for each in weights) for slot in range(len(local.rules))),
            has_map=local.adopted is not None or any(heartbeat.generation for heartbeat in side),
        )

    def _report_loss(self) -> None:
        reason = self.isolation_reason() or f"its heartbeats do not reach {name_hosts(self.ignored_by)}"
        message = HeartbeatsLost(host=self._local.id, because=reason)
        if message != self.arbiter.loss_report:
            self.arbiter.loss_report = message
            self._recorder.log_event(0, message, Severity.ERROR)

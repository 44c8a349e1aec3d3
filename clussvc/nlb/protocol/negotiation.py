"""Negotiation of the next bucket maps: an NLB host's progress from converging through stable to converged."""

from __future__ import annotations

from collections import OrderedDict

from clussvc.model.facts.groups.farms import FarmWasPartitioned, HostConverged, HostConverging, name_hosts
from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.protocol.agreement import Agreement, HostStatement, agree, agreement_value
from clussvc.nlb.protocol.causes import cause_of, is_settled, stall_reports
from clussvc.nlb.protocol.heartbeat import ConvergenceState, MembershipHeartbeat
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.peer_table import PeerTable
from clussvc.nlb.protocol.peers import PeerSelection, select_peers
from clussvc.nlb.protocol.standby import Standby

PROMISES_MAX = 8
"""Number of agreements that a host remembers having announced as stable. Another host may still adopt one of them."""
STALL_DETECTIONS = 4
"""A convergence that lasts for this many detection times is reported as stalled. In the simulation, every convergence
that is not stalled takes less than two."""


class Negotiation:
    """Computes the agreement that this host announces, and adopts it once all members have promised to."""

    def __init__(
        self,
        local: LocalHost,
        peers: PeerTable,
        isolation: IsolationDetector,
        standby: Standby,
        recorder: EventRecorder,
    ) -> None:
        self._local = local
        self._peers = peers
        self._isolation = isolation
        self._standby = standby
        self._recorder = recorder
        self.state = ConvergenceState.CONVERGING
        self.proposal: Agreement | None = None
        """The agreement that this host would adopt next, if one is being negotiated."""
        self.admitted: frozenset[HostId] = frozenset()
        """The peers with which this host negotiates, even if it has no proposal yet."""
        self.because = "it has not been started"
        """The cause of the state, or what the host is waiting for."""
        self.convergences = 0
        self.listen_until_ms = 0
        """The time before which a host without a map must not form a cluster of its own."""
        self._promises: OrderedDict[int, Agreement] = OrderedDict()
        self._converging_since_ms = 0

    @property
    def converged(self) -> bool:
        """Whether the adopted map is current."""
        return self.state is ConvergenceState.CONVERGED

    @property
    def is_leader(self) -> bool:
        """Whether this host is stable or converged and has the lowest id of the members. That host sends the
        arbitration claims for its side.
        """
        adopted = self._local.adopted
        agreement = adopted.agreement if adopted and self.converged else self.proposal
        if self.state is ConvergenceState.CONVERGING or agreement is None:
            return False
        return min(agreement.members) == self._local.id

    def begin(self, now_ms: int, reason: str) -> None:
        """Enter the converging state."""
        self.state = ConvergenceState.CONVERGING
        self._converging_since_ms = now_ms
        self.convergences += 1
        self.because = reason
        self._recorder.add_history(now_ms, "converging", self._local.handover.generation, (), reason)

    def withdraw(self) -> None:
        """Discard the proposal and all promises."""
        self.proposal = None
        self.admitted = frozenset()
        self._promises.clear()

    def follow(self, heartbeat: MembershipHeartbeat, now_ms: int) -> None:
        """Adopt a promised agreement if the heartbeat shows that another of its members has adopted it."""
        promised = self._promises.get(heartbeat.agreement)
        if (
            promised is not None
            and heartbeat.state is ConvergenceState.CONVERGED
            and heartbeat.generation == promised.generation
            and heartbeat.generation > self._local.handover.generation
            and heartbeat.host in promised.members
        ):
            self._adopt(promised, now_ms)

    def reconsider(self, now_ms: int) -> None:
        """Derive the state and the proposal from the current heartbeats, and adopt the proposal if it is due."""
        local = self._local
        selection = select_peers(
            local.comparable_heartbeat(), self._peers.live, rules=local.rules, may_take=local.handover.may_take
        )
        self.admitted = frozenset(selection.others)
        self._recorder.set_findings(selection.findings, now_ms, lasting_ms=local.detection_ms)
        local.handover.yield_to(self._peers.all, local.known_maps)
        local.claim_former_buckets([peer.statement for peer in selection.others.values()])
        mine = local.statement()
        if self._is_settled(selection, mine):
            self._isolation.suspected_since_ms = None
            self.state, self.proposal, self.because = ConvergenceState.CONVERGED, None, ""
            return
        if self.converged:
            self._reopen(selection, mine, now_ms)
        self.proposal = proposal = None if selection.blocked else self._agree(selection, mine)
        self.state = ConvergenceState.CONVERGING
        if proposal is None or not self._has_listened(selection, now_ms):
            self.because = self._no_proposal_reason(selection)
            return
        self.because = self._not_stable_reason(selection, proposal, now_ms)
        if self.because:
            return
        self._promise(proposal)
        self.because = self._not_adopted_reason(selection, proposal)
        if not self.because:
            self._adopt(proposal, now_ms)

    def stall_reports(self, now_ms: int) -> tuple[str, ...]:
        """Describe the pairs of hosts that disagree about the members, once lost frames cannot explain the delay."""
        lasting_ms = now_ms - self._converging_since_ms
        if self.converged or self._recorder.findings or lasting_ms < STALL_DETECTIONS * self._local.detection_ms:
            return ()
        members = {peer.heartbeat.host: peer.heartbeat.members for peer in self._peers.all}
        members[self._local.id] = self.proposal.members if self.proposal else self._peers.host_ids
        return stall_reports(members, lasting_ms)

    def _is_settled(self, selection: PeerSelection, mine: HostStatement) -> bool:
        """Return whether the adopted map is still valid."""
        local = self._local
        if local.adopted is None or selection.blocked or local.handover.has_other_rules(local.rule_set):
            return False
        return is_settled(local.adopted.agreement, selection, mine)

    def _reopen(self, selection: PeerSelection, mine: HostStatement, now_ms: int) -> None:
        """Leave the converged state, and log why."""
        local = self._local
        assert local.adopted is not None
        other_rules = local.handover.has_other_rules(local.rule_set)
        cause, reason = cause_of(local.adopted.agreement, selection, mine, other_rules=other_rules)
        self.begin(now_ms, reason)
        self._recorder.log_event(0, HostConverging(host=local.id, cause=cause.text, because=reason))
        outsiders = [
            host
            for host, peer in selection.others.items()
            if peer.heartbeat.generation and local.handover.is_outsider(host)
        ]
        if outsiders:
            self._recorder.log_event(
                18, FarmWasPartitioned(host=local.id, others=tuple(sorted(outsiders))), Severity.WARNING
            )

    def _agree(self, selection: PeerSelection, mine: HostStatement) -> Agreement | None:
        """Return the agreement that follows from all statements, or None if some peer's bitmaps are unknown."""
        local, rule_set = self._local, self._local.rule_set
        statements = [mine, *(peer.statement for peer in selection.others.values())]
        value = agreement_value(statements, rule_set.codes, rule_set.buckets)
        if self.proposal is not None and self.proposal.value == value:
            return self.proposal
        if value in self._promises:
            return self._promises[value]
        claims = {local.id: local.claims()}
        for host, peer in selection.others.items():
            known = local.known_maps.claims(peer.statement)
            if known is None:
                return None
            claims[host] = known
        return agree(statements, claims, rule_set.rules, rule_set.codes, rule_set.buckets)

    def _has_listened(self, selection: PeerSelection, now_ms: int) -> bool:
        """Return whether some host has a map, or no unknown host can have one: this host has listened for long enough,
        or has returned from a stall together with all configured hosts.
        """
        former, configured = self._local.former.members, self._standby.arbiter.hosts
        return (
            self._local.adopted is not None
            or bool(former and configured and former | configured <= {self._local.id, *selection.others})
            or now_ms >= self.listen_until_ms
            or any(peer.heartbeat.generation for peer in selection.others.values())
        )

    def _no_proposal_reason(self, selection: PeerSelection) -> str:
        if selection.findings and selection.blocked:
            return selection.findings[0].message.rstrip(".")
        return "waiting for the maps of other hosts" if self.proposal is None else "listening for other hosts"

    def _not_stable_reason(self, selection: PeerSelection, proposal: Agreement, now_ms: int) -> str:
        """Return why this host cannot promise to adopt the proposal yet, or an empty string."""
        local = self._local
        if self._isolation.suspects_isolation(local.id, local.cluster, now_ms, hears_hosts=bool(self._peers.live)):
            expected = name_hosts(self._isolation.expected_peers(local.id))
            return f"no client traffic, and no heartbeats from {expected}; this host may be isolated"
        absent = (local.adopted.agreement.members if local.adopted else local.former.members) - proposal.members
        if awaited := self._isolation.awaited_after_stall(absent, now_ms):
            return f"frames arrive again; waiting for the heartbeats of {name_hosts(awaited)}"
        if disagreeing := self._disagreeing(selection, proposal):
            return f"waiting for {name_hosts(disagreeing)} to agree on members, weights and rules"
        return ""

    def _not_adopted_reason(self, selection: PeerSelection, proposal: Agreement) -> str:
        """Return why this host cannot be the first to adopt the proposal yet, or an empty string."""
        lowest = min(proposal.members)
        if lowest != self._local.id:
            return f"waiting for host {lowest} to finish the convergence"
        if not_stable := self._not_stable(selection):
            return f"waiting for {name_hosts(not_stable)} to become stable"
        if undecided := self._standby.undecided_hosts():
            return f"no heartbeats from {name_hosts(undecided)}; waiting for an answer over the cluster network"
        return ""

    def _disagreeing(self, selection: PeerSelection, proposal: Agreement) -> list[HostId]:
        """Return the peers that do not announce this agreement."""
        return [
            host
            for host, peer in selection.others.items()
            if peer.heartbeat.agreement != proposal.value or peer.heartbeat.members != proposal.members
        ]

    def _not_stable(self, selection: PeerSelection) -> list[HostId]:
        """Return the peers that have not yet promised to adopt what they announce."""
        return [host for host, peer in selection.others.items() if peer.heartbeat.state is not ConvergenceState.STABLE]

    def _promise(self, proposal: Agreement) -> None:
        self.state = ConvergenceState.STABLE
        self._promises[proposal.value] = proposal
        self._promises.move_to_end(proposal.value)
        if len(self._promises) > PROMISES_MAX:
            self._promises.popitem(last=False)

    def _adopt(self, agreement: Agreement, now_ms: int) -> None:
        local, handover = self._local, self._local.handover
        before = handover.claims(local.rule_set)
        handover.adopt(agreement, local.rule_set, self._isolation.is_down)
        local.former.record_adoption(agreement.members, now_ms)
        self.state, self.proposal, self.because = ConvergenceState.CONVERGED, None, ""
        for share in (*agreement.shares.values(), before):
            for bits in share:
                local.known_maps.add(bits)
        for value in [value for value, each in self._promises.items() if each.generation <= agreement.generation]:
            del self._promises[value]
        for peer in self._peers.all:
            handover.release(peer, local.known_maps)
        handover.yield_to(self._peers.all, local.known_maps)
        members = tuple(sorted(agreement.members))
        self._recorder.add_history(now_ms, "converged", handover.generation, members, "")
        others = tuple(host for host in members if host != local.id)
        converged = HostConverged(host=local.id, others=others, is_default=members[0] == local.id)
        self._recorder.log_event(29 if converged.is_default else 28, converged)

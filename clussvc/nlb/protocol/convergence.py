"""Convergence: the pure state machine by which the hosts of an NLB cluster agree on which host serves which clients.

Every host announces in its heartbeats the buckets that it owns and its weights. From the heartbeats that it has
received, each host computes the next maps (:mod:`.agreement`) and announces the *agreement*, a number that is equal on
two hosts exactly if they would adopt the same maps. The *detection time* is the heartbeat period times the tolerance:
a host from which no heartbeat arrives for that long counts as dead.

| state | meaning |
|---|---|
| converging | a host joined or left, a weight or rule changed, or not all members announce this host's agreement |
| stable | all members announce this host's agreement, and it has promised to adopt it |
| converged | the host has adopted the maps, under a *generation* above all earlier ones |

The lowest member, which becomes the default host, adopts as soon as all are stable. The others adopt when they learn
of that. No step waits for a fixed number of periods: every change is sent immediately, so a convergence takes a few
messages in each direction. Only detecting a crashed host takes time, unless the cluster declares the node down.

**One owner.** Outside partitions, no two hosts accept new connections in the same bucket, even during convergence:

1. While hosts converge, all keep using the previous map.
2. Each host adopts a map at its own moment, and gives up the buckets that it loses at that moment. It serves a bucket
   gained from a live host only after that host has announced that it has adopted the map too (:mod:`.handover`). It
   serves a bucket gained from a dead host immediately.
3. A host that has sent no heartbeat for the detection time minus two periods drops its map and rejoins, because the
   others may have missed its last two heartbeats and be reassigning its buckets. The filter has the same deadman timer
   (see :class:`~clussvc.nlb.protocol.messages.SendHeartbeat`), in case the host process stalls.
4. A host without a map listens for the detection time before it forms a cluster of its own, unless it receives the
   heartbeats of all configured hosts.
5. A map that leaves out a host whose node is up is adopted only after that host has confirmed over the cluster network
   that it takes no traffic (:mod:`.arbitration`). When heartbeats are lost, one side therefore serves all clients and
   the other hosts go on standby.

If the cluster network is partitioned as well, the side without quorum takes no traffic, unless the farm is autonomous.
When two sides that both had a map meet again, the side with the weaker claim yields each bucket immediately, and they
converge on one map.

**Isolation.** If a host receives no heartbeats although the configuration shows other hosts as online, either it is
the only one that works or it cannot receive. It does not adopt a new map immediately, because the others may still
receive its heartbeats and would yield everything to it. If a client's frame arrives meanwhile, it can receive, and
takes all buckets. If nothing has changed after another detection time, it leaves, so that the others continue without
it. It rejoins when it receives a heartbeat, client traffic or the *beacon* that every isolated host sends in each
period, or when the configuration shows no other host as online.

**Broken links.** Other hosts repeat the heartbeats that a host does not receive directly (:mod:`.relay`).

**Stalls.** When frames arrive again after a silence, a host waits a few periods for the other members before it adopts
a map without them. A host that has dropped its map asks for the same buckets again (:mod:`.former_map`).

**Connections survive a move.** The previous owner of a bucket keeps its connections, and announces the bucket groups
that have some (the idle map). On the new owner these buckets are *dirty*: it accepts new connections in them, and
silently drops packets of connections that it does not track.

**Misconfigured hosts** are detected by comparing heartbeats. One that has no map is not admitted, and the others
continue without it. If both have a map, all hosts keep the previous one until the difference is gone.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import assert_never

from clussvc.model.facts.groups.farms import HostDrained, HostReloaded, HostStarted, HostStopped, HostWasSilent
from clussvc.model.reports import Severity
from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters, HostState
from clussvc.nlb.mac import address_octets
from clussvc.nlb.protocol.heartbeat import ConvergenceState, HostName, MapPart
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.isolation import LOST_MAX, IsolationDetector
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import (
    ArbitrationClaim,
    ClaimAnswered,
    ClaimVerdict,
    ClientTrafficSeen,
    ConnectionsReported,
    Control,
    HeartbeatReceived,
    HeartbeatRefused,
    HostsConfigured,
    HostsOnline,
    HostStatus,
    HostView,
    LinkChanged,
    MapsReceived,
    NameReceived,
    NeighbourHeard,
    NlbAction,
    NlbEvent,
    NlbTick,
    NodesUp,
    OwnershipTable,
    ParametersChanged,
    ProbesAnswered,
    QuorumChanged,
    RelayRequested,
    ResourcesOnline,
    RuleState,
    SuspensionChanged,
    TeamChanged,
    UseTable,
)
from clussvc.nlb.protocol.negotiation import Negotiation
from clussvc.nlb.protocol.participation import Participation
from clussvc.nlb.protocol.peer_table import PEERS_MAX, PeerTable
from clussvc.nlb.protocol.peers import peer_of
from clussvc.nlb.protocol.relay import HeartbeatRelay
from clussvc.nlb.protocol.sender import NlbHeartbeatSender, significant_fields
from clussvc.nlb.protocol.standby import Standby


class Convergence:
    """The convergence machine of one host. Each call processes one input and returns the actions to perform.

    This class dispatches events, starts and stops the host, and runs its parts in order: :class:`Participation`,
    :class:`Negotiation`, :class:`NlbHeartbeatSender` and :class:`Standby`.

    Times are milliseconds on the caller's monotonic clock. ``boot`` must be greater than in any earlier incarnation of
    the host (milliseconds since 1970 will do), because heartbeats with an older one are refused. It is incremented
    whenever the host drops its map. ``host_code`` is 32 bits that identify the machine. ``quorum`` is whether the node
    initially holds quorum.
    """

    def __init__(
        self, *, cluster: ClusterParameters, host: HostParameters, host_code: int, boot: int, quorum: bool = False
    ) -> None:
        self._local = local = LocalHost(cluster, host, host_code, boot)
        self._recorder = recorder = EventRecorder()
        self._isolation = isolation = IsolationDetector()
        self._peers = peers = PeerTable()
        self._participation = Participation(local, isolation, recorder, quorum=quorum)
        self._standby = Standby(local, peers, isolation, self._participation, recorder)
        self._arbiter = self._standby.arbiter
        self._negotiation = Negotiation(local, peers, isolation, self._standby, recorder)
        self._sender = NlbHeartbeatSender(local, self._negotiation, recorder)
        self._relay = HeartbeatRelay(local, recorder)
        self._connections = ConnectionsReported(number=0, total=0, buckets=())
        """The filter's latest report."""
        self._now_ms = 0

    # --- inputs -------------------------------------------------------------------------------------------------------

    def handle(self, event: NlbEvent, now_ms: int) -> tuple[NlbAction, ...]:
        """Process an event, and return the actions to perform in order."""
        self._now_ms = now_ms
        changed = self._rejoin_if_due(now_ms)
        changed |= self._dispatch(event, now_ms)
        return self._step(now_ms, changed=changed)

    def control(self, command: Control, now_ms: int) -> tuple[HostStatus, tuple[NlbAction, ...]]:
        """Apply an administrator's command. Return its status and the actions to perform."""
        self._now_ms = now_ms
        self._rejoin_if_due(now_ms)
        status = self._participation.apply(command)
        return status, self._step(now_ms, changed=True)

    def set_rule_states(self, states: Mapping[int, RuleState], now_ms: int) -> tuple[NlbAction, ...]:
        """Set the desired rule states by rule code, whether or not the host is running. Missing rules are enabled."""
        self._now_ms = now_ms
        changed = self._rejoin_if_due(now_ms)
        changed |= self._local.rule_states.set_states(states)
        return self._step(now_ms, changed=changed)

    def answer_claim(self, claim: ArbitrationClaim, now_ms: int) -> tuple[ClaimVerdict, tuple[NlbAction, ...]]:
        """Judge another host's claim. The actions must be performed before the verdict is sent."""
        self._now_ms = now_ms
        self._rejoin_if_due(now_ms)
        self._peers.expire(now_ms, self._local.detection_ms, self._isolation)
        verdict = self._judge(claim, now_ms) if self._running else ClaimVerdict.GRANTED
        return verdict, self._step(now_ms, changed=True)

    def _dispatch(self, event: NlbEvent, now_ms: int) -> bool:
        """Record an event. Return whether it may affect the negotiation or the filter's table."""
        local, isolation, changed = self._local, self._isolation, False
        match event:
            case HeartbeatReceived():
                changed = self._receive_heartbeat(event, now_ms)
            case MapsReceived(part=part):
                changed = self._receive_maps(part, now_ms)
            case RelayRequested(request=request):
                if self._uses_segment:
                    self._relay.receive_request(request, now_ms)
            case NameReceived(name=name):
                changed = self._receive_name(name, now_ms)
            case NlbTick():
                pass
            case NodesUp(hosts=hosts):
                changed, isolation.nodes_up = hosts != isolation.nodes_up, hosts
                local.handover.release_from_dead(isolation.is_down)
            case HostsOnline(hosts=hosts):
                changed, isolation.hosts_online = hosts != isolation.hosts_online, hosts
            case HostsConfigured(hosts=hosts):
                changed, self._arbiter.hosts = hosts != self._arbiter.hosts, hosts
            case ClaimAnswered():
                changed = self._standby.handle_verdict(event, now_ms)
            case ClientTrafficSeen():
                changed, isolation.last_client_ms = isolation.record_frame(now_ms, local.cluster.period_ms), now_ms
            case NeighbourHeard():
                changed = isolation.record_frame(now_ms, local.cluster.period_ms)
            case QuorumChanged(held=held):
                self._participation.quorum = held
            case SuspensionChanged(suspended=suspended):
                self._participation.resource_suspended, isolation.isolated = suspended, False
            case LinkChanged(up=up):
                self._participation.link_up = up
            case ResourcesOnline(names=names):
                changed, local.rule_states.online = True, frozenset(name.casefold() for name in names)
            case ProbesAnswered(titles=titles):
                changed, local.rule_states.answering = titles != local.rule_states.answering, titles
            case HeartbeatRefused(reason=reason):
                self._recorder.count_refused(local.id, reason)
            case ConnectionsReported():
                changed = self._record_connections(event)
            case ParametersChanged(cluster=cluster, host=host):
                self._change_parameters(cluster, host, now_ms)
                changed = True
            case TeamChanged(team=team):
                changed, local.team = team != local.team, team
            case _:
                assert_never(event)
        return changed

    def _receive_heartbeat(self, event: HeartbeatReceived, now_ms: int) -> bool:
        heartbeat, local, isolation = event.heartbeat, self._local, self._isolation
        own = (heartbeat.host, heartbeat.host_code) == (local.id, local.host_code)
        if own or not self._uses_segment:
            return False
        self._relay.record_heartbeat(heartbeat, now_ms)
        if self._peers.is_replay(heartbeat):
            if not heartbeat.relayed:
                self._recorder.counters["heartbeats that were old"] += 1
            return False
        isolation.record_heartbeat(now_ms, local.cluster.period_ms)
        self._arbiter.record_heartbeat(heartbeat.host)
        if heartbeat.state is ConvergenceState.LEAVING:
            isolation.left.add(heartbeat.host)
            if local.adopted is not None:
                self._arbiter.record_leave(heartbeat.host)
        else:
            isolation.left.discard(heartbeat.host)
        if not self._running:
            # A heartbeat has arrived, so this host is not isolated after all. The peer will repeat its heartbeat once
            # this host has rejoined.
            isolation.isolated = False
            return True
        self._peers.record_sequence(heartbeat)
        self._relay.relay_heartbeat(heartbeat, now_ms)
        return self._update_peer(event, now_ms)

    def _update_peer(self, event: HeartbeatReceived, now_ms: int) -> bool:
        """Add, refresh or remove the sender's entry in the peer table. Return whether anything is new."""
        heartbeat, local, live = event.heartbeat, self._local, self._peers.live
        key = heartbeat.host, heartbeat.host_code
        if self._isolation.is_down(heartbeat.host):
            self._recorder.counters["heartbeats of nodes that are not up"] += 1
            return live.pop(key, None) is not None
        if heartbeat.state is ConvergenceState.LEAVING:
            leaving = live.pop(key, None)
            if leaving is not None:
                leaving.heartbeat = heartbeat
                local.handover.release(leaving, local.known_maps)
            return leaving is not None
        known = live.get(key)
        if known is None and len(live) >= PEERS_MAX:
            self._recorder.counters["heartbeats of too many hosts"] += 1
            return False
        if known is not None and significant_fields(known.heartbeat) == significant_fields(heartbeat):
            known.received_ms, known.heartbeat, known.source = now_ms, heartbeat, event.source
            return False
        live[key] = peer = peer_of(heartbeat, received_ms=now_ms, source=event.source)
        local.handover.release(peer, local.known_maps)
        self._negotiation.follow(heartbeat, now_ms)
        return True

    def _receive_name(self, name: HostName, now_ms: int) -> bool:
        self._peers.record_name(name)
        return name.host != self._local.id and self._isolation.record_frame(now_ms, self._local.cluster.period_ms)

    def _receive_maps(self, part: MapPart, now_ms: int) -> bool:
        if part.buckets != self._local.rule_set.buckets or not self._running:
            return False
        self._relay.relay_maps(part, now_ms)
        known_maps = self._local.known_maps
        before = len(known_maps)
        for bits in part.bits.values():
            known_maps.add(bits)
        return len(known_maps) != before

    def _record_connections(self, report: ConnectionsReported) -> bool:
        was_drained = self._is_drained()
        self._connections, self._sender.packets = report, report.packets
        return self._local.handover.report(report.number, report.buckets) or was_drained != self._is_drained()

    def _change_parameters(self, cluster: ClusterParameters, host: HostParameters, now_ms: int) -> None:
        local = self._local
        new_identity = host.host != local.id or address_octets(cluster.address.address) != local.octets
        if new_identity and self._running:
            self._leave(now_ms, "its host id or the cluster's address has changed")
            self._sender.send_if_due(now_ms, running=False)
        local.configure(cluster, host)
        self._negotiation.withdraw()
        self._recorder.log_event(36, HostReloaded(host=local.id))

    def _judge(self, claim: ArbitrationClaim, now_ms: int) -> ClaimVerdict:
        """Return the verdict on a claim, after giving up this host's map if it is a grant."""
        verdict = self._standby.judge(claim, now_ms)
        if verdict is ClaimVerdict.GRANTED and self._local.adopted is None:
            # Do not go on standby: this host may only be starting, or have stalled. If heartbeats really are lost, its
            # own claim will be refused.
            self._drop_map()
        elif verdict is ClaimVerdict.GRANTED:
            self._standby.begin(claim.host)
            self._leave(now_ms, self._standby.isolation_reason())
        return verdict

    # --- the step after each input ------------------------------------------------------------------------------------

    def _step(self, now_ms: int, *, changed: bool) -> tuple[NlbAction, ...]:
        """Bring all parts up to date, and return the collected actions."""
        local, negotiation = self._local, self._negotiation
        self._isolation.isolated &= bool(self._isolation.expected_peers(local.id))
        self._standby.end_if_obsolete()
        changed |= self._start_or_leave(now_ms)
        if self._uses_segment:
            self._relay.request_if_due(now_ms)
        if self._running:
            changed |= local.former.expire(now_ms)
            changed |= self._peers.expire(now_ms, local.detection_ms, self._isolation) or any(
                now_ms - since_ms >= local.detection_ms for since_ms in self._recorder.found_ms
            )
            if not changed and not self._timer_expired(now_ms):
                # The usual case: a heartbeat that repeats what is known.
                return self._recorder.take_actions()
            if changed or not negotiation.converged:
                self._negotiate(now_ms)
                changed = True
            changed |= self._continue_drainstop(now_ms)
        if changed or local.handover.table is None:
            self._update_table()
        self._sender.send_if_due(now_ms, running=self._running)
        self._standby.send_claims(now_ms, is_leader=negotiation.is_leader)
        self._standby.challenge(now_ms)
        self._standby.send_beacon(now_ms)
        self._standby.update_report(converged=negotiation.converged)
        return self._recorder.take_actions()

    def _timer_expired(self, now_ms: int) -> bool:
        next_ms, suspected_ms = self._sender.rate.next_ms, self._isolation.suspected_since_ms
        return (
            (next_ms is not None and now_ms >= next_ms)
            or (self._local.adopted is None and now_ms >= self._negotiation.listen_until_ms)
            or (suspected_ms is not None and now_ms >= suspected_ms + self._local.detection_ms)
        )

    def _negotiate(self, now_ms: int) -> None:
        team = self._local.team
        if team.participants and not team.active and self._local.adopted is not None:
            self._drop_map()
            self._negotiation.begin(now_ms, "the bi-directional affinity team is inactive")
        self._negotiation.reconsider(now_ms)
        # The negotiation may have found that this host is isolated.
        self._start_or_leave(now_ms)

    def _continue_drainstop(self, now_ms: int) -> bool:
        """Stop a draining host that has no connections left. Return whether it stopped."""
        if not self._local.rule_states.draining:
            return False
        # Update the table first. Buckets given up in this step need a new connection report, since the last report may
        # miss a connection.
        self._update_table()
        if not self._is_drained():
            return False
        self._recorder.log_event(6, HostDrained(host=self._local.id))
        self._participation.finish_drainstop()
        self._start_or_leave(now_ms)
        return True

    def _is_drained(self) -> bool:
        """Return whether this host owns no buckets and has no connections."""
        adopted = self._local.adopted
        return (
            adopted is not None
            and self._negotiation.converged
            and not any(adopted.own)
            and self._local.handover.is_current_report(self._connections.number)
            and self._connections.total == 0
        )

    def _update_table(self) -> None:
        """Send the filter a new table if the current one is out of date."""
        local, handover, rule_states = self._local, self._local.handover, self._local.rule_states
        rest = RuleState.DRAINING if rule_states.draining else RuleState.ENABLED
        states = {local.rule_set.codes[slot]: rule_states.passing(slot) for slot in range(len(local.rules))}
        inactive = OwnershipTable(number=0, generation=0, active=False, host=local.id, rules=local.rules, slots=())
        member_missing = any(not handover.is_outsider(host) for host in self._standby.undecided_hosts())
        unheard = member_missing or local.former.awaits_members
        if handover.renew_table(self._peers.all, states, rest, inactive, unheard=unheard):
            assert handover.table is not None
            self._recorder.emit(UseTable(table=handover.table))

    # --- starting and leaving -----------------------------------------------------------------------------------------

    @property
    def _running(self) -> bool:
        return self._participation.running

    @property
    def _uses_segment(self) -> bool:
        """Whether this host takes part, or would if no heartbeats were lost."""
        return self._running or self._isolation.isolated or self._standby.active

    def _exclusion_reason(self) -> str:
        """Return why this host must not take part, or an empty string."""
        return self._participation.inactive_reason() or self._standby.isolation_reason()

    def _start_or_leave(self, now_ms: int) -> bool:
        """Start or stop taking part if the conditions have changed. Return whether they had."""
        reason = self._exclusion_reason()
        if not reason and not self._running:
            self._start(now_ms)
            return True
        if reason and self._running:
            self._leave(now_ms, reason)
            return True
        return False

    def _start(self, now_ms: int) -> None:
        self._participation.running = True
        self._arbiter.reset()
        self._sender.rate.start(now_ms)
        self._negotiation.listen_until_ms = now_ms + self._local.detection_ms
        if self._isolation.last_frame_ms != now_ms:
            # Skip this if client traffic or a beacon has caused the start, because it would no longer count as evidence
            # against isolation.
            self._isolation.last_heartbeat_ms = now_ms
        self._negotiation.convergences = 0
        self._recorder.log_event(5, HostStarted(host=self._local.id))
        self._negotiation.begin(now_ms, "this host is starting")

    def _leave(self, now_ms: int, reason: str) -> None:
        """Give up all buckets, and schedule the heartbeats that announce it."""
        self._participation.running = False
        self._drop_map()
        self._peers.live.clear()
        self._isolation.suspected_since_ms = None
        self._recorder.set_findings((), now_ms, lasting_ms=self._local.detection_ms)
        self._negotiation.state, self._negotiation.because = ConvergenceState.LEAVING, reason
        if self._participation.resource_suspended:
            self._sender.rate.stop()
        else:
            self._sender.rate.leave(now_ms)
        self._recorder.add_history(now_ms, "left", self._local.handover.generation, (), reason)
        self._recorder.log_event(6, HostStopped(host=self._local.id, because=reason))

    def _drop_map(self) -> None:
        """Stop taking traffic, and continue as a new incarnation without grants or promises."""
        self._local.drop_map()
        self._arbiter.reset()
        self._negotiation.withdraw()

    def _rejoin_if_due(self, now_ms: int) -> bool:
        """Drop the map and rejoin if this host has sent no heartbeat for so long that others may have taken over its
        buckets. Return whether it did.
        """
        local, rate = self._local, self._sender.rate
        silent = rate.sent_ms is not None and now_ms >= rate.sent_ms + local.deadman_ms
        if not self._running or not silent:
            return False
        had_map = local.adopted is not None
        self._drop_map()
        self._negotiation.listen_until_ms = now_ms + local.detection_ms
        rate.sent_ms = None
        if had_map:
            self._negotiation.begin(now_ms, f"this host sent no heartbeat for {local.deadman_ms} ms")
            self._recorder.log_event(0, HostWasSilent(host=local.id, silent_ms=local.deadman_ms), Severity.WARNING)
        return True

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """The latest time for the next :class:`NlbTick`, or None if none is needed before the next input."""
        detection_ms, listen_until_ms = self._local.detection_ms, self._negotiation.listen_until_ms
        times = [peer.received_ms + detection_ms for peer in self._peers.all] if self._running else []
        if self._sender.rate.next_ms is not None:
            times.append(self._sender.rate.next_ms)
        times += [since_ms + detection_ms for since_ms in self._recorder.found_ms]
        if self._running and self._local.adopted is None and listen_until_ms > self._now_ms:
            times.append(listen_until_ms)
        if self._running and self._isolation.suspected_since_ms is not None:
            times.append(self._isolation.suspected_since_ms + detection_ms)
        if self._standby.active and self._arbiter.standby_for is not None:
            times.append(max(self._now_ms, self._arbiter.due_ms(self._arbiter.standby_for)))
        if self._standby.beacon_ms is not None:
            times.append(self._standby.beacon_ms)
        return min(times, default=None)

    @property
    def needs_client_polling(self) -> bool:
        """Whether the caller should check for client traffic every period and send :class:`ClientTrafficSeen`."""
        if self._isolation.isolated or self._standby.active or self._standby.ignored_by:
            return True
        overdue_ms = self._now_ms - LOST_MAX * self._local.cluster.period_ms
        late = self._arbiter.hosts and any(peer.received_ms <= overdue_ms for peer in self._peers.all)
        if self._running and (late or self._standby.missing_hosts()):
            # Arbitration may follow, and the side that receives client traffic wins it.
            return True
        alone = self._negotiation.converged and not self._peers.live
        silent = self._isolation.last_heartbeat_ms <= overdue_ms
        return self._running and not alone and silent and bool(self._isolation.expected_peers(self._local.id))

    @property
    def doubts_reception(self) -> bool:
        """Whether this host waits for proof that it can receive, such as :class:`NeighbourHeard`."""
        return self._isolation.isolated or self._isolation.suspected_since_ms is not None

    @property
    def deadman_ms(self) -> int:
        """How long after its last heartbeat this host may take traffic."""
        return self._local.deadman_ms

    @property
    def isolation(self) -> str:
        """Why lost heartbeats keep this host from serving, with the remedy, or an empty string."""
        return self._arbiter.loss_report

    @property
    def table(self) -> OwnershipTable | None:
        """The table that was last sent to the filter."""
        return self._local.handover.table

    @property
    def desired_state(self) -> HostState:
        """The state that results from the commands so far."""
        return self._participation.desired

    def view(self, now_ms: int) -> HostView:
        """Return the state of this host for a query."""
        local, negotiation, adopted = self._local, self._negotiation, self._local.adopted
        members = adopted.agreement.members if adopted else self._peers.host_ids | {local.id}
        if not negotiation.converged and negotiation.proposal is not None:
            members = negotiation.proposal.members
        status, state = self._status()
        relayed = {(host, local.id) for host in self._relay.indirect_hosts(now_ms)}
        return HostView(
            host=local.id,
            status=status,
            state=state,
            because=negotiation.because,
            members=tuple(sorted(members)) if self._running else (),
            default_host=adopted.agreement.maps[-1][0] if adopted else NOBODY,
            convergences=negotiation.convergences,
            generation=local.handover.generation,
            peers=self._peers.views(now_ms, adopted.agreement.members if adopted else ()),
            findings=self._recorder.findings if self._running else (),
            history=tuple(self._recorder.history),
            counters=dict(self._recorder.counters),
            rules=local.rules,
            weights=local.rule_states.weights(),
            passing=tuple(local.rule_states.passing(slot) for slot in range(len(local.rules))),
            maps=adopted.agreement.maps if adopted else (),
            broken_links=tuple(sorted(relayed | self._standby.broken_links())),
            stall_reports=negotiation.stall_reports(now_ms) if self._running else (),
        )

    def _status(self) -> tuple[HostStatus, str]:
        adopted = self._local.adopted
        if self._participation.desired is HostState.SUSPENDED:
            return HostStatus.SUSPENDED, "suspended"
        if not self._participation.link_up:
            return HostStatus.MEDIA_DISCONNECTED, "media disconnected"
        if not self._running:
            return HostStatus.STOPPED, "stopped"
        if self._local.rule_states.draining:
            return HostStatus.DRAINING, "draining"
        if not self._negotiation.converged or adopted is None:
            return HostStatus.CONVERGING, "converging"
        if min(adopted.agreement.members) == self._local.id:
            return HostStatus.DEFAULT, "converged as DEFAULT"
        return HostStatus.CONVERGED, "converged"

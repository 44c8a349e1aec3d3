"""Convergence: how the hosts of a cluster agree on who takes which client. The pure machine of one host.

Every host announces in its heartbeats what it owns and with which weight it takes part. From what it has heard,
each host computes the next maps (:mod:`~clussvc.nlb.protocol.agreement`) and announces the *agreement*, a number that
is equal on two hosts exactly if they would adopt the same maps. Then:

| state | the host |
|---|---|
| converging | sees a difference: somebody came, went, changed a weight or a rule; or not all announce its agreement |
| stable | hears all members announce its agreement, and has promised to adopt it |
| converged | has adopted the maps, under a *generation* above all earlier ones |

The lowest of the members, the default host to be, adopts as soon as all are stable; the others when they hear of it.
Nothing waits for a number of periods: each change of what a host has to say is sent at once, so a convergence takes a
few messages in each direction. What takes time is to notice a silent death, unless the cluster declares it.

**One taker.** Outside partitions, no two hosts take new connections of one bucket, not even during convergence:

1. While hosts converge, everybody goes on with the former map.
2. A map is adopted by each host at its own moment. What it loses by the map it gives up in that moment; what it gains
   from a host that lives it takes only when that host has said that it has adopted the map too. (The two steps of a
   hand-over. What it gains from the dead it takes at once.)
3. A host that has sent no heartbeat for the detection time less two periods has lost its map: the others, who may have
   missed the last two, may be sharing out its buckets. It begins anew. The filter has the same deadman (see
   :class:`~clussvc.nlb.protocol.messages.SendHeartbeat`), for the case that this machine is not asked any more.
4. A host without a map listens for the detection time before it founds a cluster of its own.
5. A map that leaves out a host whose node is up is adopted only after that host has confirmed over the cluster
   network that it takes nothing (:mod:`~clussvc.nlb.protocol.arbitration`). When heartbeats are lost, one side
   therefore serves all clients and the other hosts go on standby.

If the cluster network is cut as well, the side without quorum takes nothing. When two sides that both had a map meet
again, each bucket is yielded at once by the side whose claim counts less, and one map follows.

**Who hears nothing is not alone.** A host that hears no other one, while the cluster's log says that others are to
share, is one of two: the only one that works, or deaf. It does not share out anew at once, since the others, who may
hear it, would yield everything to it. If a frame of a client arrives meanwhile, it hears, and takes all. If neither a
frame nor other news have come after the detection time again, it leaves, so that the others go on without it, and
comes back when it hears a host or a client, or the log says that no other one is left.

**Connections outlive moves.** The former owner of a bucket keeps its connections and says of which groups of
buckets that is true (the idle map). To the new owner these are *dirty*: it takes new connections of them and is
silent otherwise.

**Misconfigured hosts** are found by comparing heartbeats. One that has no map is not admitted and the others go on
without it; if both have one, nobody shares out anew until the difference is gone, and all go on with the former map.
"""

from __future__ import annotations

import hashlib
import struct
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv4Address
from typing import assert_never

from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters, HostState
from clussvc.nlb.config.port_rule import PortRule, RuleScope
from clussvc.nlb.mac import address_octets
from clussvc.nlb.protocol.agreement import Agreement, HostStatement, agree, agreement_value
from clussvc.nlb.protocol.arbitration import REMEDY, REPEAT_MS, Arbiter, prevails
from clussvc.nlb.protocol.causes import cause_of, is_settled, stall_reports
from clussvc.nlb.protocol.handover import AdoptedMap, Handover, KnownMaps, RuleSet
from clussvc.nlb.protocol.heartbeat import (
    DEFAULT_SLOT,
    MAP_BITS,
    NO_ADDRESS,
    ConvergenceState,
    MapPart,
    MembershipHeartbeat,
    TeamWord,
    all_groups,
    group_bits,
    map_word,
    slot_words,
)
from clussvc.nlb.protocol.history import EventRecorder, name_hosts
from clussvc.nlb.protocol.isolation import LOST_MAX, IsolationDetector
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
    NlbAction,
    NlbEvent,
    NlbTick,
    NodesUp,
    OwnershipTable,
    ParametersChanged,
    PeerView,
    ProbesAnswered,
    QuorumChanged,
    ResourcesOnline,
    RuleControl,
    RuleState,
    SendHeartbeat,
    SendMaps,
    TeamChanged,
    UseTable,
)
from clussvc.nlb.protocol.peers import MachineId, PeerHost, PeerSelection, peer_of, select_peers
from clussvc.nlb.protocol.rule_states import RuleStates
from clussvc.nlb.protocol.send_rate import SendRate

PEERS_MAX = 64
"""Machines of which heartbeats are kept; twice as many as a cluster has hosts, for those that use one host id twice."""
PROMISES_MAX = 8
"""Agreements that a host has announced as stable and may still hear to have been adopted."""
LASTING_DETECTIONS = 4
"""A convergence that takes so many times the detection time is hindered: in the simulation every other one takes less
than twice that time."""
CLIENT_MEMORY_DETECTIONS = 4
"""A host that answers a claim counts client traffic for so many detection times longer than the claimant. The margin
keeps a single frame that both received from deciding the ranking."""
DRIFT_PPM = 1_000
"""Largest difference in rate between the clocks of two hosts, as everywhere in the cluster."""


class Convergence:
    """One host. ``handle`` is told everything that happens and returns what is to be done; it never waits.

    Times are milliseconds of a monotonic clock of the caller's. ``boot`` must be greater than in any earlier life
    of the host (milliseconds since 1970 will do): heartbeats of earlier lives are refused by it. It grows
    by one whenever the host loses its map. ``host_code`` are 32 bits that belong to the machine. ``quorum`` says
    whether the node may act at the beginning.
    """

    def __init__(
        self,
        *,
        cluster: ClusterParameters,
        host: HostParameters,
        host_code: int,
        boot: int,
        quorum: bool = False,
        initial: HostState | None = None,
    ) -> None:
        self._cluster = cluster
        self._host = host
        self._host_code = host_code
        self._boot = boot
        self._seq = 0
        self._recorder = EventRecorder()
        self._isolation = IsolationDetector()
        self._arbiter = Arbiter()
        self._rule_states = RuleStates()
        self._send_rate = SendRate()
        self._quorum = quorum
        self._link = True
        self._desired = host.initial if initial is None else initial
        self._team = TeamWord()
        self._connections_total = 0
        self._connections_number = 0
        self._packets = 0

        self._peers: dict[MachineId, PeerHost] = {}
        self._newest: OrderedDict[MachineId, tuple[int, int]] = OrderedDict()
        """The newest heartbeat of each machine, living or not: no older one counts."""
        self._names: dict[HostId, str] = {}
        self._maps = KnownMaps(cluster.bucket_count)

        self._now_ms = 0
        self._ended = False
        self._running = False
        self._listen_until_ms = 0
        self._handover = Handover(host.host, host_code)
        self._state = ConvergenceState.CONVERGING
        self._agreement: Agreement | None = None
        self._promises: OrderedDict[int, Agreement] = OrderedDict()
        self._convergences = 0
        self._converging_since_ms = 0

        self._because = "it has not been started"
        self._prepare()

    # --- configuration ----------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        """All that follows from the parameters."""
        self._octets = address_octets(self._cluster.address.address)
        rules, buckets = self._cluster.rules, self._cluster.bucket_count
        codes = (*(rule.code() for rule in rules), self._cluster.code())
        digest = hashlib.blake2b(struct.pack(f"<I{len(codes)}I", buckets, *codes), digest_size=4).digest()
        self._rule_set = RuleSet(
            rules=rules,
            codes=codes,
            code_words=slot_words(codes[:-1], codes[-1]),
            table_code=int.from_bytes(digest, "little") or 1,
            buckets=buckets,
        )
        self._stated: tuple[object, HostStatement] | None = None
        self._rule_states.configure(self._rule_set, self._host)
        dips = [dip.address for dip in self._host.dips if isinstance(dip.address, IPv4Address)]
        self._dip = dips[0] if dips else NO_ADDRESS

    @property
    def detection_ms(self) -> int:
        """The silence after which a host counts as dead."""
        return self._cluster.detection_ms

    @property
    def deadman_ms(self) -> int:
        """How long after its last heartbeat a host may take traffic."""
        allowed_ms = (self._cluster.tolerance - LOST_MAX) * self._cluster.period_ms
        return allowed_ms - allowed_ms * DRIFT_PPM // 1_000_000 - 1

    @property
    def _me(self) -> HostId:
        return self._host.host

    @property
    def _rules(self) -> tuple[PortRule, ...]:
        return self._rule_set.rules

    @property
    def _buckets(self) -> int:
        return self._rule_set.buckets

    @property
    def _adopted(self) -> AdoptedMap | None:
        return self._handover.adopted

    @property
    def _generation(self) -> int:
        return self._handover.generation

    # --- what happens -----------------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """When the machine wants a :class:`Tick` at the latest; None: not before something happens."""
        times = [peer.received_ms + self.detection_ms for peer in self._peers.values()] if self._running else []
        if self._send_rate.next_ms is not None:
            times.append(self._send_rate.next_ms)
        times += [since_ms + self.detection_ms for since_ms in self._recorder.found_ms]
        if self._running and self._adopted is None and self._listen_until_ms > self._now_ms:
            times.append(self._listen_until_ms)
        if self._running and self._isolation.suspected_since_ms is not None:
            times.append(self._isolation.suspected_since_ms + self.detection_ms)
        if self._is_on_standby and self._arbiter.standby_for is not None:
            times.append(max(self._now_ms, self._arbiter.due_ms(self._arbiter.standby_for)))
        return min(times, default=None)

    def handle(self, event: NlbEvent, now_ms: int) -> tuple[NlbAction, ...]:
        """Something happened; returns what is to be done, in this order."""
        self._now_ms = now_ms
        changed = self._check_deadman(now_ms)
        match event:
            case HeartbeatReceived():
                changed |= self._receive_heartbeat(event, now_ms)
            case MapsReceived(part=part):
                changed |= self._receive_maps(part)
            case NameReceived(name=name):
                if name.host in self._names or len(self._names) < PEERS_MAX:
                    self._names[name.host] = name.name
            case NlbTick():
                pass
            case NodesUp(hosts=hosts):
                changed |= hosts != self._isolation.nodes_up
                self._isolation.nodes_up = hosts
                self._handover.release_from_dead(self._isolation.is_down)
            case HostsOnline(hosts=hosts):
                changed |= hosts != self._isolation.hosts_online
                self._isolation.hosts_online = hosts
            case HostsConfigured(hosts=hosts):
                changed |= hosts != self._arbiter.hosts
                self._arbiter.hosts = hosts
            case ClaimAnswered():
                changed |= self._take_verdict(event, now_ms)
            case ClientTrafficSeen():
                changed |= self._isolation.record_client_traffic(now_ms)
            case QuorumChanged(held=held):
                self._quorum = held
            case LinkChanged(up=up):
                self._link = up
            case ResourcesOnline(names=names):
                self._rule_states.online = frozenset(name.casefold() for name in names)
                changed = True
            case ProbesAnswered(titles=titles):
                changed |= titles != self._rule_states.answering
                self._rule_states.answering = titles
            case HeartbeatRefused(reason=reason):
                self._recorder.count_refused(self._me, reason)
            case ConnectionsReported():
                changed |= self._record_connections(event)
            case ParametersChanged(cluster=cluster, host=host):
                self._change_parameters(cluster, host, now_ms)
                changed = True
            case TeamChanged(team=team):
                changed |= team != self._team
                self._team = team
            case _:
                assert_never(event)
        return self._finish(now_ms, changed=changed)

    def _finish(self, now_ms: int, *, changed: bool) -> tuple[NlbAction, ...]:
        self._isolation.isolated &= bool(self._isolation.expected_peers(self._me))
        if self._arbiter.standby_for not in self._unheard() or self._why_inactive():
            self._arbiter.standby_for = None
        changed |= self._start_or_leave(now_ms)
        if self._running:
            changed |= self._expire(now_ms) or any(
                now_ms - since_ms >= self.detection_ms for since_ms in self._recorder.found_ms
            )
            due = self._send_rate.next_ms is not None and now_ms >= self._send_rate.next_ms
            due |= self._adopted is None and now_ms >= self._listen_until_ms
            due |= (
                self._isolation.suspected_since_ms is not None
                and now_ms >= self._isolation.suspected_since_ms + self.detection_ms
            )
            if not changed and not due:
                # The usual case: somebody said again what is known.
                return self._recorder.take_actions()
            if changed or self._state is not ConvergenceState.CONVERGED:
                self._reconsider(now_ms)
                changed = True
                # Here it may have turned out to be deaf.
                self._start_or_leave(now_ms)
            if self._rule_states.draining:
                # What was given up in this turn is asked about anew: the last report may be older than a connection.
                self._update_table()
            if self._rule_states.draining and self._drained():
                changed = True
                self._recorder.log_event(
                    6, "nlb.stopped", f"Host {self._me} has been drained and stops: no connection is left."
                )
                self._desired, self._rule_states.draining = HostState.STOPPED, False
                self._start_or_leave(now_ms)
        if changed or self._handover.table is None:
            self._update_table()
        self._send(now_ms)
        self._send_claims(now_ms)
        self._report_isolation()
        return self._recorder.take_actions()

    def _start_or_leave(self, now_ms: int) -> bool:
        """Begins or ends to take part, if that is due; whether it was."""
        why = self._why_excluded()
        if not why and not self._running:
            self._running = True
            self._arbiter.reset()
            self._send_rate.start(now_ms)
            self._listen_until_ms = now_ms + self.detection_ms
            if self._isolation.last_client_ms != now_ms:
                # Else a client has shown a moment ago that this host hears, and it starts for that.
                self._isolation.last_heartbeat_ms = now_ms
            self._convergences = 0
            self._state = ConvergenceState.CONVERGING
            self._recorder.log_event(5, "nlb.started", f"Cluster mode started with host id {self._me}.")
            self._begin(now_ms, "this host starts")
            return True
        if why and self._running:
            self._leave(now_ms, why)
            return True
        return False

    def _why_excluded(self) -> str:
        """Why this host must not take part, or nothing."""
        return self._why_inactive() or self._why_isolated()

    def _why_inactive(self) -> str:
        """The reason, other than lost heartbeats, for which this host must not take part."""
        if self._ended:
            return "its agent ends"
        if self._desired is not HostState.STARTED:
            return f"it is {self._desired.value}"
        if not self._quorum:
            return "the node has no quorum"
        if not self._link:
            return "the adapter has no link"
        if self._isolation.nodes_up is not None and self._me not in self._isolation.nodes_up:
            return "the node is not up in the cluster"
        return ""

    def _why_isolated(self) -> str:
        """The reason for which lost heartbeats keep this host from taking part."""
        if self._arbiter.standby_for is not None:
            return f"heartbeats between it and host {self._arbiter.standby_for} are lost, and that host serves instead"
        if self._isolation.isolated:
            missed = name_hosts(self._isolation.expected_peers(self._me))
            return f"it hears no client, nor {missed}, online by the cluster's log; it may be deaf"
        return ""

    # --- arbitration ------------------------------------------------------------------------------------------------

    @property
    def _is_on_standby(self) -> bool:
        return not self._running and self._arbiter.standby_for is not None

    def _unheard(self) -> set[HostId]:
        """The other configured hosts whose nodes are up and whose heartbeats do not arrive."""
        others = self._arbiter.hosts - {self._me} - {host for host, _ in self._peers}
        return {host for host in others if not self._isolation.is_down(host)}

    def _own_claim(self, now_ms: int, *, memory_ms: int) -> ArbitrationClaim:
        """Describe this host's side, counting client traffic of the last ``memory_ms``."""
        side = [peer.heartbeat for peer in self._peers.values() if self._me in peer.heartbeat.members]
        weights = [self._rule_states.weights(), *(heartbeat.weights for heartbeat in side)]
        clients_ms = self._isolation.last_client_ms
        return ArbitrationClaim(
            host=self._me,
            side=frozenset({self._me, *(heartbeat.host for heartbeat in side)}),
            hears_clients=clients_ms is not None and now_ms - clients_ms <= memory_ms,
            served_rules=sum(any(each[slot] for each in weights) for slot in range(len(self._rules))),
            has_map=self._adopted is not None or any(heartbeat.generation for heartbeat in side),
        )

    def _send_claims(self, now_ms: int) -> None:
        """Send the claims that are due: the leader's to all unheard hosts, a standby's to the host that serves."""
        agreement = (
            self._adopted.agreement if self._adopted and self._state is ConvergenceState.CONVERGED else self._agreement
        )
        targets: set[HostId] = set()
        if self._is_on_standby and self._arbiter.standby_for is not None:
            targets = {self._arbiter.standby_for}
        elif (
            self._running
            and self._state is not ConvergenceState.CONVERGING
            and agreement
            and min(agreement.members) == self._me
        ):
            targets = self._unheard()
        for host in self._arbiter.due(targets, now_ms):
            claim = self._own_claim(now_ms, memory_ms=REPEAT_MS if self._is_on_standby else self.detection_ms)
            self._recorder.emit(self._arbiter.send(host, claim, now_ms))

    def _take_verdict(self, answer: ClaimAnswered, now_ms: int) -> bool:
        """Act on the answer to a claim; return whether it counted."""
        if not self._arbiter.record_verdict(answer, now_ms):
            return False
        if answer.verdict is ClaimVerdict.REFUSED:
            self._arbiter.standby_for = answer.host
            self._report_loss()
        elif answer.verdict is not ClaimVerdict.RETRY and answer.host == self._arbiter.standby_for:
            self._arbiter.standby_for = None
        return True

    def answer_claim(self, claim: ArbitrationClaim, now_ms: int) -> tuple[ClaimVerdict, tuple[NlbAction, ...]]:
        """Judge another host's claim. The actions must be performed before the verdict is sent."""
        self._now_ms = now_ms
        self._check_deadman(now_ms)
        self._expire(now_ms)
        verdict = self._judge(claim, now_ms) if self._running else ClaimVerdict.GRANTED
        return verdict, self._finish(now_ms, changed=True)

    def _judge(self, claim: ArbitrationClaim, now_ms: int) -> ClaimVerdict:
        own = self._own_claim(now_ms, memory_ms=REPEAT_MS + CLIENT_MEMORY_DETECTIONS * self.detection_ms)
        if claim.host in own.side or claim.host not in self._arbiter.hosts or self._isolation.is_down(claim.host):
            # The claim is out of date, or this host does not know yet what the claimant knows.
            return ClaimVerdict.RETRY
        heard = claim.host not in self._unheard()
        if not prevails(claim, own, claimant_is_heard=heard):
            return ClaimVerdict.REFUSED
        if self._adopted is None:
            # It may only be starting, or have been stalled. If heartbeats are lost, its own claim will be refused.
            self._drop_map()
            return ClaimVerdict.GRANTED
        self._arbiter.standby_for = claim.host
        self._report_loss()
        self._leave(now_ms, self._why_isolated())
        return ClaimVerdict.GRANTED

    def _report_loss(self) -> None:
        message = f"Host {self._me} takes no traffic: {self._why_isolated()}. {REMEDY}"
        if message != self._arbiter.loss_report:
            self._arbiter.loss_report = message
            self._recorder.log_event(0, "nlb.heartbeats_lost", message, Severity.ERROR)

    def _report_isolation(self) -> None:
        """Report a host that hears nothing at all, and withdraw the report when it serves again or is stopped."""
        if self._why_inactive() or (self._running and self._state is ConvergenceState.CONVERGED):
            self._arbiter.loss_report = ""
        elif self._isolation.isolated:
            self._report_loss()

    @property
    def isolation(self) -> str:
        """Why lost heartbeats keep this host from serving, with the remedy; empty if they do not."""
        return self._arbiter.loss_report

    # --- leaving ----------------------------------------------------------------------------------------------------

    @property
    def needs_client_polling(self) -> bool:
        """Whether it may matter soon if clients can be heard here; then somebody should look in every period, and tell
        :class:`~clussvc.nlb.protocol.messages.ClientTrafficSeen`."""
        if self._isolation.isolated or self._is_on_standby:
            return True
        late_ms = self._now_ms - LOST_MAX * self._cluster.period_ms
        late = self._arbiter.hosts and any(peer.received_ms <= late_ms for peer in self._peers.values())
        if self._running and (late or self._unheard()):
            # Client traffic ranks the claims that may follow.
            return True
        settled = self._state is ConvergenceState.CONVERGED and not self._peers
        silent = self._now_ms - self._isolation.last_heartbeat_ms >= LOST_MAX * self._cluster.period_ms
        return self._running and not settled and silent and bool(self._isolation.expected_peers(self._me))

    def _leave(self, now_ms: int, why: str) -> None:
        """Gives up everything, and says so a few times."""
        self._running = False
        self._drop_map()
        self._peers.clear()
        self._isolation.suspected_since_ms = None
        self._recorder.set_findings((), now_ms, lasting_ms=self.detection_ms)
        self._state = ConvergenceState.LEAVING
        self._send_rate.leave(now_ms)
        self._because = why
        self._recorder.add_history(now_ms, "left", self._generation, (), why)
        self._recorder.log_event(6, "nlb.stopped", f"Cluster mode stopped on host {self._me}: {why}.")

    def _drop_map(self) -> None:
        """This host has no map any more, and takes nothing: another life of it begins, which has promised nothing."""
        self._boot += 1
        self._stated = None
        self._handover.forget()
        self._arbiter.reset()
        self._agreement = None
        self._promises.clear()

    def _check_deadman(self, now_ms: int) -> bool:
        """Whether this host was silent for so long that others may have taken its buckets; then it begins anew."""
        if (
            not self._running
            or self._send_rate.sent_ms is None
            or now_ms < self._valid_until_ms(self._send_rate.sent_ms)
        ):
            return False
        had = self._adopted is not None
        self._drop_map()
        self._listen_until_ms = now_ms + self.detection_ms
        self._send_rate.sent_ms = None
        if had:
            self._begin(now_ms, f"this host was silent for {self.deadman_ms} ms")
            self._recorder.log_event(
                0,
                "nlb.silent",
                f"Host {self._me} sent no heartbeat for {self.deadman_ms} ms, so that others may have taken its"
                " clients; it joins anew.",
                Severity.WARNING,
            )
        return True

    def _valid_until_ms(self, sent_ms: int) -> int:
        """Until when nobody can count this host as dead who has heard the heartbeat of that time or one of the two
        before."""
        return sent_ms + self.deadman_ms

    # --- hearing ----------------------------------------------------------------------------------------------------

    def _receive_heartbeat(self, event: HeartbeatReceived, now_ms: int) -> bool:
        heartbeat = event.heartbeat
        key = (heartbeat.host, heartbeat.host_code)
        if key == (self._me, self._host_code) or not (self._running or self._isolation.isolated or self._is_on_standby):
            return False
        if self._is_old(heartbeat):
            self._recorder.counters["heartbeats that were old"] += 1
            return False
        self._isolation.last_heartbeat_ms = now_ms
        self._arbiter.record_heartbeat(heartbeat.host)
        if heartbeat.state is ConvergenceState.LEAVING:
            self._isolation.left.add(heartbeat.host)
            if self._adopted is not None:
                self._arbiter.record_leave(heartbeat.host)
        else:
            self._isolation.left.discard(heartbeat.host)
        if not self._running:
            # It hears; what was said it will hear again.
            self._isolation.isolated = False
            return True
        if key not in self._newest and len(self._newest) >= 2 * PEERS_MAX:
            self._newest.popitem(last=False)
        self._newest[key] = heartbeat.boot, heartbeat.seq
        self._newest.move_to_end(key)
        if self._isolation.nodes_up is not None and heartbeat.host not in self._isolation.nodes_up:
            self._recorder.counters["heartbeats of nodes that are not up"] += 1
            return self._peers.pop(key, None) is not None
        if heartbeat.state is ConvergenceState.LEAVING:
            known = self._peers.pop(key, None)
            if known is not None:
                known.heartbeat = heartbeat
                self._handover.release(known, self._maps)
            return known is not None
        former = self._peers.get(key)
        if former is None and len(self._peers) >= PEERS_MAX:
            self._recorder.counters["heartbeats of too many hosts"] += 1
            return False
        if former is not None and _same(former.heartbeat, heartbeat):
            former.received_ms, former.heartbeat, former.source = now_ms, heartbeat, event.source
            return False
        peer = peer_of(heartbeat, received_ms=now_ms, source=event.source)
        self._peers[key] = peer
        self._handover.release(peer, self._maps)
        promised = self._promises.get(heartbeat.agreement)
        if (
            promised is not None
            and heartbeat.state is ConvergenceState.CONVERGED
            and heartbeat.generation == promised.generation
            and heartbeat.generation > self._generation
            and heartbeat.host in promised.members
        ):
            self._adopt(promised, now_ms)
        return True

    def _is_old(self, heartbeat: MembershipHeartbeat) -> bool:
        """Whether a heartbeat of that machine has been heard that was sent later, or in a later life."""
        return (heartbeat.boot, heartbeat.seq) <= self._newest.get((heartbeat.host, heartbeat.host_code), (0, 0))

    def _receive_maps(self, part: MapPart) -> bool:
        if part.buckets != self._buckets or not self._running:
            return False
        before = len(self._maps)
        for bits in part.bits.values():
            self._maps.add(bits)
        return len(self._maps) != before

    def _expire(self, now_ms: int) -> bool:
        silent = [key for key, peer in self._peers.items() if now_ms - peer.received_ms >= self.detection_ms]
        if self._isolation.nodes_up is not None:
            silent += [key for key in self._peers if key[0] not in self._isolation.nodes_up and key not in silent]
        for key in silent:
            del self._peers[key]
        return bool(silent)

    def _record_connections(self, report: ConnectionsReported) -> bool:
        """What the filter says of connections; whether that changes anything."""
        before = self._drained()
        self._connections_total = report.total
        self._connections_number = report.number
        self._packets = report.packets
        return self._handover.report(report.number, report.buckets) or before != self._drained()

    def _drained(self) -> bool:
        """Whether nothing is owned and no connection is left."""
        return (
            self._adopted is not None
            and self._state is ConvergenceState.CONVERGED
            and not any(self._adopted.own)
            and self._handover.is_current_report(self._connections_number)
            and self._connections_total == 0
        )

    # --- the state --------------------------------------------------------------------------------------------------

    def _statement(self) -> HostStatement:
        weights = self._rule_states.weights()
        if self._stated is not None and self._stated[0] is self._adopted and self._stated[1].weights is weights:
            return self._stated[1]
        statement = HostStatement(
            host=self._me,
            host_code=self._host_code,
            boot=self._boot,
            generation=self._generation,
            table_code=self._adopted.rule_set.table_code if self._adopted else 0,
            map_words=tuple(map_word(bits, self._buckets) for bits in self._handover.claims(self._rule_set)),
            weights=weights,
        )
        self._stated = self._adopted, statement
        return statement

    def _comparable_heartbeat(self, mine: HostStatement) -> MembershipHeartbeat:
        """As much of a heartbeat as others are compared with."""
        return MembershipHeartbeat(
            host=self._me,
            cluster=self._octets,
            dip=self._dip,
            rules=len(self._rules),
            team=self._team,
            codes=self._rule_set.code_words,
            weights=slot_words(mine.weights[:-1], mine.weights[-1]),
            generation=mine.generation,
            buckets=self._buckets,
        )

    def _select_peers(self) -> PeerSelection:
        return select_peers(
            self._comparable_heartbeat(self._statement()),
            self._peers,
            rules=self._rules,
            may_take=self._handover.may_take,
        )

    def _reconsider(self, now_ms: int) -> None:
        """The heart: where this host stands, by all that it has heard, and what it has to announce."""
        if self._team.participants and not self._team.active and self._adopted is not None:
            self._drop_map()
            self._begin(now_ms, "the bi-directional affinity team is inactive")
        selection = self._select_peers()
        self._recorder.set_findings(selection.findings, now_ms, lasting_ms=self.detection_ms)
        self._handover.yield_to(self._peers.values(), self._maps)
        mine = self._statement()
        if self._is_settled(selection, mine):
            self._isolation.suspected_since_ms = None
            self._state, self._agreement = ConvergenceState.CONVERGED, None
            self._because = ""
            return
        if self._state is ConvergenceState.CONVERGED:
            assert self._adopted is not None
            other_rules = self._handover.has_other_rules(self._rule_set)
            cause, why = cause_of(self._adopted.agreement, selection, mine, other_rules=other_rules)
            self._begin(now_ms, why)
            self._recorder.log_event(
                0,
                "nlb.converging",
                f"Host {self._me} is converging ({cause.text}): {why}. Until then everybody goes on as before.",
            )
            self._report_partition(selection)
        self._agreement = None if selection.blocked else self._agree(selection, mine)
        self._state = ConvergenceState.CONVERGING
        agreement = self._agreement
        if agreement is None or not self._has_listened(selection, now_ms):
            self._because = self._waiting_for(selection)
            return
        if self._isolation.suspects_isolation(self._me, self._cluster, now_ms, hears_hosts=bool(self._peers)):
            self._because = (
                f"hears neither a client nor {name_hosts(self._isolation.expected_peers(self._me))}, and may be deaf"
            )
            return
        unlike = self._disagreeing(selection, agreement)
        if unlike:
            self._because = f"waits for {name_hosts(unlike)} to see the same members, weights and rules"
            return
        self._state = ConvergenceState.STABLE
        self._promises[agreement.value] = agreement
        self._promises.move_to_end(agreement.value)
        if len(self._promises) > PROMISES_MAX:
            self._promises.popitem(last=False)
        leader = min(agreement.members)
        if leader != self._me:
            self._because = f"waits for host {leader} to end the convergence"
            return
        unready = self._not_stable(selection)
        if unready:
            self._because = f"waits for {name_hosts(unready)} to be stable"
            return
        undecided = self._arbiter.undecided(self._unheard())
        if undecided:
            self._because = f"does not hear {name_hosts(undecided)}, and waits for an answer over the cluster network"
            return
        self._adopt(agreement, now_ms)

    def _report_partition(self, selection: PeerSelection) -> None:
        """Hosts that have balanced without this one."""
        strangers = [
            host
            for host, peer in selection.others.items()
            if peer.heartbeat.generation and self._handover.is_outsider(host)
        ]
        if strangers:
            self._recorder.log_event(
                18,
                "nlb.partition",
                f"Duplicate cluster subnets: {name_hosts(strangers)} and host {self._me} have balanced without each"
                " other; the network may have been partitioned.",
                Severity.WARNING,
            )

    def _disagreeing(self, selection: PeerSelection, agreement: Agreement) -> list[HostId]:
        """Who does not announce this agreement."""
        return [
            host
            for host, peer in selection.others.items()
            if peer.heartbeat.agreement != agreement.value or peer.heartbeat.members != agreement.members
        ]

    def _not_stable(self, selection: PeerSelection) -> list[HostId]:
        """Who has not promised yet to adopt what he announces."""
        return [host for host, peer in selection.others.items() if peer.heartbeat.state is not ConvergenceState.STABLE]

    def _has_listened(self, selection: PeerSelection, now_ms: int) -> bool:
        """Whether this host has listened long enough, if nobody has a map yet."""
        return (
            self._adopted is not None
            or now_ms >= self._listen_until_ms
            or any(peer.heartbeat.generation for peer in selection.others.values())
        )

    def _waiting_for(self, selection: PeerSelection) -> str:
        if selection.findings and selection.blocked:
            return selection.findings[0].message.rstrip(".")
        if self._agreement is None:
            return "waits for the maps of other hosts"
        return "listens for other hosts"

    def _agree(self, selection: PeerSelection, mine: HostStatement) -> Agreement | None:
        """What all statements lead to; None if some maps are not known."""
        statements = [mine, *(peer.statement for peer in selection.others.values())]
        rule_set = self._rule_set
        value = agreement_value(statements, rule_set.codes, rule_set.buckets)
        if self._agreement is not None and self._agreement.value == value:
            return self._agreement
        if value in self._promises:
            return self._promises[value]
        claims = {self._me: self._handover.claims(rule_set)}
        for host, peer in selection.others.items():
            known = self._maps.claims(peer.statement)
            if known is None:
                return None
            claims[host] = known
        return agree(statements, claims, rule_set.rules, rule_set.codes, rule_set.buckets)

    def _is_settled(self, selection: PeerSelection, mine: HostStatement) -> bool:
        """Whether the adopted map still holds."""
        adopted = self._adopted
        if adopted is None or selection.blocked or self._handover.has_other_rules(self._rule_set):
            return False
        return is_settled(adopted.agreement, selection, mine)

    def _begin(self, now_ms: int, why: str) -> None:
        self._state = ConvergenceState.CONVERGING
        self._converging_since_ms = now_ms
        self._convergences += 1
        self._because = why
        self._recorder.add_history(now_ms, "converging", self._generation, (), why)

    def _adopt(self, agreement: Agreement, now_ms: int) -> None:
        """From now on this host lives by these maps."""
        before = self._handover.claims(self._rule_set)
        self._handover.adopt(agreement, self._rule_set, self._isolation.is_down)
        self._agreement = None
        self._state = ConvergenceState.CONVERGED
        self._because = ""
        for share in (*agreement.shares.values(), before):
            for bits in share:
                self._maps.add(bits)
        for value in [value for value, each in self._promises.items() if each.generation <= agreement.generation]:
            del self._promises[value]
        for peer in self._peers.values():
            self._handover.release(peer, self._maps)
        self._handover.yield_to(self._peers.values(), self._maps)
        members = tuple(sorted(agreement.members))
        self._recorder.add_history(now_ms, "converged", self._generation, members, "")
        if members[0] == self._me:
            others = f" with {name_hosts(members[1:])}" if members[1:] else " alone"
            text = f"Host {self._me} converged as DEFAULT host{others} as part of the cluster."
            self._recorder.log_event(29, "nlb.converged", text)
        else:
            self._recorder.log_event(
                28, "nlb.converged", f"Host {self._me} converged with {name_hosts(set(members) - {self._me})}."
            )

    def _update_table(self) -> None:
        """Tells the filter, if anything is new to it."""
        rest = RuleState.DRAINING if self._rule_states.draining else RuleState.ENABLED
        passing = {self._rule_set.codes[slot]: self._rule_states.passing(slot) for slot in range(len(self._rules))}
        nothing = OwnershipTable(number=0, generation=0, active=False, host=self._me, rules=self._rules, slots=())
        unheard = any(not self._handover.is_outsider(host) for host in self._arbiter.undecided(self._unheard()))
        if self._handover.renew_table(self._peers.values(), passing, rest, nothing, unheard=unheard):
            assert self._handover.table is not None
            self._recorder.emit(UseTable(table=self._handover.table))

    # --- saying -----------------------------------------------------------------------------------------------------

    def _heartbeat(self, mine: HostStatement) -> MembershipHeartbeat:
        """What this host has to say; without sequence number."""
        adopted = self._adopted
        state = self._state if self._running else ConvergenceState.LEAVING
        agreement = adopted.agreement if adopted and state is ConvergenceState.CONVERGED else self._agreement
        claims = coming = self._handover.claims(self._rule_set)
        ready = [all_groups(self._buckets)] * len(coming)
        if self._agreement is not None:
            coming = self._agreement.shares[self._me]
            lost = [was & ~will for was, will in zip(claims, coming, strict=True)]
            ready = [each & ~group_bits(gone, self._buckets) for each, gone in zip(ready, lost, strict=True)]
        full = all_groups(self._buckets)
        # Of other rules than those by which this host decides, others do not read what it holds.
        speaks = adopted is not None and not self._handover.has_other_rules(self._rule_set)
        held = self._handover.held() if speaks else (0,) * len(claims)
        idle = [full & ~group_bits(bits, self._buckets) for bits in held]
        default_owner = adopted.agreement.maps[-1][0] if adopted else NOBODY
        return MembershipHeartbeat(
            host=self._me,
            cluster=self._octets,
            dip=self._dip,
            default_host=default_owner,
            state=state,
            rules=len(self._rules),
            host_code=self._host_code,
            packets=self._packets,
            team=self._team,
            members=agreement.members if agreement else frozenset({self._me}),
            codes=self._rule_set.code_words,
            current=slot_words(mine.map_words[:-1], mine.map_words[-1]),
            new=_row([map_word(bits, self._buckets) for bits in coming]),
            idle=_row(idle),
            ready=_row(ready),
            weights=slot_words(mine.weights[:-1], mine.weights[-1]),
            generation=mine.generation,
            boot=self._boot,
            seq=self._seq,
            draining=self._rule_states.draining,
            agreement=agreement.value if agreement else 0,
            table_code=mine.table_code,
            buckets=self._buckets,
        )

    def _send(self, now_ms: int) -> None:
        """Says at once what is new, and otherwise at the pace."""
        pace, period_ms = self._send_rate, self._cluster.period_ms
        if not self._running and pace.all_leaves_sent:
            pace.next_ms = None
            return
        beat = self._heartbeat(self._statement())
        if not pace.is_due((self._running, _key(beat)), now_ms, running=self._running, period_ms=period_ms):
            return
        self._seq += 1
        beat = replace(beat, seq=self._seq)
        self._recorder.emit(SendHeartbeat(heartbeat=beat, valid_until_ms=self._valid_until_ms(now_ms)))
        settled = self._running and self._state is ConvergenceState.CONVERGED
        if self._buckets > MAP_BITS and self._adopted is not None and not settled:
            bits = {
                (slot if slot < len(self._rules) else DEFAULT_SLOT): each
                for slot, each in enumerate(self._handover.claims(self._rule_set))
            }
            self._recorder.emit(
                SendMaps(
                    part=MapPart(
                        host=self._me,
                        cluster=self._octets,
                        dip=self._dip,
                        boot=self._boot,
                        seq=self._seq,
                        buckets=self._buckets,
                        bits=bits,
                    )
                )
            )
        pace.sent(now_ms, running=self._running, settled=settled, period_ms=period_ms)

    def end(self, now_ms: int) -> tuple[NlbAction, ...]:
        """The agent ends: the host leaves in order, whatever was wanted of it. When ``deadline_ms`` is None it has."""
        self._now_ms = now_ms
        self._ended = True
        return self._finish(now_ms, changed=True)

    # --- controls ---------------------------------------------------------------------------------------------------

    def control(self, what: Control, now_ms: int) -> tuple[HostStatus, tuple[NlbAction, ...]]:
        """A command for the host; the published status of its outcome, and what is to be done."""
        self._now_ms = now_ms
        self._check_deadman(now_ms)
        status = self._control(what)
        return status, self._finish(now_ms, changed=True)

    def _control(self, what: Control) -> HostStatus:
        state = self._desired
        if state is HostState.SUSPENDED and what is not Control.RESUME:
            return HostStatus.ALREADY if what is Control.SUSPEND else HostStatus.SUSPENDED
        interrupted = self._rule_states.draining
        match what:
            case Control.START:
                if state is HostState.STARTED and not interrupted:
                    return HostStatus.ALREADY
                self._desired = HostState.STARTED
            case Control.STOP:
                if state is HostState.STOPPED:
                    return HostStatus.ALREADY
                self._desired = HostState.STOPPED
            case Control.DRAINSTOP:
                if state is HostState.STOPPED:
                    return HostStatus.STOPPED
                if interrupted:
                    return HostStatus.ALREADY
                self._recorder.log_event(44, "nlb.draining", f"Draining of connections started on host {self._me}.")
                self._rule_states.draining = True
                if not self._running:
                    self._desired, self._rule_states.draining = HostState.STOPPED, False
                return HostStatus.OK
            case Control.SUSPEND:
                self._desired = HostState.SUSPENDED
            case Control.RESUME:
                if state is not HostState.SUSPENDED:
                    return HostStatus.ALREADY
                self._desired = HostState.STOPPED
            case _:
                assert_never(what)
        if interrupted:
            self._rule_states.draining = False
            self._recorder.log_event(
                45, "nlb.draining", f"Draining of connections on host {self._me} was interrupted by {what.value}."
            )
            return HostStatus.DRAIN_STOP
        return HostStatus.OK

    def set_rule_states(self, passing: Mapping[int, RuleState], now_ms: int) -> tuple[NlbAction, ...]:
        """What is wanted of the rules on this host, by their codes, whether it takes part now or not; those that are
        not named are enabled."""
        self._now_ms = now_ms
        changed = self._check_deadman(now_ms)
        changed |= self._rule_states.set_states(passing)
        return self._finish(now_ms, changed=changed)

    def control_rules(
        self, what: RuleControl, scope: RuleScope, now_ms: int
    ) -> tuple[HostStatus, tuple[NlbAction, ...]]:
        """A command for all rules that the scope names, on this host alone."""
        self._now_ms = now_ms
        self._check_deadman(now_ms)
        status = self._control_rules(what, scope)
        return status, self._finish(now_ms, changed=True)

    def _control_rules(self, what: RuleControl, scope: RuleScope) -> HostStatus:
        if self._desired is HostState.SUSPENDED:
            return HostStatus.SUSPENDED
        if self._desired is HostState.STOPPED:
            self._recorder.log_event(
                26, "nlb.rule", "A port rule command came while cluster mode is stopped; nothing was changed."
            )
            return HostStatus.STOPPED
        if self._rule_states.draining:
            return HostStatus.DRAINING
        return self._rule_states.command(what, scope, self._recorder)

    def _change_parameters(self, cluster: ClusterParameters, host: HostParameters, now_ms: int) -> None:
        moved = host.host != self._me or address_octets(cluster.address.address) != self._octets
        if moved and self._running:
            self._leave(now_ms, "its host id or the cluster's address changes")
            self._send(now_ms)
        if cluster.bucket_count != self._cluster.bucket_count:
            self._maps = KnownMaps(cluster.bucket_count)
        if host.host != self._me:
            table, self._handover = self._handover.table, Handover(host.host, self._host_code)
            self._handover.table = table
        self._cluster, self._host = cluster, host
        self._agreement = None
        self._promises.clear()
        self._prepare()
        self._recorder.log_event(36, "nlb.reloaded", f"The parameters of host {self._me} were reloaded.")

    # --- telling ----------------------------------------------------------------------------------------------------

    @property
    def table(self) -> OwnershipTable | None:
        """What the filter was told last."""
        return self._handover.table

    @property
    def desired_state(self) -> HostState:
        """What an administrator asked for last; to be kept if it is one of the states that persist."""
        return self._desired

    def view(self, now_ms: int) -> HostView:
        """The answer to a query."""
        adopted = self._adopted
        members = adopted.agreement.members if adopted else frozenset({self._me, *(key[0] for key in self._peers)})
        if self._state is not ConvergenceState.CONVERGED and self._agreement is not None:
            members = self._agreement.members
        default = adopted.agreement.maps[-1][0] if adopted else NOBODY
        status, state = self._status()
        return HostView(
            host=self._me,
            status=status,
            state=state,
            because=self._because,
            members=tuple(sorted(members)) if self._running else (),
            default_host=default,
            convergences=self._convergences,
            generation=self._generation,
            peers=tuple(
                PeerView(
                    host=peer.heartbeat.host,
                    name=self._names.get(peer.heartbeat.host, ""),
                    dip=str(peer.heartbeat.dip),
                    source=peer.source,
                    state=peer.heartbeat.state.name.lower(),
                    silent_ms=now_ms - peer.received_ms,
                    draining=peer.heartbeat.draining,
                    member=adopted is not None and peer.heartbeat.host in adopted.agreement.members,
                )
                for _, peer in sorted(self._peers.items())
            ),
            findings=self._recorder.findings if self._running else (),
            history=tuple(self._recorder.history),
            counters=dict(self._recorder.counters),
            rules=self._rules,
            weights=self._rule_states.weights(),
            passing=tuple(self._rule_states.passing(slot) for slot in range(len(self._rules))),
            maps=adopted.agreement.maps if adopted else (),
            stall_reports=self._stall_reports(now_ms),
        )

    def _stall_reports(self, now_ms: int) -> tuple[str, ...]:
        """Pairs of hosts of which one does not reckon with the other, as far as this host hears; once convergence has
        lasted so long that it is no matter of lost frames."""
        if not self._running or self._state is ConvergenceState.CONVERGED or self._recorder.findings:
            return ()
        if now_ms - self._converging_since_ms < LASTING_DETECTIONS * self.detection_ms:
            return ()
        heartbeat = {peer.heartbeat.host: peer.heartbeat.members for peer in self._peers.values()} | {
            self._me: self._agreement.members if self._agreement else frozenset(key[0] for key in self._peers)
        }
        return stall_reports(heartbeat, now_ms - self._converging_since_ms)

    def _status(self) -> tuple[HostStatus, str]:
        if self._desired is HostState.SUSPENDED:
            return HostStatus.SUSPENDED, "suspended"
        if not self._link:
            return HostStatus.MEDIA_DISCONNECTED, "media disconnected"
        if not self._running:
            return HostStatus.STOPPED, "stopped"
        if self._rule_states.draining:
            return HostStatus.DRAINING, "draining"
        if self._state is not ConvergenceState.CONVERGED or self._adopted is None:
            return HostStatus.CONVERGING, "converging"
        if min(self._adopted.agreement.members) == self._me:
            return HostStatus.DEFAULT, "converged as DEFAULT"
        return HostStatus.CONVERGED, "converged"


def _row(numbers: list[int]) -> tuple[int, ...]:
    return slot_words(numbers[:-1], numbers[-1])


def _key(heartbeat: MembershipHeartbeat) -> tuple[object, ...]:
    """All of a heartbeat that others act on."""
    return (
        heartbeat.state, heartbeat.generation, heartbeat.agreement, heartbeat.boot, heartbeat.members, heartbeat.weights, heartbeat.current, heartbeat.codes,
        heartbeat.idle, heartbeat.table_code, heartbeat.rules, heartbeat.buckets, heartbeat.team, heartbeat.draining, heartbeat.dip,
    )  # fmt: skip


def _same(one: MembershipHeartbeat, other: MembershipHeartbeat) -> bool:
    return _key(one) == _key(other)

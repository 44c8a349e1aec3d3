"""Convergence: how the hosts of a cluster agree on who takes which client. The pure machine of one host.

Every host announces in its heartbeats what it owns and with which weight it takes part. From what it has heard,
each host computes the next maps (:mod:`~clussvc.nlb.agreement`) and announces the *agreement*, a number that is
equal on two hosts exactly if they would adopt the same maps. Then:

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
   :class:`~clussvc.nlb.messages.SendHeartbeat`), for the case that this machine is not asked any more.
4. A host without a map listens for the detection time before it founds a cluster of its own.
5. A map that leaves out a host whose node is up is adopted only after that host has confirmed over the cluster
   network that it takes nothing (:mod:`~clussvc.nlb.arbitration`). When heartbeats are lost, one side therefore
   serves all clients and the other hosts go on standby.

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
from clussvc.nlb.agreement import Agreement, Statement, agree, agreement_value
from clussvc.nlb.arbitration import REMEDY, REPEAT_MS, Arbiter, prevails
from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.chronicle import Chronicle, name_hosts
from clussvc.nlb.company import Company, Machine, Peer, company_of, peer_of
from clussvc.nlb.ears import LOST_MAX, Ears
from clussvc.nlb.handover import Adopted, Handover, KnownMaps, Setting
from clussvc.nlb.heartbeat import (
    DEFAULT_SLOT,
    MAP_BITS,
    NO_ADDRESS,
    MapPart,
    MembershipHeartbeat,
    State,
    TeamWord,
    all_groups,
    group_bits,
    map_word,
    words,
)
from clussvc.nlb.mac import address_octets
from clussvc.nlb.messages import (
    Action,
    Claim,
    ClaimAnswered,
    ClientsHeard,
    ConnectionsReported,
    Control,
    Event,
    HeartbeatHeard,
    HeartbeatRefused,
    HostsConfigured,
    HostsOnline,
    LinkChanged,
    MapsHeard,
    NameHeard,
    NodesUp,
    ParametersChanged,
    Passing,
    PeerView,
    ProbesAnswered,
    QuorumChanged,
    ResourcesOnline,
    RuleControl,
    SendHeartbeat,
    SendMaps,
    Status,
    Table,
    TeamChanged,
    Tick,
    UseTable,
    Verdict,
    View,
)
from clussvc.nlb.own_rules import OwnRules
from clussvc.nlb.pace import Pace
from clussvc.nlb.parameters import ClusterParameters, HostParameters, HostState
from clussvc.nlb.port_rule import PortRule, RuleScope
from clussvc.nlb.standing import cause_of, hindrances, is_settled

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
        self._chronicle = Chronicle()
        self._ears = Ears()
        self._arbiter = Arbiter()
        self._own = OwnRules()
        self._pace = Pace()
        self._quorum = quorum
        self._link = True
        self._wanted = host.initial if initial is None else initial
        self._team = TeamWord()
        self._connections_total = 0
        self._connections_number = 0
        self._packets = 0

        self._peers: dict[Machine, Peer] = {}
        self._newest: OrderedDict[Machine, tuple[int, int]] = OrderedDict()
        """The newest heartbeat of each machine, living or not: no older one counts."""
        self._names: dict[HostId, str] = {}
        self._maps = KnownMaps(cluster.bucket_count)

        self._now_ms = 0
        self._ended = False
        self._running = False
        self._listen_until_ms = 0
        self._hand = Handover(host.host, host_code)
        self._state = State.CONVERGING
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
        self._setting = Setting(
            rules=rules,
            codes=codes,
            code_words=words(codes[:-1], codes[-1]),
            table_code=int.from_bytes(digest, "little") or 1,
            buckets=buckets,
        )
        self._stated: tuple[object, Statement] | None = None
        self._own.configure(self._setting, self._host)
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
        return self._setting.rules

    @property
    def _buckets(self) -> int:
        return self._setting.buckets

    @property
    def _adopted(self) -> Adopted | None:
        return self._hand.adopted

    @property
    def _generation(self) -> int:
        return self._hand.generation

    # --- what happens -----------------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """When the machine wants a :class:`Tick` at the latest; None: not before something happens."""
        times = [peer.received_ms + self.detection_ms for peer in self._peers.values()] if self._running else []
        if self._pace.next_ms is not None:
            times.append(self._pace.next_ms)
        times += [since_ms + self.detection_ms for since_ms in self._chronicle.found_ms]
        if self._running and self._adopted is None and self._listen_until_ms > self._now_ms:
            times.append(self._listen_until_ms)
        if self._running and self._ears.doubt_ms is not None:
            times.append(self._ears.doubt_ms + self.detection_ms)
        if self._is_on_standby and self._arbiter.standby_for is not None:
            times.append(max(self._now_ms, self._arbiter.due_ms(self._arbiter.standby_for)))
        return min(times, default=None)

    def handle(self, event: Event, now_ms: int) -> tuple[Action, ...]:
        """Something happened; returns what is to be done, in this order."""
        self._now_ms = now_ms
        changed = self._own_silence(now_ms)
        match event:
            case HeartbeatHeard():
                changed |= self._hear(event, now_ms)
            case MapsHeard(part=part):
                changed |= self._learn(part)
            case NameHeard(name=name):
                if name.host in self._names or len(self._names) < PEERS_MAX:
                    self._names[name.host] = name.name
            case Tick():
                pass
            case NodesUp(hosts=hosts):
                changed |= hosts != self._ears.nodes_up
                self._ears.nodes_up = hosts
                self._hand.release_of_dead(self._ears.is_down)
            case HostsOnline(hosts=hosts):
                changed |= hosts != self._ears.hosts_online
                self._ears.hosts_online = hosts
            case HostsConfigured(hosts=hosts):
                changed |= hosts != self._arbiter.hosts
                self._arbiter.hosts = hosts
            case ClaimAnswered():
                changed |= self._take_verdict(event, now_ms)
            case ClientsHeard():
                changed |= self._ears.hear_clients(now_ms)
            case QuorumChanged(held=held):
                self._quorum = held
            case LinkChanged(up=up):
                self._link = up
            case ResourcesOnline(names=names):
                self._own.online = frozenset(name.casefold() for name in names)
                changed = True
            case ProbesAnswered(titles=titles):
                changed |= titles != self._own.answering
                self._own.answering = titles
            case HeartbeatRefused(reason=reason):
                self._chronicle.refuse(self._me, reason)
            case ConnectionsReported():
                changed |= self._report(event)
            case ParametersChanged(cluster=cluster, host=host):
                self._change(cluster, host, now_ms)
                changed = True
            case TeamChanged(team=team):
                changed |= team != self._team
                self._team = team
            case _:
                assert_never(event)
        return self._finish(now_ms, changed=changed)

    def _finish(self, now_ms: int, *, changed: bool) -> tuple[Action, ...]:
        self._ears.deaf &= bool(self._ears.missed(self._me))
        if self._arbiter.standby_for not in self._unheard() or self._why_inactive():
            self._arbiter.standby_for = None
        changed |= self._start_or_leave(now_ms)
        if self._running:
            changed |= self._expire(now_ms) or any(
                now_ms - since_ms >= self.detection_ms for since_ms in self._chronicle.found_ms
            )
            due = self._pace.next_ms is not None and now_ms >= self._pace.next_ms
            due |= self._adopted is None and now_ms >= self._listen_until_ms
            due |= self._ears.doubt_ms is not None and now_ms >= self._ears.doubt_ms + self.detection_ms
            if not changed and not due:
                # The usual case: somebody said again what is known.
                return self._chronicle.take()
            if changed or self._state is not State.CONVERGED:
                self._reconsider(now_ms)
                changed = True
                # Here it may have turned out to be deaf.
                self._start_or_leave(now_ms)
            if self._own.draining:
                # What was given up in this turn is asked about anew: the last report may be older than a connection.
                self._use_table()
            if self._own.draining and self._drained():
                changed = True
                self._chronicle.note(
                    6, "nlb.stopped", f"Host {self._me} has been drained and stops: no connection is left."
                )
                self._wanted, self._own.draining = HostState.STOPPED, False
                self._start_or_leave(now_ms)
        if changed or self._hand.table is None:
            self._use_table()
        self._send(now_ms)
        self._send_claims(now_ms)
        self._report_isolation()
        return self._chronicle.take()

    def _start_or_leave(self, now_ms: int) -> bool:
        """Begins or ends to take part, if that is due; whether it was."""
        why = self._why_not()
        if not why and not self._running:
            self._running = True
            self._arbiter.reset()
            self._pace.begin(now_ms)
            self._listen_until_ms = now_ms + self.detection_ms
            if self._ears.clients_ms != now_ms:
                # Else a client has shown a moment ago that this host hears, and it starts for that.
                self._ears.heard_ms = now_ms
            self._convergences = 0
            self._state = State.CONVERGING
            self._chronicle.note(5, "nlb.started", f"Cluster mode started with host id {self._me}.")
            self._begin(now_ms, "this host starts")
            return True
        if why and self._running:
            self._leave(now_ms, why)
            return True
        return False

    def _why_not(self) -> str:
        """Why this host must not take part, or nothing."""
        return self._why_inactive() or self._why_isolated()

    def _why_inactive(self) -> str:
        """The reason, other than lost heartbeats, for which this host must not take part."""
        if self._ended:
            return "its agent ends"
        if self._wanted is not HostState.STARTED:
            return f"it is {self._wanted.value}"
        if not self._quorum:
            return "the node has no quorum"
        if not self._link:
            return "the adapter has no link"
        if self._ears.nodes_up is not None and self._me not in self._ears.nodes_up:
            return "the node is not up in the cluster"
        return ""

    def _why_isolated(self) -> str:
        """The reason for which lost heartbeats keep this host from taking part."""
        if self._arbiter.standby_for is not None:
            return f"heartbeats between it and host {self._arbiter.standby_for} are lost, and that host serves instead"
        if self._ears.deaf:
            missed = name_hosts(self._ears.missed(self._me))
            return f"it hears no client, nor {missed}, online by the cluster's log; it may be deaf"
        return ""

    # --- arbitration ------------------------------------------------------------------------------------------------

    @property
    def _is_on_standby(self) -> bool:
        return not self._running and self._arbiter.standby_for is not None

    def _unheard(self) -> set[HostId]:
        """The other configured hosts whose nodes are up and whose heartbeats do not arrive."""
        others = self._arbiter.hosts - {self._me} - {host for host, _ in self._peers}
        return {host for host in others if not self._ears.is_down(host)}

    def _own_claim(self, now_ms: int, *, memory_ms: int) -> Claim:
        """Describe this host's side, counting client traffic of the last ``memory_ms``."""
        side = [peer.said for peer in self._peers.values() if self._me in peer.said.members]
        weights = [self._own.weights(), *(said.weights for said in side)]
        clients_ms = self._ears.clients_ms
        return Claim(
            host=self._me,
            side=frozenset({self._me, *(said.host for said in side)}),
            hears_clients=clients_ms is not None and now_ms - clients_ms <= memory_ms,
            served_rules=sum(any(each[slot] for each in weights) for slot in range(len(self._rules))),
            has_map=self._adopted is not None or any(said.generation for said in side),
        )

    def _send_claims(self, now_ms: int) -> None:
        """Send the claims that are due: the leader's to all unheard hosts, a standby's to the host that serves."""
        agreement = self._adopted.agreement if self._adopted and self._state is State.CONVERGED else self._agreement
        targets: set[HostId] = set()
        if self._is_on_standby and self._arbiter.standby_for is not None:
            targets = {self._arbiter.standby_for}
        elif self._running and self._state is not State.CONVERGING and agreement and min(agreement.members) == self._me:
            targets = self._unheard()
        for host in self._arbiter.due(targets, now_ms):
            claim = self._own_claim(now_ms, memory_ms=REPEAT_MS if self._is_on_standby else self.detection_ms)
            self._chronicle.do(self._arbiter.send(host, claim, now_ms))

    def _take_verdict(self, answer: ClaimAnswered, now_ms: int) -> bool:
        """Act on the answer to a claim; return whether it counted."""
        if not self._arbiter.take(answer, now_ms):
            return False
        if answer.verdict is Verdict.REFUSED:
            self._arbiter.standby_for = answer.host
            self._report_loss()
        elif answer.verdict is not Verdict.RETRY and answer.host == self._arbiter.standby_for:
            self._arbiter.standby_for = None
        return True

    def answer_claim(self, claim: Claim, now_ms: int) -> tuple[Verdict, tuple[Action, ...]]:
        """Judge another host's claim. The actions must be performed before the verdict is sent."""
        self._now_ms = now_ms
        self._own_silence(now_ms)
        self._expire(now_ms)
        verdict = self._judge(claim, now_ms) if self._running else Verdict.GRANTED
        return verdict, self._finish(now_ms, changed=True)

    def _judge(self, claim: Claim, now_ms: int) -> Verdict:
        own = self._own_claim(now_ms, memory_ms=REPEAT_MS + CLIENT_MEMORY_DETECTIONS * self.detection_ms)
        if claim.host in own.side or claim.host not in self._arbiter.hosts or self._ears.is_down(claim.host):
            # The claim is out of date, or this host does not know yet what the claimant knows.
            return Verdict.RETRY
        heard = claim.host not in self._unheard()
        if not prevails(claim, own, claimant_is_heard=heard):
            return Verdict.REFUSED
        if self._adopted is None:
            # It may only be starting, or have been stalled. If heartbeats are lost, its own claim will be refused.
            self._forget()
            return Verdict.GRANTED
        self._arbiter.standby_for = claim.host
        self._report_loss()
        self._leave(now_ms, self._why_isolated())
        return Verdict.GRANTED

    def _report_loss(self) -> None:
        message = f"Host {self._me} takes no traffic: {self._why_isolated()}. {REMEDY}"
        if message != self._arbiter.loss:
            self._arbiter.loss = message
            self._chronicle.note(0, "nlb.heartbeats_lost", message, Severity.ERROR)

    def _report_isolation(self) -> None:
        """Report a host that hears nothing at all, and withdraw the report when it serves again or is stopped."""
        if self._why_inactive() or (self._running and self._state is State.CONVERGED):
            self._arbiter.loss = ""
        elif self._ears.deaf:
            self._report_loss()

    @property
    def isolation(self) -> str:
        """Why lost heartbeats keep this host from serving, with the remedy; empty if they do not."""
        return self._arbiter.loss

    # --- leaving ----------------------------------------------------------------------------------------------------

    @property
    def is_in_doubt(self) -> bool:
        """Whether it may matter soon if clients can be heard here; then somebody should look in every period, and tell
        :class:`~clussvc.nlb.messages.ClientsHeard`."""
        if self._ears.deaf or self._is_on_standby:
            return True
        late_ms = self._now_ms - LOST_MAX * self._cluster.period_ms
        late = self._arbiter.hosts and any(peer.received_ms <= late_ms for peer in self._peers.values())
        if self._running and (late or self._unheard()):
            # Client traffic ranks the claims that may follow.
            return True
        settled = self._state is State.CONVERGED and not self._peers
        silent = self._now_ms - self._ears.heard_ms >= LOST_MAX * self._cluster.period_ms
        return self._running and not settled and silent and bool(self._ears.missed(self._me))

    def _leave(self, now_ms: int, why: str) -> None:
        """Gives up everything, and says so a few times."""
        self._running = False
        self._forget()
        self._peers.clear()
        self._ears.doubt_ms = None
        self._chronicle.find((), now_ms, lasting_ms=self.detection_ms)
        self._state = State.LEAVING
        self._pace.take_leave(now_ms)
        self._because = why
        self._chronicle.remember(now_ms, "left", self._generation, (), why)
        self._chronicle.note(6, "nlb.stopped", f"Cluster mode stopped on host {self._me}: {why}.")

    def _forget(self) -> None:
        """This host has no map any more, and takes nothing: another life of it begins, which has promised nothing."""
        self._boot += 1
        self._stated = None
        self._hand.forget()
        self._arbiter.reset()
        self._agreement = None
        self._promises.clear()

    def _own_silence(self, now_ms: int) -> bool:
        """Whether this host was silent for so long that others may have taken its buckets; then it begins anew."""
        if not self._running or self._pace.sent_ms is None or now_ms < self._valid_until_ms(self._pace.sent_ms):
            return False
        had = self._adopted is not None
        self._forget()
        self._listen_until_ms = now_ms + self.detection_ms
        self._pace.sent_ms = None
        if had:
            self._begin(now_ms, f"this host was silent for {self.deadman_ms} ms")
            self._chronicle.note(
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

    def _hear(self, event: HeartbeatHeard, now_ms: int) -> bool:
        said = event.heartbeat
        key = (said.host, said.host_code)
        if key == (self._me, self._host_code) or not (self._running or self._ears.deaf or self._is_on_standby):
            return False
        if self._is_old(said):
            self._chronicle.counters["heartbeats that were old"] += 1
            return False
        self._ears.heard_ms = now_ms
        self._arbiter.heard(said.host)
        if said.state is State.LEAVING:
            self._ears.left.add(said.host)
            if self._adopted is not None:
                self._arbiter.left(said.host)
        else:
            self._ears.left.discard(said.host)
        if not self._running:
            # It hears; what was said it will hear again.
            self._ears.deaf = False
            return True
        if key not in self._newest and len(self._newest) >= 2 * PEERS_MAX:
            self._newest.popitem(last=False)
        self._newest[key] = said.boot, said.seq
        self._newest.move_to_end(key)
        if self._ears.nodes_up is not None and said.host not in self._ears.nodes_up:
            self._chronicle.counters["heartbeats of nodes that are not up"] += 1
            return self._peers.pop(key, None) is not None
        if said.state is State.LEAVING:
            known = self._peers.pop(key, None)
            if known is not None:
                known.said = said
                self._hand.release(known, self._maps)
            return known is not None
        former = self._peers.get(key)
        if former is None and len(self._peers) >= PEERS_MAX:
            self._chronicle.counters["heartbeats of too many hosts"] += 1
            return False
        if former is not None and _same(former.said, said):
            former.received_ms, former.said, former.source = now_ms, said, event.source
            return False
        peer = peer_of(said, received_ms=now_ms, source=event.source)
        self._peers[key] = peer
        self._hand.release(peer, self._maps)
        promised = self._promises.get(said.agreement)
        if (
            promised is not None
            and said.state is State.CONVERGED
            and said.generation == promised.generation
            and said.generation > self._generation
            and said.host in promised.members
        ):
            self._adopt(promised, now_ms)
        return True

    def _is_old(self, said: MembershipHeartbeat) -> bool:
        """Whether a heartbeat of that machine has been heard that was sent later, or in a later life."""
        return (said.boot, said.seq) <= self._newest.get((said.host, said.host_code), (0, 0))

    def _learn(self, part: MapPart) -> bool:
        if part.buckets != self._buckets or not self._running:
            return False
        before = len(self._maps)
        for bits in part.bits.values():
            self._maps.know(bits)
        return len(self._maps) != before

    def _expire(self, now_ms: int) -> bool:
        silent = [key for key, peer in self._peers.items() if now_ms - peer.received_ms >= self.detection_ms]
        if self._ears.nodes_up is not None:
            silent += [key for key in self._peers if key[0] not in self._ears.nodes_up and key not in silent]
        for key in silent:
            del self._peers[key]
        return bool(silent)

    def _report(self, report: ConnectionsReported) -> bool:
        """What the filter says of connections; whether that changes anything."""
        before = self._drained()
        self._connections_total = report.total
        self._connections_number = report.number
        self._packets = report.packets
        return self._hand.report(report.number, report.buckets) or before != self._drained()

    def _drained(self) -> bool:
        """Whether nothing is owned and no connection is left."""
        return (
            self._adopted is not None
            and self._state is State.CONVERGED
            and not any(self._adopted.own)
            and self._hand.is_told(self._connections_number)
            and self._connections_total == 0
        )

    # --- the state --------------------------------------------------------------------------------------------------

    def _statement(self) -> Statement:
        weights = self._own.weights()
        if self._stated is not None and self._stated[0] is self._adopted and self._stated[1].weights is weights:
            return self._stated[1]
        statement = Statement(
            host=self._me,
            host_code=self._host_code,
            boot=self._boot,
            generation=self._generation,
            table_code=self._adopted.setting.table_code if self._adopted else 0,
            words=tuple(map_word(bits, self._buckets) for bits in self._hand.claims(self._setting)),
            weights=weights,
        )
        self._stated = self._adopted, statement
        return statement

    def _self_portrait(self, mine: Statement) -> MembershipHeartbeat:
        """As much of a heartbeat as others are compared with."""
        return MembershipHeartbeat(
            host=self._me,
            cluster=self._octets,
            dip=self._dip,
            rules=len(self._rules),
            team=self._team,
            codes=self._setting.code_words,
            weights=words(mine.weights[:-1], mine.weights[-1]),
            generation=mine.generation,
            buckets=self._buckets,
        )

    def _company(self) -> Company:
        return company_of(
            self._self_portrait(self._statement()), self._peers, rules=self._rules, may_take=self._hand.may_take
        )

    def _reconsider(self, now_ms: int) -> None:
        """The heart: where this host stands, by all that it has heard, and what it has to announce."""
        if self._team.participants and not self._team.active and self._adopted is not None:
            self._forget()
            self._begin(now_ms, "the bi-directional affinity team is inactive")
        company = self._company()
        self._chronicle.find(company.findings, now_ms, lasting_ms=self.detection_ms)
        self._hand.yield_to(self._peers.values(), self._maps)
        mine = self._statement()
        if self._is_settled(company, mine):
            self._ears.doubt_ms = None
            self._state, self._agreement = State.CONVERGED, None
            self._because = ""
            return
        if self._state is State.CONVERGED:
            assert self._adopted is not None
            other_rules = self._hand.lives_by_other_rules(self._setting)
            cause, why = cause_of(self._adopted.agreement, company, mine, other_rules=other_rules)
            self._begin(now_ms, why)
            self._chronicle.note(
                0,
                "nlb.converging",
                f"Host {self._me} is converging ({cause.words}): {why}. Until then everybody goes on as before.",
            )
            self._tell_of_strangers(company)
        self._agreement = None if company.blocked else self._agree(company, mine)
        self._state = State.CONVERGING
        agreement = self._agreement
        if agreement is None or not self._may_found(company, now_ms):
            self._because = self._waiting_for(company)
            return
        if self._ears.doubts(self._me, self._cluster, now_ms, hears_hosts=bool(self._peers)):
            self._because = f"hears neither a client nor {name_hosts(self._ears.missed(self._me))}, and may be deaf"
            return
        unlike = self._unlike(company, agreement)
        if unlike:
            self._because = f"waits for {name_hosts(unlike)} to see the same members, weights and rules"
            return
        self._state = State.STABLE
        self._promises[agreement.value] = agreement
        self._promises.move_to_end(agreement.value)
        if len(self._promises) > PROMISES_MAX:
            self._promises.popitem(last=False)
        leader = min(agreement.members)
        if leader != self._me:
            self._because = f"waits for host {leader} to end the convergence"
            return
        unready = self._unready(company)
        if unready:
            self._because = f"waits for {name_hosts(unready)} to be stable"
            return
        undecided = self._arbiter.undecided(self._unheard())
        if undecided:
            self._because = f"does not hear {name_hosts(undecided)}, and waits for an answer over the cluster network"
            return
        self._adopt(agreement, now_ms)

    def _tell_of_strangers(self, company: Company) -> None:
        """Hosts that have balanced without this one."""
        strangers = [
            host for host, peer in company.others.items() if peer.said.generation and self._hand.is_stranger(host)
        ]
        if strangers:
            self._chronicle.note(
                18,
                "nlb.partition",
                f"Duplicate cluster subnets: {name_hosts(strangers)} and host {self._me} have balanced without each"
                " other; the network may have been partitioned.",
                Severity.WARNING,
            )

    def _unlike(self, company: Company, agreement: Agreement) -> list[HostId]:
        """Who does not announce this agreement."""
        return [
            host
            for host, peer in company.others.items()
            if peer.said.agreement != agreement.value or peer.said.members != agreement.members
        ]

    def _unready(self, company: Company) -> list[HostId]:
        """Who has not promised yet to adopt what he announces."""
        return [host for host, peer in company.others.items() if peer.said.state is not State.STABLE]

    def _may_found(self, company: Company, now_ms: int) -> bool:
        """Whether this host has listened long enough, if nobody has a map yet."""
        return (
            self._adopted is not None
            or now_ms >= self._listen_until_ms
            or any(peer.said.generation for peer in company.others.values())
        )

    def _waiting_for(self, company: Company) -> str:
        if company.findings and company.blocked:
            return company.findings[0].message.rstrip(".")
        if self._agreement is None:
            return "waits for the maps of other hosts"
        return "listens for other hosts"

    def _agree(self, company: Company, mine: Statement) -> Agreement | None:
        """What all statements lead to; None if some maps are not known."""
        statements = [mine, *(peer.statement for peer in company.others.values())]
        setting = self._setting
        value = agreement_value(statements, setting.codes, setting.buckets)
        if self._agreement is not None and self._agreement.value == value:
            return self._agreement
        if value in self._promises:
            return self._promises[value]
        claims = {self._me: self._hand.claims(setting)}
        for host, peer in company.others.items():
            known = self._maps.claims(peer.statement)
            if known is None:
                return None
            claims[host] = known
        return agree(statements, claims, setting.rules, setting.codes, setting.buckets)

    def _is_settled(self, company: Company, mine: Statement) -> bool:
        """Whether the adopted map still holds."""
        adopted = self._adopted
        if adopted is None or company.blocked or self._hand.lives_by_other_rules(self._setting):
            return False
        return is_settled(adopted.agreement, company, mine)

    def _begin(self, now_ms: int, why: str) -> None:
        self._state = State.CONVERGING
        self._converging_since_ms = now_ms
        self._convergences += 1
        self._because = why
        self._chronicle.remember(now_ms, "converging", self._generation, (), why)

    def _adopt(self, agreement: Agreement, now_ms: int) -> None:
        """From now on this host lives by these maps."""
        before = self._hand.claims(self._setting)
        self._hand.adopt(agreement, self._setting, self._ears.is_down)
        self._agreement = None
        self._state = State.CONVERGED
        self._because = ""
        for share in (*agreement.shares.values(), before):
            for bits in share:
                self._maps.know(bits)
        for value in [value for value, each in self._promises.items() if each.generation <= agreement.generation]:
            del self._promises[value]
        for peer in self._peers.values():
            self._hand.release(peer, self._maps)
        self._hand.yield_to(self._peers.values(), self._maps)
        members = tuple(sorted(agreement.members))
        self._chronicle.remember(now_ms, "converged", self._generation, members, "")
        if members[0] == self._me:
            others = f" with {name_hosts(members[1:])}" if members[1:] else " alone"
            text = f"Host {self._me} converged as DEFAULT host{others} as part of the cluster."
            self._chronicle.note(29, "nlb.converged", text)
        else:
            self._chronicle.note(
                28, "nlb.converged", f"Host {self._me} converged with {name_hosts(set(members) - {self._me})}."
            )

    def _use_table(self) -> None:
        """Tells the filter, if anything is new to it."""
        rest = Passing.DRAINING if self._own.draining else Passing.ENABLED
        passing = {self._setting.codes[slot]: self._own.passing(slot) for slot in range(len(self._rules))}
        nothing = Table(number=0, generation=0, active=False, host=self._me, rules=self._rules, slots=())
        unheard = any(not self._hand.is_stranger(host) for host in self._arbiter.undecided(self._unheard()))
        if self._hand.renew_table(self._peers.values(), passing, rest, nothing, unheard=unheard):
            assert self._hand.table is not None
            self._chronicle.do(UseTable(table=self._hand.table))

    # --- saying -----------------------------------------------------------------------------------------------------

    def _heartbeat(self, mine: Statement) -> MembershipHeartbeat:
        """What this host has to say; without sequence number."""
        adopted = self._adopted
        state = self._state if self._running else State.LEAVING
        agreement = adopted.agreement if adopted and state is State.CONVERGED else self._agreement
        claims = coming = self._hand.claims(self._setting)
        ready = [all_groups(self._buckets)] * len(coming)
        if self._agreement is not None:
            coming = self._agreement.shares[self._me]
            lost = [was & ~will for was, will in zip(claims, coming, strict=True)]
            ready = [each & ~group_bits(gone, self._buckets) for each, gone in zip(ready, lost, strict=True)]
        full = all_groups(self._buckets)
        # Of other rules than those by which this host decides, others do not read what it holds.
        speaks = adopted is not None and not self._hand.lives_by_other_rules(self._setting)
        held = self._hand.held() if speaks else (0,) * len(claims)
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
            codes=self._setting.code_words,
            current=words(mine.words[:-1], mine.words[-1]),
            new=_row([map_word(bits, self._buckets) for bits in coming]),
            idle=_row(idle),
            ready=_row(ready),
            weights=words(mine.weights[:-1], mine.weights[-1]),
            generation=mine.generation,
            boot=self._boot,
            seq=self._seq,
            draining=self._own.draining,
            agreement=agreement.value if agreement else 0,
            table_code=mine.table_code,
            buckets=self._buckets,
        )

    def _send(self, now_ms: int) -> None:
        """Says at once what is new, and otherwise at the pace."""
        pace, period_ms = self._pace, self._cluster.period_ms
        if not self._running and pace.silent:
            pace.next_ms = None
            return
        beat = self._heartbeat(self._statement())
        if not pace.is_due((self._running, _key(beat)), now_ms, running=self._running, period_ms=period_ms):
            return
        self._seq += 1
        beat = replace(beat, seq=self._seq)
        self._chronicle.do(SendHeartbeat(heartbeat=beat, valid_until_ms=self._valid_until_ms(now_ms)))
        settled = self._running and self._state is State.CONVERGED
        if self._buckets > MAP_BITS and self._adopted is not None and not settled:
            bits = {
                (slot if slot < len(self._rules) else DEFAULT_SLOT): each
                for slot, each in enumerate(self._hand.claims(self._setting))
            }
            self._chronicle.do(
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

    def end(self, now_ms: int) -> tuple[Action, ...]:
        """The agent ends: the host leaves in order, whatever was wanted of it. When ``deadline_ms`` is None it has."""
        self._now_ms = now_ms
        self._ended = True
        return self._finish(now_ms, changed=True)

    # --- controls ---------------------------------------------------------------------------------------------------

    def control(self, what: Control, now_ms: int) -> tuple[Status, tuple[Action, ...]]:
        """A command for the host; the published status of its outcome, and what is to be done."""
        self._now_ms = now_ms
        self._own_silence(now_ms)
        status = self._control(what)
        return status, self._finish(now_ms, changed=True)

    def _control(self, what: Control) -> Status:
        state = self._wanted
        if state is HostState.SUSPENDED and what is not Control.RESUME:
            return Status.ALREADY if what is Control.SUSPEND else Status.SUSPENDED
        interrupted = self._own.draining
        match what:
            case Control.START:
                if state is HostState.STARTED and not interrupted:
                    return Status.ALREADY
                self._wanted = HostState.STARTED
            case Control.STOP:
                if state is HostState.STOPPED:
                    return Status.ALREADY
                self._wanted = HostState.STOPPED
            case Control.DRAINSTOP:
                if state is HostState.STOPPED:
                    return Status.STOPPED
                if interrupted:
                    return Status.ALREADY
                self._chronicle.note(44, "nlb.draining", f"Draining of connections started on host {self._me}.")
                self._own.draining = True
                if not self._running:
                    self._wanted, self._own.draining = HostState.STOPPED, False
                return Status.OK
            case Control.SUSPEND:
                self._wanted = HostState.SUSPENDED
            case Control.RESUME:
                if state is not HostState.SUSPENDED:
                    return Status.ALREADY
                self._wanted = HostState.STOPPED
            case _:
                assert_never(what)
        if interrupted:
            self._own.draining = False
            self._chronicle.note(
                45, "nlb.draining", f"Draining of connections on host {self._me} was interrupted by {what.value}."
            )
            return Status.DRAIN_STOP
        return Status.OK

    def wish_rules(self, passing: Mapping[int, Passing], now_ms: int) -> tuple[Action, ...]:
        """What is wanted of the rules on this host, by their codes, whether it takes part now or not; those that are
        not named are enabled."""
        self._now_ms = now_ms
        changed = self._own_silence(now_ms)
        changed |= self._own.wish(passing)
        return self._finish(now_ms, changed=changed)

    def control_rules(self, what: RuleControl, scope: RuleScope, now_ms: int) -> tuple[Status, tuple[Action, ...]]:
        """A command for all rules that the scope names, on this host alone."""
        self._now_ms = now_ms
        self._own_silence(now_ms)
        status = self._control_rules(what, scope)
        return status, self._finish(now_ms, changed=True)

    def _control_rules(self, what: RuleControl, scope: RuleScope) -> Status:
        if self._wanted is HostState.SUSPENDED:
            return Status.SUSPENDED
        if self._wanted is HostState.STOPPED:
            self._chronicle.note(
                26, "nlb.rule", "A port rule command came while cluster mode is stopped; nothing was changed."
            )
            return Status.STOPPED
        if self._own.draining:
            return Status.DRAINING
        return self._own.command(what, scope, self._chronicle)

    def _change(self, cluster: ClusterParameters, host: HostParameters, now_ms: int) -> None:
        moved = host.host != self._me or address_octets(cluster.address.address) != self._octets
        if moved and self._running:
            self._leave(now_ms, "its host id or the cluster's address changes")
            self._send(now_ms)
        if cluster.bucket_count != self._cluster.bucket_count:
            self._maps = KnownMaps(cluster.bucket_count)
        if host.host != self._me:
            table, self._hand = self._hand.table, Handover(host.host, self._host_code)
            self._hand.table = table
        self._cluster, self._host = cluster, host
        self._agreement = None
        self._promises.clear()
        self._prepare()
        self._chronicle.note(36, "nlb.reloaded", f"The parameters of host {self._me} were reloaded.")

    # --- telling ----------------------------------------------------------------------------------------------------

    @property
    def table(self) -> Table | None:
        """What the filter was told last."""
        return self._hand.table

    @property
    def wanted(self) -> HostState:
        """What an administrator asked for last; to be kept if it is one of the states that persist."""
        return self._wanted

    def view(self, now_ms: int) -> View:
        """The answer to a query."""
        adopted = self._adopted
        members = adopted.agreement.members if adopted else frozenset({self._me, *(key[0] for key in self._peers)})
        if self._state is not State.CONVERGED and self._agreement is not None:
            members = self._agreement.members
        default = adopted.agreement.maps[-1][0] if adopted else NOBODY
        status, state = self._status()
        return View(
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
                    host=peer.said.host,
                    name=self._names.get(peer.said.host, ""),
                    dip=str(peer.said.dip),
                    source=peer.source,
                    state=peer.said.state.name.lower(),
                    silent_ms=now_ms - peer.received_ms,
                    draining=peer.said.draining,
                    member=adopted is not None and peer.said.host in adopted.agreement.members,
                )
                for _, peer in sorted(self._peers.items())
            ),
            findings=self._chronicle.findings if self._running else (),
            history=tuple(self._chronicle.history),
            counters=dict(self._chronicle.counters),
            rules=self._rules,
            weights=self._own.weights(),
            passing=tuple(self._own.passing(slot) for slot in range(len(self._rules))),
            maps=adopted.agreement.maps if adopted else (),
            hindrances=self._hindrances(now_ms),
        )

    def _hindrances(self, now_ms: int) -> tuple[str, ...]:
        """Pairs of hosts of which one does not reckon with the other, as far as this host hears; once convergence has
        lasted so long that it is no matter of lost frames."""
        if not self._running or self._state is State.CONVERGED or self._chronicle.findings:
            return ()
        if now_ms - self._converging_since_ms < LASTING_DETECTIONS * self.detection_ms:
            return ()
        said = {peer.said.host: peer.said.members for peer in self._peers.values()} | {
            self._me: self._agreement.members if self._agreement else frozenset(key[0] for key in self._peers)
        }
        return hindrances(said, now_ms - self._converging_since_ms)

    def _status(self) -> tuple[Status, str]:
        if self._wanted is HostState.SUSPENDED:
            return Status.SUSPENDED, "suspended"
        if not self._link:
            return Status.MEDIA_DISCONNECTED, "media disconnected"
        if not self._running:
            return Status.STOPPED, "stopped"
        if self._own.draining:
            return Status.DRAINING, "draining"
        if self._state is not State.CONVERGED or self._adopted is None:
            return Status.CONVERGING, "converging"
        if min(self._adopted.agreement.members) == self._me:
            return Status.DEFAULT, "converged as DEFAULT"
        return Status.CONVERGED, "converged"


def _row(numbers: list[int]) -> tuple[int, ...]:
    return words(numbers[:-1], numbers[-1])


def _key(said: MembershipHeartbeat) -> tuple[object, ...]:
    """All of a heartbeat that others act on."""
    return (
        said.state, said.generation, said.agreement, said.boot, said.members, said.weights, said.current, said.codes,
        said.idle, said.table_code, said.rules, said.buckets, said.team, said.draining, said.dip,
    )  # fmt: skip


def _same(one: MembershipHeartbeat, other: MembershipHeartbeat) -> bool:
    return _key(one) == _key(other)

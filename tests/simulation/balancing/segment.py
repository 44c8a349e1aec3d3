"""Simulated network segment: load-balancing hosts, frame loss and delay, and an optional cluster network.

Simulated time is in whole microseconds. Each host has its own millisecond clock, with a random offset and a small
drift. A host is a real :class:`~clussvc.nlb.protocol.convergence.Convergence` with a model of its packet filter: the
last table that it received, a deadman, and the connections that it has accepted.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import IPv4Address
from random import Random

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters, InterfaceAddress
from clussvc.nlb.config.port_rule import PortRule, Protocol
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.heartbeat import (
    NO_ADDRESS,
    FrameRefusal,
    HostName,
    MapPart,
    MembershipHeartbeat,
    RelayRequest,
    decode_any,
    encode,
    encode_compact,
    encode_maps,
    encode_name,
    encode_relay_request,
)
from clussvc.nlb.protocol.messages import (
    ClaimAnswered,
    ClaimVerdict,
    ClientTrafficSeen,
    ConnectionsReported,
    HeartbeatReceived,
    HeartbeatRefused,
    LogEvent,
    MapsReceived,
    NameReceived,
    NlbAction,
    NlbEvent,
    NlbTick,
    OwnershipTable,
    QuorumChanged,
    RelayHeartbeat,
    RelayRequested,
    RuleState,
    SendBeacon,
    SendClaim,
    SendHeartbeat,
    SendMaps,
    SendRelayRequest,
    UseTable,
)
from tests.packets.reference_filter import find_rule

MS = 1_000
"""Microseconds per millisecond."""
ADDRESS = IPv4Address("192.0.2.10")
KEY = b"the key of the simulated cluster."
LOST_IN_A_ROW_MAX = 2
"""Limit on consecutive lost frames. Losing more than a host tolerates is a cut, which scenarios inject explicitly."""
INBOX_MAX = 256
"""The number of frames that the socket of a paused host buffers."""
REPORT_MS = 150
"""The interval at which the filter's connections are polled."""


def parameters(rules: tuple[PortRule, ...], *, buckets: int = 60, period_ms: int = 100) -> ClusterParameters:
    """Return the cluster parameters that all scenarios use, with these rules."""
    return ClusterParameters(
        address=InterfaceAddress(address=ADDRESS, prefix=24), rules=rules, bucket_count=buckets, period_ms=period_ms
    )


@dataclass(slots=True)
class Connection:
    """A TCP connection: its port, its bucket, and the host that accepted it."""

    port: int
    bucket: int
    host: HostId
    incarnation: int
    """The incarnation of the host. Later incarnations do not have the connection."""


@dataclass(slots=True)
class Link:
    """One direction between two hosts."""

    lost_in_a_row: int = 0
    cut: bool = False


@dataclass(slots=True)
class SimHost:
    """A simulated host with its packet filter and its clock."""

    host: HostParameters
    rate_ppm: int
    offset_ms: int
    machine: Convergence
    alive: bool = True
    incarnation: int = 1
    paused: bool = False
    suspended: bool = False
    inbox: list[NlbEvent] = field(default_factory=list)
    table: OwnershipTable | None = None
    valid_until_ms: int = -1
    wake_us: int | None = None
    log_events: list[LogEvent] = field(default_factory=list)
    quorum: bool = True
    slots_of: tuple[PortRule, ...] = ()
    slots: dict[int, int] = field(default_factory=dict)

    def clock(self, now_us: int) -> int:
        """Return the host's own time in milliseconds."""
        return self.offset_ms + (now_us + now_us * self.rate_ppm // 1_000_000) // MS

    def filtering(self, now_us: int) -> OwnershipTable | None:
        """Return the table that the filter uses now, or None if it accepts nothing."""
        table = self.table
        if not self.alive or table is None or not table.active or self.clock(now_us) >= self.valid_until_ms:
            return None
        return table

    def slot(self, table: OwnershipTable, port: int) -> int:
        """Return the slot of the rule that covers a port."""
        if self.slots_of is not table.rules:
            self.slots_of, self.slots = table.rules, {}
        if port not in self.slots:
            found = find_rule(table.rules, ADDRESS, port, Protocol.TCP)
            self.slots[port] = len(table.rules) if found is None else found
        return self.slots[port]


class Segment:
    """All hosts and their pending events. ``check`` is called whenever the accepted buckets may have changed."""

    def __init__(self, *, random: Random, delay_us_max: int, loss: float, duplicates: float) -> None:
        self.random = random
        self.now_us = 0
        self.delay_us_max = delay_us_max
        self.loss = loss
        self.duplicates = duplicates
        self.sim_hosts: dict[HostId, SimHost] = {}
        self.links: dict[tuple[HostId, HostId], Link] = {}
        self.connections: list[Connection] = []
        self.idle_connections: list[Connection] = []
        """Connections that stay in their host's filter even while it accepts nothing."""
        self.healed_at_us: dict[frozenset[HostId], int] = {}
        """For each pair of hosts, when the last cut between them was healed. Pairs that were never cut are absent."""
        self.sent: list[bytes] = []
        """The most recent frames, kept for replay attacks."""
        self.compact = False
        """Whether heartbeats use the compact encoding, as on a segment with a small MTU."""
        self.without_clients: set[HostId] = set()
        """The hosts that client traffic does not reach."""
        self.claim_delay_us_max = 20 * MS
        self.claims_lost = False
        """Whether the cluster network is stalled, so that all other nodes count as unreachable."""
        self.frames = 0
        self.refused = 0
        self.check: Callable[[], None] = lambda: None
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._count = 0
        self._boots = 1_000
        self.uptime_ms = 0
        """The least uptime of the hosts that are added."""

    # --- time -------------------------------------------------------------------------------------------------------

    def at(self, when_us: int, callback: Callable[[], None]) -> None:
        """Schedule a callback at an absolute time."""
        self._count += 1
        heapq.heappush(self._queue, (when_us, self._count, callback))

    def run(self, until_us: int) -> None:
        """Process all events up to this time."""
        queue = self._queue
        while queue and queue[0][0] <= until_us:
            self.now_us, _, callback = heapq.heappop(queue)
            callback()
        self.now_us = until_us

    # --- hosts ------------------------------------------------------------------------------------------------------

    def add(self, host: HostParameters, cluster: ClusterParameters, *, quorum: bool = True) -> SimHost:
        """Add a host and start it now."""
        random = self.random
        sim_host = SimHost(
            host=host,
            rate_ppm=random.randint(-400, 400),
            offset_ms=self.uptime_ms + random.randint(0, 10_000),
            machine=self._machine(host, cluster, quorum),
            quorum=quorum,
        )
        for other in self.sim_hosts:
            self.links[host.host, other] = Link()
            self.links[other, host.host] = Link()
        self.sim_hosts[host.host] = sim_host
        self.post(sim_host, NlbTick())
        self._poll_connections(sim_host)
        return sim_host

    def _machine(self, host: HostParameters, cluster: ClusterParameters, quorum: bool) -> Convergence:
        # A host increments its boot number whenever it loses its map. Space incarnations far apart, as clocks do.
        self._boots += 1_000
        return Convergence(cluster=cluster, host=host, host_code=0xC0DE00 + host.host, boot=self._boots, quorum=quorum)

    def restart(self, sim_host: SimHost, cluster: ClusterParameters, host: HostParameters, *, quorum: bool) -> None:
        """Restart a crashed host."""
        sim_host.host = host
        sim_host.machine = self._machine(host, cluster, quorum)
        sim_host.alive, sim_host.paused, sim_host.suspended = True, False, False
        sim_host.incarnation += 1
        sim_host.table, sim_host.wake_us, sim_host.valid_until_ms = None, None, -1
        sim_host.inbox.clear()
        sim_host.quorum = quorum
        self.post(sim_host, NlbTick())

    def crash(self, sim_host: SimHost) -> None:
        """Power off a host, dropping all its connections."""
        sim_host.alive = False
        sim_host.table = None
        self.connections = [each for each in self.connections if each.host != sim_host.host.host]
        self.check()

    def pause(self, sim_host: SimHost) -> None:
        """Pause the host process. The filter keeps running."""
        sim_host.paused = True

    def resume(self, sim_host: SimHost) -> None:
        """Resume the host process and deliver the buffered events."""
        sim_host.paused = False
        waiting, sim_host.inbox = sim_host.inbox, []
        for event in waiting or [NlbTick()]:
            self.post(sim_host, event)

    def post(self, sim_host: SimHost, event: NlbEvent) -> None:
        """Deliver an event to a host's state machine."""
        if not sim_host.alive:
            return
        if sim_host.paused:
            if len(sim_host.inbox) < INBOX_MAX:
                sim_host.inbox.append(event)
            return
        if isinstance(event, QuorumChanged):
            sim_host.quorum = event.held
        self.perform(sim_host, sim_host.machine.handle(event, sim_host.clock(self.now_us)))

    def perform(self, sim_host: SimHost, actions: tuple[NlbAction, ...]) -> None:
        """Perform the actions that a state machine returned."""
        changed = False
        for action in actions:
            match action:
                case UseTable(table=table):
                    sim_host.table = table
                    changed = True
                case SendHeartbeat(heartbeat=heartbeat, valid_until_ms=valid_until_ms):
                    self.broadcast(sim_host, (encode_compact if self.compact else encode)(heartbeat, KEY))
                    changed |= sim_host.clock(self.now_us) >= sim_host.valid_until_ms
                    sim_host.valid_until_ms = valid_until_ms
                case SendMaps(part=part):
                    for payload in encode_maps(part, KEY):
                        self.broadcast(sim_host, payload)
                case RelayHeartbeat(heartbeat=heartbeat):
                    self.broadcast(sim_host, encode_compact(heartbeat, KEY))
                case SendRelayRequest(request=request):
                    self.broadcast(sim_host, encode_relay_request(request, KEY))
                case SendBeacon():
                    name = HostName(
                        host=sim_host.host.host, cluster=ADDRESS.packed, dip=NO_ADDRESS, name="", boot=1, seq=1
                    )
                    self.broadcast(sim_host, encode_name(name, KEY))
                case SendClaim():
                    self._carry_claim(sim_host, action)
                case LogEvent():
                    sim_host.log_events.append(action)
        if changed:
            self.check()
        self._wake(sim_host)

    def _wake(self, sim_host: SimHost) -> None:
        """Schedule a tick at the state machine's deadline, unless an earlier one is already scheduled."""
        deadline_ms = sim_host.machine.deadline_ms
        if deadline_ms is None:
            return
        wait_ms = max(0, deadline_ms - sim_host.clock(self.now_us))
        when_us = self.now_us + wait_ms * MS + (MS // 2 if wait_ms else 100)
        if sim_host.wake_us is not None and self.now_us < sim_host.wake_us <= when_us:
            return
        sim_host.wake_us = when_us
        incarnation = sim_host.incarnation

        def wake() -> None:
            if sim_host.incarnation != incarnation or sim_host.wake_us != when_us:
                return
            sim_host.wake_us = None
            due = sim_host.machine.deadline_ms
            if sim_host.paused:
                self.at(when_us + 5 * MS, lambda: self._wake(sim_host))
            elif due is not None and due <= sim_host.clock(self.now_us):
                self.post(sim_host, NlbTick())
            else:
                self._wake(sim_host)

        self.at(when_us, wake)

    def _poll_connections(self, sim_host: SimHost) -> None:
        """Report the filter's connections periodically."""
        if sim_host.alive and not sim_host.paused and sim_host.table is not None:
            self.post(sim_host, self.report(sim_host))
        self.at(self.now_us + REPORT_MS * MS, lambda: self._poll_connections(sim_host))

    def report(self, sim_host: SimHost) -> ConnectionsReported:
        """Return the connection report of a host's filter."""
        table = sim_host.table
        assert table is not None
        mine = [each for each in (*self.connections, *self.idle_connections) if each.host == sim_host.host.host]
        buckets = [0] * (len(table.rules) + 1)
        for connection in mine:
            buckets[sim_host.slot(table, connection.port)] |= 1 << connection.bucket
        return ConnectionsReported(number=table.number, total=len(mine), buckets=tuple(buckets))

    # --- the cluster network ----------------------------------------------------------------------------------------

    def _carry_claim(self, sender: SimHost, sent: SendClaim) -> None:
        """Deliver a claim and its verdict, each with a delay of its own."""
        machine = sender.machine

        def answer(verdict: ClaimVerdict) -> None:
            if sender.machine is machine:
                self.post(sender, ClaimAnswered(host=sent.to, ticket=sent.ticket, verdict=verdict))

        def arrive() -> None:
            target = self.sim_hosts.get(sent.to)
            if target is None or not target.alive or self.claims_lost:
                # If nothing runs on the target, a process that starts there later must send its own claims.
                verdict = ClaimVerdict.UNREACHABLE
            elif target.paused:
                verdict = ClaimVerdict.UNREACHABLE if target.filtering(self.now_us) is None else ClaimVerdict.RETRY
            else:
                verdict, actions = target.machine.answer_claim(sent.claim, target.clock(self.now_us))
                self.perform(target, actions)
            self.at(self.now_us + self.random.randint(100, self.claim_delay_us_max), lambda: answer(verdict))

        self.at(self.now_us + self.random.randint(100, self.claim_delay_us_max), arrive)

    def send_client_traffic(self, every_us: int) -> None:
        """Report client traffic periodically to the hosts that poll for it."""
        for host, sim_host in self.sim_hosts.items():
            if host not in self.without_clients and not sim_host.paused and sim_host.machine.needs_client_polling:
                self.post(sim_host, ClientTrafficSeen())
        self.at(self.now_us + every_us, lambda: self.send_client_traffic(every_us))

    # --- frames -----------------------------------------------------------------------------------------------------

    def broadcast(self, sim_host: SimHost, payload: bytes) -> None:
        """Send a frame to all other hosts."""
        self.frames += 1
        self.sent.append(payload)
        del self.sent[:-400]
        for host, other in self.sim_hosts.items():
            if other is not sim_host:
                self._carry(sim_host.host.host, host, payload)

    def _carry(self, source: HostId, target: HostId, payload: bytes) -> None:
        link = self.links[source, target]
        random = self.random
        if link.cut:
            return
        if self.loss and link.lost_in_a_row < LOST_IN_A_ROW_MAX and random.random() < self.loss:
            link.lost_in_a_row += 1
            return
        link.lost_in_a_row = 0
        copies = 2 if self.duplicates and random.random() < self.duplicates else 1
        for _ in range(copies):
            delay_us = random.randint(20, self.delay_us_max)
            self.at(self.now_us + delay_us, lambda: self.arrive(target, payload, f"h{source}"))

    def arrive(self, target: HostId, payload: bytes, source: str) -> None:
        """Deliver a frame from any source to a host."""
        sim_host = self.sim_hosts[target]
        if not sim_host.alive:
            return
        decoded = decode_frame(payload)
        match decoded:
            case MembershipHeartbeat():
                self.post(sim_host, HeartbeatReceived(heartbeat=decoded, source=source))
            case MapPart():
                self.post(sim_host, MapsReceived(part=decoded))
            case RelayRequest():
                self.post(sim_host, RelayRequested(request=decoded))
            case FrameRefusal():
                self.refused += 1
                self.post(sim_host, HeartbeatRefused(reason=decoded))
            case HostName():
                self.post(sim_host, NameReceived(name=decoded))

    def cut(self, one: HostId, other: HostId, *, both_ways: bool = True) -> None:
        """Cut the link from one host to another, by default in both directions."""
        self.links[one, other].cut = True
        if both_ways:
            self.links[other, one].cut = True
        self.healed_at_us.pop(frozenset({one, other}), None)

    def heal(self) -> None:
        """Heal all links."""
        for (one, other), link in self.links.items():
            if link.cut:
                link.cut = False
                self.healed_at_us[frozenset({one, other})] = self.now_us

    def is_cut(self, one: HostId, other: HostId) -> bool:
        """Return whether the link between two hosts is cut in either direction."""
        return self.links[one, other].cut or self.links[other, one].cut

    # --- clients ----------------------------------------------------------------------------------------------------

    def accepting_hosts(self, port: int, bucket: int) -> list[SimHost]:
        """Return the hosts whose filters would accept a new connection."""
        found = []
        for sim_host in self.sim_hosts.values():
            table = sim_host.filtering(self.now_us)
            if table is None:
                continue
            slot = table.slots[sim_host.slot(table, port)]
            if slot.owners[bucket] == sim_host.host.host and slot.passing is not RuleState.DISABLED:
                found.append(sim_host)
        return found

    def connect(self, port: int, bucket: int, lasts_us: int) -> SimHost | None:
        """Open a client connection. Return the host that accepted it, or None."""
        accepting_hosts = self.accepting_hosts(port, bucket)
        if not accepting_hosts:
            return None
        host = accepting_hosts[0]
        connection = Connection(port=port, bucket=bucket, host=host.host.host, incarnation=host.incarnation)
        self.connections.append(connection)

        def end() -> None:
            if connection in self.connections:
                self.connections.remove(connection)

        self.at(self.now_us + lasts_us, end)
        return host


@lru_cache(maxsize=512)
def decode_frame(payload: bytes) -> MembershipHeartbeat | MapPart | HostName | RelayRequest | FrameRefusal:
    """Decode a payload. The result is the same on every host, so it is cached."""
    return decode_any(payload, KEY, ADDRESS.packed)

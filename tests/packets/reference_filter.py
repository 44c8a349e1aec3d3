"""Reference implementation of the packet filter in Python.

It is slow and simple, and was written from the specification rather than from the C core, so a difference between the
two shows a bug in one of them. Tests compare the C core, both in the extension and in the kernel, against it. The
properties of load balancing (exactly one host accepts a packet, a host that leaves moves only its own clients, and so
on) are tested on it.

A frame is checked in this order:

1. Frames that are not IP, or not for a virtual address, pass. In a team, everything that is sent to the cluster's MAC
   address is balanced too.
2. A host that is not running accepts nothing.
3. Damaged headers are dropped. Every host accepts neighbour discovery, and ICMP unless it is balanced.
4. Later fragments follow the first one. If that has not been seen, every host accepts them.
5. A rule that is disabled on this host accepts nothing.
6. A later packet of a connection or session that this host tracks is accepted.
7. A rule with the mode Disabled accepts nothing.
8. The owner of the client's bucket accepts the packet. In a *dirty* bucket, in which another host still has
   connections, it accepts only opening packets. A team's other interface sees routed flows open, so it also accepts a
   routed SYN-ACK, and routed sessions, whose first reply cannot be recognised.

The flow hash, which selects a client's bucket, is also defined here in readable form.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv6Address

from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.config.port_rule import Affinity, FilteringMode, PortRule, Protocol
from clussvc.nlb.mac import Address
from clussvc.nlb.packets.filter_table import (
    DEFAULT_RULE,
    FilterTable,
    FlowState,
    FrameDecision,
    FrameVerdict,
    Reason,
    RuleBuckets,
)

_ICMP, _TCP, _UDP, _GRE, _ESP, _AH, _ICMPV6 = 1, 6, 17, 47, 50, 51, 58
_HOP_BY_HOP, _ROUTING, _FRAGMENT, _OPTIONS = 0, 43, 44, 60
_HEADERS_MAX = 6
_TRANSPORT_BYTES = {_TCP: 20, _UDP: 8, _GRE: 4, _ESP: 8, _AH: 12, _ICMP: 8, _ICMPV6: 8}
_PPTP, _IKE, _IKE_NAT = 1723, 500, 4500

# --- the hash -------------------------------------------------------------------------------------------------------

_MASK = (1 << 64) - 1


def siphash13(key: bytes, message: bytes) -> int:
    """Return the 64-bit SipHash-1-3 of a message (Aumasson and Bernstein, 2012)."""
    k0, k1 = int.from_bytes(key[:8], "little"), int.from_bytes(key[8:], "little")
    v0, v1 = k0 ^ 0x736F6D6570736575, k1 ^ 0x646F72616E646F6D
    v2, v3 = k0 ^ 0x6C7967656E657261, k1 ^ 0x7465646279746573

    def turned(value: int, bits: int) -> int:
        return (value << bits | value >> (64 - bits)) & _MASK

    def round_once() -> None:
        nonlocal v0, v1, v2, v3
        v0 = (v0 + v1) & _MASK
        v1 = turned(v1, 13) ^ v0
        v0 = turned(v0, 32)
        v2 = (v2 + v3) & _MASK
        v3 = turned(v3, 16) ^ v2
        v0 = (v0 + v3) & _MASK
        v3 = turned(v3, 21) ^ v0
        v2 = (v2 + v1) & _MASK
        v1 = turned(v1, 17) ^ v2
        v2 = turned(v2, 32)

    padded = message + bytes(7 - len(message) % 8) + bytes((len(message) & 0xFF,))
    for at in range(0, len(padded), 8):
        word = int.from_bytes(padded[at : at + 8], "little")
        v3 ^= word
        round_once()
        v0 ^= word
    v2 ^= 0xFF
    for _ in range(3):
        round_once()
    return v0 ^ v1 ^ v2 ^ v3


def bucket_of(seed: bytes, buckets: int, affinity: Affinity, client: Address, port: int | None) -> int:
    """Return a client's bucket: the hash of its address and port, its address, or its network.

    ``port`` is None if there is none, so that a whole session or fragmented protocol falls into one bucket.
    """
    message = client.packed
    if affinity is Affinity.NETWORK:
        message = message[:3] + b"\0" if client.version == 4 else message[:8] + bytes(8)
    if affinity is Affinity.NONE and port is not None:
        message += port.to_bytes(2, "big")
    return (siphash13(seed, message) >> 32) * buckets >> 32


# --- flow tracking ----------------------------------------------------------------------------------------------------

FlowKey = tuple[Address, int, Address, int, int]
"""Client address and port, server address and port, IP protocol. Sessions have no ports, and all IPsec is ESP."""
FragmentKey = tuple[Address, Address, int, int]
"""Client address, server address, IP protocol, and the datagram's identification field."""


@dataclass(slots=True)
class Flows:
    """The flows that one host tracks, without a size limit."""

    states: dict[FlowKey, tuple[FlowState, int]] = field(default_factory=dict)
    """The state of each flow, and the time at which its last packet was recorded."""
    fragments: dict[FragmentKey, tuple[FlowState, int]] = field(default_factory=dict)

    def known(self, table: FilterTable, key: FlowKey, now_ms: int) -> FlowState:
        """Return the state of a flow, or UNKNOWN if it has timed out."""
        state, seen_ms = self.states.get(key, (FlowState.UNKNOWN, now_ms))
        times, protocol = table.times, key[4]
        by_protocol = {_TCP: times.idle_ms, _GRE: times.gre_ms, _ESP: times.ipsec_ms}
        limits_ms = {FlowState.OPENING: times.opening_ms, FlowState.CLOSING: times.closing_ms}
        limit_ms = limits_ms.get(state, by_protocol.get(protocol, 0))
        return FlowState.UNKNOWN if now_ms - seen_ms > limit_ms else state

    def known_fragment(self, table: FilterTable, key: FragmentKey, now_ms: int) -> FlowState:
        """Return whether the first fragment was accepted or dropped, or UNKNOWN."""
        state, seen_ms = self.fragments.get(key, (FlowState.UNKNOWN, now_ms))
        return FlowState.UNKNOWN if now_ms - seen_ms > table.times.fragment_ms else state


# --- parsing ----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class _Packet:
    """A parsed frame that is subject to load balancing."""

    client: Address
    server: Address
    client_port: int = 0
    server_port: int = 0
    protocol: int = 0
    """The protocol as it appears in the flow key."""
    rule_protocol: Protocol | None = None
    rule_port: int = 0
    tracked: bool = False
    """Whether the packet belongs to a kind of flow that hosts track."""
    quoted: bool = False
    icmp: bool = False
    opens: bool = False
    answers: bool = False
    """Whether this is a routed SYN-ACK."""
    fin: bool = False
    rst: bool = False
    transit: bool = False
    fragment: FragmentKey | None = None
    later: bool = False
    """Whether this is a fragment other than the first."""

    @property
    def key(self) -> FlowKey:
        return self.client, self.client_port, self.server, self.server_port, self.protocol


def _number(data: bytes) -> int:
    return int.from_bytes(data, "big")


def _final(verdict: FrameVerdict, reason: Reason) -> FrameDecision:
    return FrameDecision(verdict=verdict, reason=reason)


_MALFORMED = _final(FrameVerdict.DROP, Reason.MALFORMED)


def _read(table: FilterTable, frame: bytes) -> FrameDecision | _Packet:
    """Parse a frame. Return the decision instead if it needs no rule lookup."""
    if len(frame) < 14:
        return _MALFORMED
    to_cluster = frame[:6] == table.cluster_mac
    match _number(frame[12:14]):
        case 0x0800:
            return _read_ipv4(table, frame[14:], to_cluster)
        case 0x86DD:
            return _read_ipv6(table, frame[14:], to_cluster)
    return _final(FrameVerdict.PASS, Reason.NOT_IP)


def _check_destination(table: FilterTable, target: Address, group: bool, to_cluster: bool) -> FrameDecision | bool:
    """Return the decision if the packet needs no balancing. Otherwise return True for a packet that is routed through
    this host, and False for one to a virtual address.
    """
    if target in table.dedicated:
        return _final(FrameVerdict.PASS, Reason.DEDICATED)
    through = target not in table.vips
    if through and (group or not to_cluster or not table.transit):
        return _final(FrameVerdict.PASS, Reason.OTHER_ADDRESS)
    return through if table.running else _final(FrameVerdict.DROP, Reason.STOPPED)


def _read_ipv4(table: FilterTable, packet: bytes, to_cluster: bool) -> FrameDecision | _Packet:
    if len(packet) < 20 or packet[0] >> 4 != 4:
        return _MALFORMED
    source, target = IPv4Address(packet[12:16]), IPv4Address(packet[16:20])
    through = _check_destination(table, target, packet[16] >= 224, to_cluster)
    if isinstance(through, FrameDecision):
        return through
    header, total = 4 * (packet[0] & 15), _number(packet[2:4])
    if header < 20 or total < header or len(packet) < header:
        return _MALFORMED
    fragment_field = _number(packet[6:8])
    fragment = (packet[9], _number(packet[4:6])) if fragment_field & 0x3FFF else None
    base = _endpoints(table, source, target, through, fragment)
    if fragment_field & 0x1FFF:
        return replace(base, later=True)
    return _read_transport(table, base, packet[9], packet[header:total], source, target)


def _read_ipv6(table: FilterTable, packet: bytes, to_cluster: bool) -> FrameDecision | _Packet:
    if len(packet) < 40 or packet[0] >> 4 != 6:
        return _MALFORMED
    source, target = IPv6Address(packet[8:24]), IPv6Address(packet[24:40])
    if target.ipv4_mapped is not None:
        # An IPv4-mapped address is used only inside programs, never on the wire.
        return _final(FrameVerdict.PASS, Reason.OTHER_ADDRESS)
    through = _check_destination(table, target, packet[24] == 0xFF, to_cluster)
    if isinstance(through, FrameDecision):
        return through
    length, kind = _number(packet[4:6]), packet[6]
    rest = packet[40:] if length == 0 and kind == _HOP_BY_HOP else packet[40 : 40 + length]
    fragment = None
    walked = 0
    while kind in (_HOP_BY_HOP, _ROUTING, _FRAGMENT, _OPTIONS):
        walked += 1
        if walked > _HEADERS_MAX:
            return _final(FrameVerdict.DROP, Reason.TOO_MANY_HEADERS)
        if len(rest) < 8:
            return _MALFORMED
        size = 8
        if kind == _FRAGMENT:
            fragment_field = _number(rest[2:4])
            here = (rest[0], int.from_bytes(rest[4:8], "little"))
            if fragment_field & 0xFFF8:
                return replace(_endpoints(table, source, target, through, here), later=True)
            if fragment_field & 1:
                fragment = here
            elif fragment is not None:
                # Multiple fragment headers are invalid. The last one identifies the datagram.
                fragment = here
        else:
            size = 8 * rest[1] + 8
        kind, rest = rest[0], rest[size:]
    return _read_transport(table, _endpoints(table, source, target, through, fragment), kind, rest, source, target)


def _endpoints(
    table: FilterTable, source: Address, target: Address, through: bool, fragment: tuple[int, int] | None
) -> _Packet:
    client, server = (target, source) if table.reverse else (source, target)
    key = (client, server, *fragment) if fragment is not None else None
    return _Packet(client=client, server=server, transit=through, fragment=key)


def _with_ports(table: FilterTable, packet: _Packet, source_port: int, target_port: int) -> _Packet:
    client_port, server_port = (target_port, source_port) if table.reverse else (source_port, target_port)
    return replace(packet, client_port=client_port, server_port=server_port)


def _read_transport(
    table: FilterTable, packet: _Packet, protocol: int, body: bytes, source: Address, target: Address
) -> FrameDecision | _Packet:
    icmp = protocol == (_ICMP if source.version == 4 else _ICMPV6)
    if protocol in (_ICMP, _ICMPV6) and not icmp:
        return replace(packet, protocol=protocol)
    if protocol not in _TRANSPORT_BYTES:
        return replace(packet, protocol=protocol)
    if len(body) < _TRANSPORT_BYTES[protocol]:
        return _MALFORMED
    if icmp:
        return _read_icmp(table, packet, body, source, target)
    if protocol == _TCP:
        if body[12] >> 4 < 5:
            return _MALFORMED
        fin, syn, rst, ack = (bool(body[13] & bit) for bit in (1, 2, 4, 16))
        packet = replace(packet, opens=syn and not (fin or rst or ack), fin=fin, rst=rst)
        packet = replace(packet, answers=packet.transit and syn and ack and not (fin or rst))
    if protocol in (_TCP, _UDP):
        packet = _with_ports(table, packet, _number(body[:2]), _number(body[2:4]))
    if protocol == _UDP:
        packet = replace(packet, opens=_opens_ike(packet.server_port, body[8:]))
    classified = _classify(packet, protocol)
    assert classified is not None
    return classified


def _classify(packet: _Packet, protocol: int) -> _Packet | None:
    """Add the flow and rule keys to a packet with known endpoints. Return None for protocols that have neither."""
    session = replace(packet, client_port=0, server_port=0, tracked=True)
    ike = protocol == _UDP and packet.server_port in (_IKE, _IKE_NAT)
    if protocol in (_ESP, _AH) or ike:
        return replace(session, protocol=_ESP, rule_protocol=Protocol.UDP, rule_port=_IKE)
    if protocol == _GRE:
        return replace(session, protocol=_GRE, rule_protocol=Protocol.TCP, rule_port=_PPTP)
    port = packet.server_port
    if protocol == _TCP:
        return replace(packet, protocol=_TCP, rule_protocol=Protocol.TCP, rule_port=port, tracked=True)
    if protocol == _UDP:
        return replace(packet, protocol=_UDP, rule_protocol=Protocol.UDP, rule_port=port)
    return None


def _opens_ike(port: int, message: bytes) -> bool:
    """Return whether this is the first IKE message, in which the responder's SPI is still zero."""
    if port == _IKE_NAT:
        if message[:4] != bytes(4):
            return False
        message = message[4:]
    elif port != _IKE:
        return False
    return len(message) >= 16 and message[:8] != bytes(8) and message[8:16] == bytes(8)


def _read_icmp(
    table: FilterTable, packet: _Packet, body: bytes, source: Address, target: Address
) -> FrameDecision | _Packet:
    kind = body[0]
    if source.version == 6 and (130 <= kind <= 137 or kind == 143) and not packet.transit:
        return _final(FrameVerdict.ACCEPT, Reason.NEIGHBOUR)
    if not table.filter_icmp and not packet.transit:
        return _final(FrameVerdict.ACCEPT, Reason.ICMP_EVERYWHERE)
    errors = (3, 4, 5, 11, 12) if source.version == 4 else (1, 2, 3, 4)
    quoted = _read_quoted(table, packet, body[8:], target) if kind in errors else None
    if quoted is not None:
        return quoted
    return replace(packet, icmp=True, protocol=_ICMP if source.version == 4 else _ICMPV6)


def _read_quoted(table: FilterTable, packet: _Packet, quote: bytes, target: Address) -> _Packet | None:
    """Return the flow of the packet that an ICMP error quotes. This host sent it, so its endpoints are swapped."""
    sender: Address
    receiver: Address
    if target.version == 4:
        if len(quote) < 20 or quote[0] >> 4 != 4 or quote[0] & 15 < 5 or _number(quote[6:8]) & 0x1FFF:
            return None
        sender, receiver = IPv4Address(quote[12:16]), IPv4Address(quote[16:20])
        protocol, rest = quote[9], quote[4 * (quote[0] & 15) :]
    else:
        if len(quote) < 40 or quote[0] >> 4 != 6:
            return None
        sender, receiver = IPv6Address(quote[8:24]), IPv6Address(quote[24:40])
        protocol, rest = quote[6], quote[40:]
    if sender != target:
        return None
    client, server = (sender, receiver) if table.reverse else (receiver, sender)
    packet = replace(packet, client=client, server=server, quoted=True)
    if protocol in (_TCP, _UDP):
        if len(rest) < 4:
            return None
        packet = _with_ports(table, packet, _number(rest[2:4]), _number(rest[:2]))
    return _classify(packet, protocol)


# --- the decision ---------------------------------------------------------------------------------------------------


def _rule_and_bucket(table: FilterTable, packet: _Packet) -> tuple[int, int]:
    """Return the packet's rule and bucket."""
    rule = DEFAULT_RULE
    # A packet in transit is for no virtual address, so only rules for all addresses can match.
    if packet.rule_protocol is not None:
        found = _find(table, packet, packet.rule_port, packet.rule_protocol)
        rule = DEFAULT_RULE if found is None else found
    elif packet.icmp:
        rule = next(
            (
                at
                for at, each in enumerate(table.rules)
                if each.mode is FilteringMode.MULTIPLE
                and (each.vip is None or (not packet.transit and each.vip == _local(table, packet)))
            ),
            DEFAULT_RULE,
        )
    affinity = Affinity.SINGLE if rule == DEFAULT_RULE else table.rules[rule].affinity
    # A PPTP control connection must fall into the same bucket as its tunnel, which has no port.
    alone = packet.protocol == _TCP and packet.rule_port == _PPTP
    port = packet.client_port if packet.protocol in (_TCP, _UDP) and not alone else None
    return rule, bucket_of(table.seed, table.buckets, affinity, packet.client, port)


def _local(table: FilterTable, packet: _Packet) -> Address:
    """Return the local address that the packet was sent to."""
    return packet.client if table.reverse else packet.server


def _find(table: FilterTable, packet: _Packet, port: int, protocol: Protocol) -> int | None:
    if packet.transit:
        rules: tuple[PortRule, ...] = table.rules
        return next(
            (
                at
                for at, r in enumerate(rules)
                if r.vip is None and r.covers_port(port) and r.protocol.intersects(protocol)
            ),
            None,
        )
    return find_rule(table.rules, _local(table, packet), port, protocol)


def decide(table: FilterTable, flows: Flows, frame: bytes, now_ms: int) -> FrameDecision:
    """Return the decision for a frame, and update ``flows``."""
    read = _read(table, frame)
    if isinstance(read, FrameDecision):
        decision = read
    elif read.later:
        decision = _decide_later_fragment(table, flows, read, now_ms)
    else:
        decision = _decide_packet(table, flows, read, now_ms)
    readdressed = table.own_mac is not None and frame[:6] == table.cluster_mac
    return replace(decision, rewrite=readdressed and decision.verdict is FrameVerdict.ACCEPT)


def _decide_later_fragment(table: FilterTable, flows: Flows, packet: _Packet, now_ms: int) -> FrameDecision:
    assert packet.fragment is not None
    known = flows.known_fragment(table, packet.fragment, now_ms)
    if known is FlowState.FRAGMENT_DROPPED:
        return FrameDecision(verdict=FrameVerdict.DROP, reason=Reason.OTHER_FRAGMENT, known=known)
    follows = known is FlowState.FRAGMENT_ACCEPTED
    reason = Reason.FRAGMENT_FOLLOWS if follows else Reason.FRAGMENT_UNPLACED
    return FrameDecision(verdict=FrameVerdict.ACCEPT, reason=reason, known=known)


def _decide_packet(table: FilterTable, flows: Flows, packet: _Packet, now_ms: int) -> FrameDecision:
    rule, bucket = _rule_and_bucket(table, packet)
    buckets: RuleBuckets = table.default if rule == DEFAULT_RULE else table.rule_buckets[rule]
    mode = FilteringMode.SINGLE if rule == DEFAULT_RULE else table.rules[rule].mode
    owner = buckets.owners[bucket]
    mine = owner == table.host
    known = FlowState.UNKNOWN
    if packet.tracked and (mine or buckets.kept is None or bucket in buckets.kept):
        known = flows.known(table, packet.key, now_ms)
    placed = FrameDecision(
        verdict=FrameVerdict.DROP, reason=Reason.MALFORMED, rule=rule, bucket=bucket, owner=owner, known=known
    )
    tcp = packet.protocol == _TCP
    continues = known is not FlowState.UNKNOWN and not packet.opens
    if buckets.cut:
        decision = replace(placed, reason=Reason.RULE_CUT)
        flows.states.pop(packet.key, None) if known is not FlowState.UNKNOWN else None
    elif continues:
        reason = Reason.KNOWN_CONNECTION if tcp else Reason.KNOWN_SESSION
        decision = replace(placed, verdict=FrameVerdict.ACCEPT, reason=reason)
        if not packet.quoted:
            _note_continued(table, flows, packet, known, now_ms)
    elif mode is FilteringMode.DISABLED:
        decision = replace(placed, reason=Reason.RULE_DISABLED)
    elif not mine:
        decision = replace(placed, reason=_not_mine(rule, mode, owner))
        if known is not FlowState.UNKNOWN:
            del flows.states[packet.key]
    elif bucket in buckets.dirty and packet.tracked and not _may_be_first(packet):
        decision = replace(placed, reason=Reason.DIRTY)
    else:
        decision = replace(placed, verdict=FrameVerdict.ACCEPT, reason=_mine(rule, mode))
        if packet.tracked and not packet.quoted:
            _note_accepted(flows, packet, known, now_ms)
    _note_related(flows, packet, decision.verdict is FrameVerdict.ACCEPT, now_ms)
    return decision


def _may_be_first(packet: _Packet) -> bool:
    """Return whether a tracked packet may be the first of its flow on this interface."""
    session = packet.protocol != _TCP and not packet.quoted
    return packet.opens or packet.answers or (packet.transit and session)


def _mine(rule: int, mode: FilteringMode) -> Reason:
    if rule == DEFAULT_RULE:
        return Reason.DEFAULT_HOST
    return Reason.BUCKET_OWNER if mode is FilteringMode.MULTIPLE else Reason.SINGLE_HOST


def _not_mine(rule: int, mode: FilteringMode, owner: int) -> Reason:
    if owner == NOBODY:
        return Reason.NOBODY
    if rule == DEFAULT_RULE:
        return Reason.NOT_DEFAULT_HOST
    return Reason.OTHER_BUCKET if mode is FilteringMode.MULTIPLE else Reason.NOT_SINGLE_HOST


def _note_continued(table: FilterTable, flows: Flows, packet: _Packet, known: FlowState, now_ms: int) -> None:
    """Track a later packet of a flow: RST removes it, FIN starts closing it, and the second packet opens it."""
    if packet.rst:
        del flows.states[packet.key]
    elif packet.fin:
        flows.states[packet.key] = (FlowState.CLOSING, now_ms)
    elif known is FlowState.OPENING or packet.answers:
        flows.states[packet.key] = (FlowState.OPEN, now_ms)
    else:
        state, seen_ms = flows.states[packet.key]
        if now_ms - seen_ms > table.times.touch_ms:
            flows.states[packet.key] = (state, now_ms)


def _note_accepted(flows: Flows, packet: _Packet, known: FlowState, now_ms: int) -> None:
    """Track a packet that was accepted because this host owns its bucket. It either opens a flow, or belongs to a
    connection that is older than the filter.
    """
    if packet.opens:
        if known is FlowState.CLOSING:
            flows.states[packet.key] = (FlowState.OPEN, now_ms)
        elif known is not FlowState.OPEN:
            flows.states[packet.key] = (FlowState.OPENING, now_ms)
    elif not packet.fin and not packet.rst:
        flows.states[packet.key] = (FlowState.OPEN, now_ms)


def _note_related(flows: Flows, packet: _Packet, accepted: bool, now_ms: int) -> None:
    """Track related traffic: later fragments follow the first, and a PPTP control connection opens its tunnel."""
    if packet.fragment is not None and not packet.quoted:
        state = FlowState.FRAGMENT_ACCEPTED if accepted else FlowState.FRAGMENT_DROPPED
        flows.fragments[packet.fragment] = (state, now_ms)
    elif packet.protocol == _TCP and packet.opens and packet.rule_port == _PPTP:
        tunnel = (packet.client, 0, packet.server, 0, _GRE)
        if accepted:
            flows.states[tunnel] = (FlowState.OPEN, now_ms)
        else:
            flows.states.pop(tunnel, None)


def find_rule(rules: Sequence[PortRule], vip: Address, port: int, protocol: Protocol) -> int | None:
    """Return the index of the rule that matches a packet, or None if it belongs to the default host.

    A rule for the packet's address takes precedence over a rule for all addresses. ``protocol`` is TCP or UDP.
    """
    for wanted in (vip, None):
        for at, rule in enumerate(rules):
            if rule.vip == wanted and rule.covers_port(port) and rule.protocol.intersects(protocol):
                return at
    return None

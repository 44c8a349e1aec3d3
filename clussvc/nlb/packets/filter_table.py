"""Input and output values of the packet filter: its table, flows and decisions.

A :class:`FilterTable` is complete: the same table and the same frames always produce the same verdicts. Every change
builds a new table, which replaces the previous one atomically.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, unique

from clussvc.model.ids import HostId
from clussvc.nlb.bucket_map import BUCKETS_COMPATIBLE, NOBODY, BucketMap
from clussvc.nlb.config.port_rule import HOSTS_MAX, RULES_MAX, PortRule, validate_rules
from clussvc.nlb.mac import MAC_BYTES, Address

BUCKETS_MAX = 1024
"""The filter's capacity for the buckets of one rule."""
ADDRESSES_MAX = 64
"""Maximum number of virtual addresses of a cluster, and of dedicated addresses of a host."""
SEED_BYTES = 16
DEFAULT_RULE = 32
"""The rule number of the default rule, which sends traffic that no port rule covers to the default host."""


@unique
class FrameVerdict(Enum):
    """The filter's verdict on a frame."""

    PASS = "pass"  # noqa: S105
    """The frame is not for the cluster and is treated as if there were no filter."""
    ACCEPT = "accept"
    """The frame is for the cluster, and this host takes it."""
    DROP = "drop"


@unique
class Reason(Enum):
    """The reason for a verdict. The values are the names of the frame counters."""

    NOT_IP = "not-ip"
    OTHER_ADDRESS = "other-address"
    DEDICATED = "dedicated-address"
    BUCKET_OWNER = "bucket-owner"
    SINGLE_HOST = "single-host"
    DEFAULT_HOST = "default-host"
    KNOWN_CONNECTION = "known-connection"
    KNOWN_SESSION = "known-session"
    ICMP_EVERYWHERE = "icmp-everywhere"
    NEIGHBOUR = "neighbour-discovery"
    FRAGMENT_FOLLOWS = "fragment-follows"
    FRAGMENT_UNPLACED = "fragment-unplaced"
    MALFORMED = "malformed"
    TOO_MANY_HEADERS = "too-many-headers"
    STOPPED = "stopped"
    RULE_DISABLED = "rule-disabled"
    RULE_CUT = "rule-disabled-here"
    OTHER_BUCKET = "bucket-of-another"
    NOT_SINGLE_HOST = "not-single-host"
    NOT_DEFAULT_HOST = "not-default-host"
    NOBODY = "nobody-owns"
    DIRTY = "dirty-bucket"
    OTHER_FRAGMENT = "fragment-of-another"


@unique
class FlowState(Enum):
    """The tracked state of a connection, a session or a fragmented datagram."""

    UNKNOWN = "unknown"
    OPENING = "opening"
    """The flow's first packet was accepted."""
    OPEN = "open"
    CLOSING = "closing"
    """A FIN was seen, and the remaining packets are still expected."""
    FRAGMENT_ACCEPTED = "fragment-accepted"
    FRAGMENT_DROPPED = "fragment-dropped"


@dataclass(frozen=True, slots=True, kw_only=True)
class FlowTimes:
    """Flow timeouts after the last packet, in milliseconds (1..2**31). The filter uses kernel ticks of 1 to 10 ms."""

    opening_ms: int = 60_000
    """Timeout of a connection whose second packet has not arrived. Clients give up after about a minute."""
    idle_ms: int = 86_400_000
    """Timeout of an idle open TCP connection. It is a day, because nothing shows when an idle connection has ended."""
    closing_ms: int = 60_000
    """Timeout after a FIN. This is ``TCPConnectionTimeout`` of Microsoft NLB."""
    gre_ms: int = 3_600_000
    """Timeout of an idle PPTP tunnel. Microsoft's value is not reliably documented, and tunnels are often idle."""
    ipsec_ms: int = 86_400_000
    """Timeout of an IPsec session. This is ``IPSecConnectionTimeout`` of Microsoft NLB."""
    fragment_ms: int = 30_000
    """Timeout of the fragments of a datagram. It equals the IP stack's reassembly timeout."""
    touch_ms: int = 1_000
    """Minimum interval between timestamp updates of an active flow."""

    def validate(self) -> tuple[str, ...]:
        """Return the problems with these timeouts."""
        named = {name: getattr(self, name) for name in self.__slots__}
        return tuple(
            f"The time {name} of the filter is {value}; give milliseconds in 1..{1 << 31}."
            for name, value in named.items()
            if not 1 <= value <= 1 << 31
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleBuckets:
    """The bucket owners of one rule.

    All modes use buckets. With Single, and for the default rule, one host owns all of them.
    """

    owners: BucketMap
    """The owner of each bucket, or 0 for none."""
    dirty: frozenset[int] = frozenset()
    """Own buckets in which another host still has connections. In these, this host accepts only opening packets and
    flows that it tracks, and leaves all other TCP, GRE and IPsec packets to the other host.
    """
    kept: frozenset[int] | None = None
    """Other hosts' buckets in which this host may still have connections, or None for all. A packet in another host's
    bucket is looked up in the flow table only if the bucket is one of these.
    """
    cut: bool = False
    """Whether this host drops all traffic of the rule, even tracked flows (the command ``disable``). A rule that is
    only *drained* gives its buckets away and keeps its flows.
    """

    def validate(self, buckets: int, title: str) -> tuple[str, ...]:
        """Return the problems, as sentences that name the rule."""
        problems = []
        if len(self.owners) != buckets:
            problems.append(f"{title} has owners for {len(self.owners)} buckets; there are {buckets}.")
        if not all(NOBODY <= owner <= HOSTS_MAX for owner in self.owners):
            problems.append(f"{title} has an invalid owner; host ids are 1..{HOSTS_MAX}, and 0 means none.")
        if not all(0 <= bucket < buckets for bucket in self.dirty | (self.kept or frozenset())):
            problems.append(f"{title} marks a bucket that does not exist; there are {buckets}.")
        return tuple(problems)


@dataclass(frozen=True, slots=True, kw_only=True)
class FilterTable:
    """The complete configuration of one host's filter. Decisions depend only on it, the frame and the tracked flows."""

    generation: int = 0
    """An informational number in 0..2**64-1, chosen by the caller."""
    seed: bytes
    """The 16-byte hash key, which is the same on all hosts of the cluster."""
    buckets: int = BUCKETS_COMPATIBLE
    host: HostId
    running: bool
    """False if the host is stopped, suspended or without quorum. All traffic for virtual addresses is then dropped."""
    vips: tuple[Address, ...]
    dedicated: tuple[Address, ...] = ()
    rules: tuple[PortRule, ...] = ()
    """The port rules, in canonical order."""
    rule_buckets: tuple[RuleBuckets, ...] = ()
    """The buckets of each rule, in the same order."""
    default: RuleBuckets
    """The buckets for traffic that no rule covers, which the default host owns."""
    cluster_mac: bytes
    """The cluster's MAC address."""
    own_mac: bytes | None = None
    """The host's own MAC address, which replaces the cluster's in accepted frames. None disables this rewriting."""
    filter_icmp: bool = False
    """Whether ICMP, such as echo requests, is load-balanced. Otherwise all hosts answer. An ICMP error goes to the host
    that handles the packet quoted in it.
    """
    reverse: bool = False
    """Whether source and destination are swapped before any lookup, as on the inner side of a bi-directional affinity
    team.
    """
    transit: bool = False
    """Whether frames for other IP addresses are also balanced if they are sent to the cluster's MAC address. This is
    for hosts that route between networks, as in a team.
    """
    times: FlowTimes = field(default_factory=FlowTimes)

    def title(self, rule: int) -> str:
        """Return the rule's name for messages."""
        return "The default rule" if rule == DEFAULT_RULE else f"Port rule '{self.rules[rule].title}'"

    def validate(self) -> tuple[str, ...]:
        """Return all problems with the table, as sentences. A filter can load it if there are none."""
        problems = [*validate_rules(self.rules, self.vips), *self.times.validate()]
        if len(self.seed) != SEED_BYTES:
            problems.append(f"The seed of the hash has {len(self.seed)} bytes; it must have {SEED_BYTES}.")
        if not 1 <= self.buckets <= BUCKETS_MAX:
            problems.append(f"There are {self.buckets} buckets; give 1..{BUCKETS_MAX}.")
        if not 1 <= self.host <= HOSTS_MAX:
            problems.append(f"This host is {self.host}; hosts are 1..{HOSTS_MAX}.")
        for name, addresses in (("virtual", self.vips), ("dedicated", self.dedicated)):
            if len(addresses) > ADDRESSES_MAX:
                problems.append(f"There are {len(addresses)} {name} addresses; a filter takes at most {ADDRESSES_MAX}.")
        every = (*self.vips, *self.dedicated)
        problems += [
            f"The address {each} is given twice." for each in sorted({str(e) for e in every if every.count(e) > 1})
        ]
        if any(len(mac) != MAC_BYTES for mac in (self.cluster_mac, self.own_mac or bytes(MAC_BYTES))):
            problems.append(f"A MAC address must have {MAC_BYTES} bytes.")
        if len(self.rule_buckets) != len(self.rules) or len(self.rules) > RULES_MAX:
            problems.append(f"There are {len(self.rules)} rules, and buckets for {len(self.rule_buckets)} of them.")
            return tuple(problems)
        for number, each in (*enumerate(self.rule_buckets), (DEFAULT_RULE, self.default)):
            problems += each.validate(self.buckets, self.title(number))
        return tuple(problems)


@dataclass(frozen=True, slots=True, kw_only=True)
class Flow:
    """A connection or session that a host tracks."""

    client: Address
    client_port: int
    """The client's port, or 0 for sessions (GRE, IPsec), which are identified by the client's address."""
    server: Address
    server_port: int
    protocol: int
    """The IP protocol number: 6 for TCP, 47 for GRE, 50 for IPsec."""
    state: FlowState
    idle_ms: int
    """Time since the flow's timestamp was updated. The timestamp lags by at most ``FlowTimes.touch_ms``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FrameDecision:
    """The filter's verdict on one frame, with its reason."""

    verdict: FrameVerdict
    reason: Reason
    rule: int | None = None
    """The index of the rule, :data:`DEFAULT_RULE`, or None if no rule was looked up."""
    bucket: int | None = None
    owner: int | None = None
    """The host that owns the bucket, or 0 for none."""
    known: FlowState = FlowState.UNKNOWN
    """The state of the flow before this frame."""
    rewrite: bool = False
    """Whether the frame's destination MAC address is replaced by the host's own."""

    def because(self, table: FilterTable) -> str:
        """Return a human-readable explanation of the decision."""
        sentence = _EXPLANATIONS[self.reason]
        if self.rule is None or self.bucket is None:
            return sentence
        owner = f"host {self.owner} owns it" if self.owner else "no host owns it"
        return f"{table.title(self.rule)}, bucket {self.bucket} of {table.buckets}; {owner}. {sentence}"


_EXPLANATIONS = {
    Reason.NOT_IP: "The frame is not IP, so it is not filtered.",
    Reason.OTHER_ADDRESS: "The address is not a virtual address of the cluster, so the frame is not filtered.",
    Reason.DEDICATED: "The address is this host's dedicated address.",
    Reason.BUCKET_OWNER: "This host owns the client's bucket.",
    Reason.SINGLE_HOST: "This host takes all traffic of the rule.",
    Reason.DEFAULT_HOST: "No port rule covers it, and this is the default host.",
    Reason.KNOWN_CONNECTION: "The connection is open on this host.",
    Reason.KNOWN_SESSION: "The session is open on this host.",
    Reason.ICMP_EVERYWHERE: "Every host accepts ICMP, because FilterICMP is off.",
    Reason.NEIGHBOUR: "Every host accepts neighbour discovery.",
    Reason.FRAGMENT_FOLLOWS: "The first fragment of the datagram was accepted here.",
    Reason.FRAGMENT_UNPLACED: "The first fragment has not been seen; every host takes it, and reassembly decides.",
    Reason.MALFORMED: "The headers are damaged or truncated.",
    Reason.TOO_MANY_HEADERS: "The packet has more extension headers than the filter parses.",
    Reason.STOPPED: "This host takes no cluster traffic: it is stopped, suspended, or without quorum.",
    Reason.RULE_DISABLED: "The rule is disabled, so no host takes its traffic.",
    Reason.RULE_CUT: "The rule is disabled on this host.",
    Reason.OTHER_BUCKET: "Another host owns the client's bucket.",
    Reason.NOT_SINGLE_HOST: "Another host takes all traffic of the rule.",
    Reason.NOT_DEFAULT_HOST: "No port rule covers it, and another host is the default host.",
    Reason.NOBODY: "No running host has a share of the rule.",
    Reason.DIRTY: "This host owns the bucket, but another host still has connections in it, and this connection is not "
    "open here.",
    Reason.OTHER_FRAGMENT: "The first fragment of the datagram was dropped here.",
}

"""Events, actions and status views of the NLB convergence machine, as plain values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, IntEnum, unique

from clussvc.model.ids import HostId
from clussvc.model.reports import Severity
from clussvc.nlb.bucket_map import BucketMap
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.protocol.heartbeat import FrameRefusal, HostName, MapPart, MembershipHeartbeat, RelayRequest, TeamWord
from clussvc.nlb.protocol.misconfiguration import Misconfiguration

# --- events -----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class HeartbeatReceived:
    """An authenticated membership heartbeat of this cluster arrived. ``source`` is the sender's MAC address."""

    heartbeat: MembershipHeartbeat
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class MapsReceived:
    """An authenticated part of a host's maps arrived."""

    part: MapPart


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayRequested:
    """An authenticated relay request arrived."""

    request: RelayRequest


@dataclass(frozen=True, slots=True, kw_only=True)
class NameReceived:
    """A host announced its name."""

    name: HostName


@dataclass(frozen=True, slots=True, kw_only=True)
class HeartbeatRefused:
    """A frame arrived and was refused."""

    reason: FrameRefusal


@dataclass(frozen=True, slots=True, kw_only=True)
class NlbTick:
    """Time has passed. A tick is due at the machine's deadline, and is harmless at any other time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodesUp:
    """The hosts whose nodes are up in the configuration, or None if unknown, in which case only heartbeats count.

    A host that is not in the set is dead: it has released all buckets, and the others take over its share immediately.
    """

    hosts: frozenset[HostId] | None


@dataclass(frozen=True, slots=True, kw_only=True)
class HostsOnline:
    """The hosts that should be serving: their resource is online and no administrator has stopped them.

    None means unknown. A host that receives no heartbeats then assumes that it is the only one.
    """

    hosts: frozenset[HostId] | None


@dataclass(frozen=True, slots=True, kw_only=True)
class HostsConfigured:
    """The hosts to which claims can be sent over the cluster network. Empty: claims cannot be delivered."""

    hosts: frozenset[HostId]


@dataclass(frozen=True, slots=True, kw_only=True)
class ArbitrationClaim:
    """A request to serve all clients without a host whose heartbeats are missing (see :mod:`.arbitration`)."""

    host: HostId
    side: frozenset[HostId]
    """The claimant and the hosts with which it exchanges heartbeats."""
    hears_clients: bool
    served_rules: int
    """The number of rules for which a host of this side accepts new clients."""
    has_map: bool


@unique
class ClaimVerdict(Enum):
    """The answer to a claim. The values are sent between nodes."""

    GRANTED = "granted"
    REFUSED = "refused"
    RETRY = "retry"
    UNREACHABLE = "unreachable"


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimAnswered:
    """The verdict of ``host`` on an arbitration claim. ``ticket`` is the number under which the claim was sent."""

    host: HostId
    ticket: int
    verdict: ClaimVerdict


@dataclass(frozen=True, slots=True, kw_only=True)
class NeighbourHeard:
    """Another machine on the segment has answered or asked for an address, so this host can receive."""


@dataclass(frozen=True, slots=True)
class ClientTrafficSeen:
    """Frames for the virtual addresses have arrived since the last poll; see ``Convergence.needs_client_polling``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumChanged:
    """The node gained or lost quorum. Without quorum a host takes no traffic. It rejoins when quorum returns."""

    held: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class SuspensionChanged:
    """The host's resource is being suspended, or has been resumed. This is not the administrator's ``suspend``.

    A suspended host takes no traffic and sends nothing. It does not announce that it leaves, because all hosts may be
    suspended within moments, and the last one would take over all clients in between.
    """

    suspended: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkChanged:
    """The load-balanced interface gained or lost its carrier."""

    up: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourcesOnline:
    """The names of the resources that are online on this node. Rules bound to other resources are drained."""

    names: frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbesAnswered:
    """The titles of the rules whose health probe succeeds on this host. Other rules with a probe are drained."""

    titles: frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionsReported:
    """The filter's open connections, counted under the table with this number."""

    number: int
    total: int
    buckets: tuple[int, ...]
    """For each slot of the table, the bitmap of buckets with an open connection here."""
    packets: int = 0
    """The number of packets accepted so far."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ParametersChanged:
    """The cluster or host parameters have changed."""

    cluster: ClusterParameters
    host: HostParameters


@dataclass(frozen=True, slots=True, kw_only=True)
class TeamChanged:
    """The current state of this interface's bi-directional affinity team on this node."""

    team: TeamWord


NlbEvent = (
    HeartbeatReceived
    | MapsReceived
    | RelayRequested
    | NameReceived
    | HeartbeatRefused
    | NlbTick
    | NodesUp
    | HostsOnline
    | HostsConfigured
    | ClaimAnswered
    | ClientTrafficSeen
    | NeighbourHeard
    | QuorumChanged
    | SuspensionChanged
    | LinkChanged
    | ResourcesOnline
    | ProbesAnswered
    | ConnectionsReported
    | ParametersChanged
    | TeamChanged
)


@unique
class Control(Enum):
    """An administrator's command to a host."""

    START = "start"
    STOP = "stop"
    DRAINSTOP = "drainstop"
    SUSPEND = "suspend"
    RESUME = "resume"


class HostStatus(IntEnum):
    """Microsoft NLB status codes of commands and queries."""

    OK = 1000
    ALREADY = 1001
    DRAIN_STOP = 1002
    """The command succeeded and interrupted a drainstop."""
    BAD_PARAMS = 1003
    NOT_FOUND = 1004
    STOPPED = 1005
    CONVERGING = 1006
    CONVERGED = 1007
    DEFAULT = 1008
    DRAINING = 1009
    SUSPENDED = 1013
    MEDIA_DISCONNECTED = 1014


# --- actions ----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class SendHeartbeat:
    """Send a heartbeat now. Only after it has been sent may the filter take traffic until ``valid_until_ms``.

    This is the filter's deadman timer. Other hosts declare this one dead after the detection time without heartbeats,
    and a filter whose host process has stalled must have stopped by then.
    """

    heartbeat: MembershipHeartbeat
    valid_until_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class SendMaps:
    """Send the full bucket bitmaps, after the heartbeat that carries their digests."""

    part: MapPart


@dataclass(frozen=True, slots=True, kw_only=True)
class SendRelayRequest:
    """Send a relay request of this host, or pass on that of another."""

    request: RelayRequest


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayHeartbeat:
    """Send another host's heartbeat in the compact format. That does not renew the filter's deadman timer."""

    heartbeat: MembershipHeartbeat


@dataclass(frozen=True, slots=True, kw_only=True)
class SendBeacon:
    """Send the host's name now. It shows other isolated hosts that frames arrive again, and has no other effect."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SendClaim:
    """A claim to be delivered over the cluster network; answered by :class:`ClaimAnswered`."""

    to: HostId
    ticket: int
    claim: ArbitrationClaim


@unique
class RuleState(Enum):
    """How this host handles the packets of a rule."""

    ENABLED = "enabled"
    DRAINING = "draining"
    """Only packets of existing connections are accepted."""
    DISABLED = "disabled"
    """No packets are accepted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotTable:
    """This host's bucket ownership for one rule."""

    owners: BucketMap
    """The host that accepts new connections in each bucket, as far as this host knows. This host appears only for
    buckets that their previous owner has released.
    """
    dirty: int = 0
    """Own buckets in which another host still has connections. Packets that neither open a connection nor belong to a
    local one are dropped silently.
    """
    kept: int = 0
    """Bitmap of other hosts' buckets in which this host may still have connections."""
    passing: RuleState = RuleState.ENABLED


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnershipTable:
    """The bucket ownership that the filter enforces. ``number`` increases with each table."""

    number: int
    generation: int
    """The generation of the adopted maps, or 0 if there are none."""
    active: bool
    """If False, this host takes no traffic for virtual addresses, regardless of the slots."""
    host: HostId
    rules: tuple[PortRule, ...]
    slots: tuple[SlotTable, ...]
    """One per rule, followed by one for the default rule."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UseTable:
    """Load this table into the filter, atomically."""

    table: OwnershipTable


@dataclass(frozen=True, slots=True, kw_only=True)
class LogEvent:
    """An event for the log. ``event_id`` is the Microsoft NLB event number, or 0 if there is none."""

    event_id: int
    name: str
    """The stable dotted name, for programs."""
    message: str
    severity: Severity = Severity.INFORMATION


NlbAction = SendHeartbeat | SendMaps | SendRelayRequest | RelayHeartbeat | SendBeacon | SendClaim | UseTable | LogEvent


# --- status views -----------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryLine:
    """One step of convergence. ``at_ms`` is the time on the convergence machine's clock."""

    at_ms: int
    state: str
    """The state that was entered: converging, stable, converged or left."""
    generation: int
    hosts: tuple[HostId, ...]
    because: str


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerHostView:
    """The state of another host, as this one sees it."""

    host: HostId
    name: str
    dip: str
    source: str
    state: str
    silent_ms: int
    draining: bool
    member: bool
    """Whether it is a member of this host's adopted map."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostView:
    """The state of a host, as returned to a query."""

    host: HostId
    status: HostStatus
    state: str
    """The state as text: stopped, suspended, converging, draining, converged, converged as DEFAULT, or media
    disconnected.
    """
    because: str
    """The cause of the state, or what the host is waiting for. May be empty."""
    members: tuple[HostId, ...]
    """The hosts that this one is converging or has converged with, including itself."""
    default_host: int
    convergences: int
    """How often the host has entered the converging state since it joined."""
    generation: int
    peers: tuple[PeerHostView, ...]
    findings: tuple[Misconfiguration, ...]
    history: tuple[HistoryLine, ...]
    counters: Mapping[str, int]
    rules: tuple[PortRule, ...]
    weights: tuple[int, ...]
    passing: tuple[RuleState, ...]
    maps: tuple[BucketMap, ...]
    """The adopted maps, for each rule and the default rule; empty if there are none."""
    broken_links: tuple[tuple[HostId, HostId], ...] = ()
    """The sender and receiver of each link from or to this host that is known to lose all heartbeats."""
    stall_reports: tuple[str, ...]
    """Sentences that name the hosts whose missing heartbeats have stalled convergence for a long time."""

"""Events: the inputs of :meth:`clussvc.core.node.NodeCore.handle`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.groups.autonomy.permits import PeersConsulted
from clussvc.groups.resources.monitor_session import ResourcesReleased
from clussvc.model.config import Config
from clussvc.model.hot_values import hot_value
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.monitor_messages import MonitorReport, ResourceReported
from clussvc.model.outages.outage import Outage, ServiceChange
from clussvc.model.records import NOBODY, Author, Record
from clussvc.model.reports import Report
from clussvc.quorum.disk.messages import DiskEvent
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat
from clussvc.quorum.membership.node_health import NodeProbeResult
from clussvc.quorum.membership.peer_addresses import Endpoint
from clussvc.quorum.witness import WitnessAnswered
from clussvc.state.nodes.connectivity import LinkStatus
from clussvc.state.updates import Proposal, Update


@dataclass(frozen=True, slots=True, kw_only=True)
class Tick:
    """Time has passed. Must be delivered no later than ``NodeCore.deadline_ms``."""


@hot_value
class HeartbeatsReceived:
    """Authenticated heartbeats that have arrived since the last event of this kind, oldest first.

    They may have been queued for some time. Each carries its arrival time, which is never in the future.
    """

    heartbeats: tuple[ReceivedHeartbeat, ...]


@hot_value
class Committed:
    """A log entry was applied on this node. Carries the resulting configuration and the entry's outcome."""

    index: int
    proposal: Proposal
    config: Config
    refusal: Report | None
    records: tuple[Record, ...]
    outages: tuple[Outage, ...] = ()
    """The rows of the outage table that the entry adds, replaces or withdraws."""
    service_changes: tuple[ServiceChange, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigInstalled:
    """The configuration was loaded from a snapshot, which covers many entries without their proposals."""

    index: int
    config: Config


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumChangeReceived:
    """Another node reports that the quorum has switched to a new replicated log, and sends that log's state.

    ``index`` is greater than any index in this node's old log.
    """

    index: int
    config: Config
    initial_snapshot: bytes = b""
    """Raft snapshot with which this node starts its Raft log; see actions.SwitchLog."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerOnOldLog:
    """A connected node still uses a replicated log that this node has left."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class LeadershipChanged:
    """The leader of the replicated log as this node knows it.

    ``is_leader`` is true if this node is the leader and has had recent contact with a majority.
    """

    leader: NodeId | None
    is_leader: bool
    members: frozenset[NodeId]
    """The members of the replicated log, which vote in it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SlowDisksChanged:
    """The nodes of the Raft log whose disks are slow, with their sync times."""

    sync_ms: Mapping[NodeId, int]


@unique
class ProposalFailure(Enum):
    """Result of a proposal that did not come back as a committed entry."""

    NOT_APPLIED = "not applied"
    UNKNOWN = "unknown"
    UNENCODABLE = "unencodable"
    """The proposal is too large or cannot be serialized, so a retry is pointless."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProposalFailed:
    """A proposal was not applied, or its outcome is unknown."""

    request: RequestId
    fate: ProposalFailure
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class FromLog:
    """An event from the replicated log of one ``Quorum.generation``. Late events from an old log are ignored."""

    generation: int
    event: LeadershipChanged | SlowDisksChanged | ProposalFailed | DiskEvent


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorReported:
    """A report from a resource monitor. ``monitor`` is empty for the default monitor, otherwise its resource's id."""

    monitor: str
    report: MonitorReport | ResourcesReleased


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourcesReported:
    """Consecutive queued resource reports, merged by :func:`coalesce_reports`.

    The core evaluates their consequences once, so they cost about as much as a single report.
    """

    reports: tuple[ResourceReported, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandArrived:
    """An administrator requests a change. The core answers with a Reply that has the same request id."""

    request: RequestId
    update: Update
    author: Author = NOBODY


@dataclass(frozen=True, slots=True, kw_only=True)
class UnfenceFinished:
    """Result of UnfenceSelf. ``failure`` is empty if it succeeded."""

    failure: str


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceFinished:
    """Result of a fence order. ``off`` is true if the node was powered off after the order was given."""

    ticket: int
    off: bool
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class InterfacesChanged:
    """The observed state of this node's network interfaces has changed."""

    links: Mapping[int, LinkStatus]
    """Link status by address position. A missing position is unknown and assumed to work."""
    reachable: frozenset[tuple[NodeId, int]]
    """Pairs of peer and local address position at which that peer's heartbeats arrived recently."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthProbed:
    """The result of probing this node's data directory and peer connections has changed."""

    probe: NodeProbeResult


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessesCounted:
    """The number of processes that this node's resource monitors would have to release."""

    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerMoved:
    """A node, authenticated by its certificate, has announced new addresses."""

    node: NodeId
    endpoint: Endpoint


@dataclass(frozen=True, slots=True, kw_only=True)
class WitnessChecked:
    """Result of checking the witness from this node. ``problem`` is empty if the witness is reachable."""

    problem: str
    response_ms: int = 0
    """How long a successful check took."""
    decision_ms: int = 0
    """How long the latest trial decision of a witness daemon took; 0 for other witnesses."""
    silent_ms: int = 0
    """How long a failed check has waited, if it got no answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WitnessPinged:
    """The witness has begun or ceased to answer pings; see ``PingWitness``. Times are on the steady clock."""

    answered_ms: int
    """When the last ping that got an answer was sent."""
    unanswered_ms: int | None = None
    """When the next one was sent, if that and all later ones got none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StopRequested:
    """The service is asked to stop cleanly: hand over its groups, then exit."""


Event = (
    Tick
    | HeartbeatsReceived
    | Committed
    | ConfigInstalled
    | LeadershipChanged
    | SlowDisksChanged
    | ProposalFailed
    | QuorumChangeReceived
    | PeerOnOldLog
    | FromLog
    | MonitorReported
    | ResourcesReported
    | CommandArrived
    | FenceFinished
    | UnfenceFinished
    | InterfacesChanged
    | HealthProbed
    | ProcessesCounted
    | PeerMoved
    | PeersConsulted
    | WitnessAnswered
    | WitnessChecked
    | WitnessPinged
    | StopRequested
    | DiskEvent
)


def coalesce_reports(events: Iterable[Event]) -> list[Event]:
    """Return the events in the same order, with each run of consecutive resource reports merged into one event."""
    merged: list[Event] = []
    for event in events:
        report = event.report if isinstance(event, MonitorReported) else None
        last = merged[-1] if merged else None
        if not isinstance(report, ResourceReported):
            merged.append(event)
        elif isinstance(last, ResourcesReported):
            merged[-1] = ResourcesReported(reports=(*last.reports, report))
        else:
            merged.append(ResourcesReported(reports=(report,)))
    return merged
